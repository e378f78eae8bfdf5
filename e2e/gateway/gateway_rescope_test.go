package gateway

import (
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// muteShop is a service that counts its payments by key. The first request with each key but "finished" gets no answer.
type muteShop struct {
	mu       sync.Mutex
	seen     map[string]bool
	payments map[string]int
	refused  []string
}

func (l *muteShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	key := r.Header.Get("Idempotency-Key")
	isFirst := !l.seen[key]
	l.seen[key] = true
	switch {
	case slices.Contains(l.refused, key):
		w.WriteHeader(http.StatusUnprocessableEntity)
	case !isFirst || key != "unpaid":
		l.payments[key]++
	}
	if isFirst && key != "finished" {
		_, _ = io.Copy(io.Discard, r.Body) // or the gateway may know that nothing ran
		panic(http.ErrAbortHandler)
	}
}

// decide fills in the file of stuck operations. It returns the keys that were paid, or that it has left unresolved.
func (l *muteShop) decide(t *testing.T, file string) (risky []string) {
	rows, err := csv.NewReader(strings.NewReader(string(harness.Read(t, file)))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	column := func(name string) int { return slices.Index(rows[0], name) }
	for _, row := range rows[1:] {
		label := strings.Fields(strings.Trim(row[column("label")], `"`))
		switch key := label[len(label)-1]; {
		case key == "unsure":
			risky = append(risky, key)
		case l.payments[key] > 0:
			row[column("outcome")], row[column("status")], risky = "happened", "201", append(risky, key)
		default:
			row[column("outcome")] = "did-not-happen"
		}
	}
	var text strings.Builder
	if err := csv.NewWriter(&text).WriteAll(rows); err != nil {
		t.Fatal(err)
	}
	replaceFile(t, file, text.String())
	return risky
}

func replaceFile(t *testing.T, file, text string) {
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// This follows the steps of missed-retries.md. Without the third or the fourth, clients that come back late pay twice.
func TestAChangeOfTheScopePaysNoStuckPaymentAgain(t *testing.T) {
	t.Parallel()
	for lastStep, want := range map[int]string{
		2: "map[early:1 finished:2 late:2 unpaid:1 unsure:2]",
		3: "map[early:1 finished:2 late:1 unpaid:1 unsure:1]",
		4: "map[early:1 finished:1 late:1 unpaid:1 unsure:1]",
	} {
		t.Run(fmt.Sprint("up to step ", lastStep), func(t *testing.T) {
			t.Parallel()
			l := &muteShop{seen: map[string]bool{}, payments: map[string]int{}}
			service := httptest.NewServer(l)
			defer service.Close()
			store := "redis://" + harness.Start(t, t.TempDir(), "--dedup-grace-period", "0").Addr
			config := harness.WriteRoutes(t, "upstream: '"+service.URL+"', scope: authorization")
			g := harness.StartGateway(t, "--store", store, "--config", config)
			pay := func(key string) int {
				header := http.Header{"Idempotency-Key": {key}, "Authorization": {"Bearer abc"}, "User": {"ann"}}
				return harness.Exchange(http.MethodPost, g.URL()+"/payments", "cents=4900", header).Status
			}
			for _, key := range []string{"early", "late", "unpaid", "unsure"} {
				harness.WantEqual(t, http.StatusBadGateway, pay(key))
			}
			harness.WantEqual(t, http.StatusOK, pay("finished"))
			o, dir := harness.OperatorAt(t, store), t.TempDir()
			o.Open()

			save := harness.GuideBlock(t, "operating/missed-retries.md", "sh", 0, "hapax ", harness.HapaxProgram(t)+" ")
			harness.OutputOf(t, o.Env, "sh", "-ec", `cd "$0"; `+save, dir)
			risky := l.decide(t, filepath.Join(dir, "stuck.csv"))
			o.Want(0, "", "resolve-many", "--file", filepath.Join(dir, "stuck.csv"), "--yes")
			harness.WantEqual(t, http.StatusCreated, pay("early"))
			l.mu.Lock()
			if lastStep >= 3 {
				l.refused = risky
			}
			if lastStep >= 4 {
				l.refused = slices.AppendSeq(l.refused, maps.Keys(l.payments))
			}
			l.mu.Unlock()
			changeTheScope(t, g, config)

			for _, key := range []string{"finished", "late", "unpaid", "unsure"} {
				pay(key)
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			harness.WantEqual(t, want, fmt.Sprint(l.payments))
		})
	}
}

// changeTheScope takes the code from the refusal of the first reload.
func changeTheScope(t *testing.T, g *harness.WebProgram, config string) {
	reload := func(text, until string) string {
		replaceFile(t, config, text)
		if err := g.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		logged := regexp.MustCompile(until)
		harness.WaitFor(t, func() bool { return logged.MatchString(g.Log.String()) }, "the log lacks "+until)
		return logged.FindStringSubmatch(g.Log.String())[1]
	}
	changed := strings.Replace(string(harness.Read(t, config)), "scope: authorization", "scope: 'header:User'", 1)
	confirmation := reload(changed, `missed-retries.md#change-a-scope-or-a-prefix.*(confirm-change: \[.*\])`)
	reload(confirmation+"\n"+changed, "(Reloaded)")
}
