package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/httpidem"
)

func TestOpsErasesAndNothingRunsAgain(t *testing.T) {
	t.Parallel()
	s := harness.StartPaced(t, t.TempDir())
	harness.AddOnCall(t, s)
	o, rdb := harness.OperatorAt(t, "redis://oncall:a-long-password@"+s.Addr), redis.NewClient(&redis.Options{Addr: s.Addr})
	defer rdb.Close()
	shops := map[string]*harness.Shop{}
	for key, backend := range map[string]func(*client.Client) httpidem.Backend{"one": httpidem.Hold, "held": httpidem.Hold, "leased": httpidem.Lease, "strict": httpidem.Strict} {
		shops[key] = harness.NewShop(t, s.Addr, backend)
		shops[key].Config.Lease = time.Hour
		shops[key].Serve(key, func(w http.ResponseWriter, _ *redis.Client) { io.WriteString(w, "card of "+key) })
	}
	shops["held"].Die("open")
	run := func() error {
		_, err := client.New(rdb).Run(t.Context(), "job", func(context.Context, *client.Operation) (any, error) { return "card of job", nil }, client.RunOptions{})
		return err
	}
	if err := run(); err != nil {
		t.Fatal(err)
	}

	o.Want(2, "name what to erase", "erase", "--caller", "", "--yes")
	o.Want(2, "name the operation", ofCustomer("erase", "", "--yes")...)
	o.Want(2, "say --yes", "erase", "--caller", "acct_17")
	o.Want(3, "no operation is selected", "erase", "--caller", "acct_1", "--yes")
	o.Want(0, "the label of 3 operations", "erase", "--caller", "acct_17", "--dry-run")
	o.Want(4, "it is open", ofCustomer("erase", "open", "--yes")...)
	shops["one"].WantAnswer("one", "200 card")

	o.Want(0, "Erased 1 of 1 operation", ofCustomer("erase", "one", "--yes")...)
	o.Want(0, "Erased 1 of 1 operation", "erase", "hapax:job", "--yes")
	if out := o.Want(6, "Erased 2 of 4 operations", "erase", "--caller", "acct_17", "--yes"); !strings.Contains(out, "IDEM cannot erase") {
		t.Errorf("it does not name the strict operation:\n%s", out)
	}
	for _, key := range []string{"one", "held", "leased"} {
		shops[key].WantAnswer(key, `409 {"type":"https://github.com/hapaxkv/hapax/blob/main/docs/http.md#not-replayable"`)
	}
	if err := run(); !errors.Is(err, client.ErrNotReplayable) {
		t.Errorf("a retry of Run gets %v", err)
	}
	for _, key := range rdb.Keys(t.Context(), "*").Val() {
		if value := rdb.Get(t.Context(), key).Val(); strings.Contains(value, "card of") && !strings.Contains(value, "card of strict") {
			t.Errorf("%q still has %q", key, value)
		}
	}
}

func TestFindAndEraseSayWhatTheyMissAfterARestore(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}).Spread()
	o := harness.OperatorAt(t, "redis+cluster://"+g.All[0].Addrs()[0])
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: g.All[0].Addrs(), ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	c := client.New(rdb)
	const each = 6 // enough for both groups
	id := func(n int) string { return fmt.Sprintf("%064x", n) }
	for n := range each {
		o.Want(0, "", "resolve", id(n), "--happened", "--create", "--status", "201", "--body", "an address", "--yes")
		for _, prefix := range []string{"httpidem:", "refunds:"} {
			key := prefix + "{" + id(each+n) + "}"
			claim, err := c.DedupClaimWith(t.Context(), key, time.Hour, client.ClaimOptions{Hold: true, Label: fmt.Sprint("acct_17 POST /pay k", n)})
			harness.WantEqual(t, nil, err)
			harness.WantEqual(t, nil, c.DedupAcceptResult(t.Context(), key, claim.Token, []byte("r")))
		}
	}
	var got struct {
		Operations                     []harness.Shown
		Unchecked, Unlabelled, Applied int
		OtherPrefixes                  []string `json:"other_prefixes"`
	}
	o.JSON(&got, "find", "--caller", "acct_17", "--since", "yesterday", "--until", "2100-01-01")
	harness.WantEqual(t, [3]int{2 * each, 0, each}, [3]int{len(got.Operations), got.Unchecked, got.Unlabelled})
	harness.WantText(t, "find", o.Want(3, "without a label: 6.", "find", "--caller", "acct_17", "--until", "1w"), `The end "1w" was read in UTC`)
	o.Want(0, "includes that whole day", "list", "--since", "yesterday", "--until", "today")

	o.JSON(&got, "erase", "--caller", "acct_17", "--yes")
	harness.WantEqual(t, "6 6 [refunds:]", fmt.Sprint(got.Applied, got.Unlabelled, got.OtherPrefixes))
	harness.WantText(t, "erase", o.Want(3, "again with --prefix refunds:", "erase", "--caller", "acct_17", "--yes"), "'hapax ops erase ID'")
	o.Want(0, "Erased 1 of 1", "erase", id(0), "--yes")
	o.Want(0, "without a label: 5.", "erase", "--caller", "acct_17", "--prefix", "refunds:", "--yes")
}
