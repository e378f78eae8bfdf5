package ops_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
)

// unknown leaves an operation with an unknown outcome.
func (b *bench) unknown(key, label string) ops.Operation {
	_, err := b.owners.DedupClaimWith(b.Context(), key, time.Millisecond, hapax.ClaimOptions{Fingerprint: "f", Hold: true, Label: label})
	require.NoError(b, err)
	return b.afterLease(key)
}

func keysOf(items []ops.Item) (keys []string) {
	for _, it := range items {
		keys = append(keys, it.Key)
	}
	return keys
}

func TestRoutes(t *testing.T) {
	b := newBench(t)
	for key, label := range map[string]string{
		"pay": "acct_1 POST /payments k", "shared": "PUT /payments k", "refund": "acct_1 POST /payments/7/refunds k",
		"in the key": "acct_1 POST /other x POST /payments y", "cut": "acct_1 POST /payments", "brackets": "POST /a[1] k",
		"webhook": "stripe @" + strings.Repeat("0", 32) + " evt POST /payments 1 /hooks",
	} {
		b.unknown(key, label)
	}
	for text, want := range map[string][]string{
		"post /payments": {"pay"}, " /payments ": {"pay", "shared"}, "/payments/*/refunds": {"refund"},
		"POST /payments/{id}/refunds": {"refund"}, "/a[1]": {"brackets"}, "/pay": nil, "POST /hooks": {"webhook"},
	} {
		route, err := ops.ParseRoute(text)
		require.NoError(t, err)
		batch, err := ops.PlanFilter(t.Context(), b.store, ops.Filter{Route: route}, "unknown", ops.Decision{}, nil)
		require.NoError(t, err)
		require.ElementsMatch(t, want, keysOf(batch.Ready), text)
	}
	for _, text := range []string{"", "payments", "POST", "POST /a b"} {
		_, err := ops.ParseRoute(text)
		require.ErrorContains(t, err, "not a route")
	}
}

func TestABatchChangesOnlyWhatIsUnchanged(t *testing.T) {
	b := newBench(t)
	for i := range 30 {
		b.unknown(fmt.Sprint("k", i), "")
	}
	_, token := b.stuck(ops.Hold, "comes back")
	b.stuck(ops.Lease, "lapsed")
	b.begin(ops.Hold, "alive", time.Hour)
	batch, err := ops.PlanFilter(t.Context(), b.store, ops.Filter{}, "unknown", happened, nil)
	require.NoError(t, err)
	require.Len(t, batch.Ready, 31)
	require.Equal(t, 2, batch.Left)
	require.Contains(t, batch.Plan()[0], "31 of 31: The operation will be marked as done")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, batch.Apply(ended, b.store, nil)[30].Err, ops.ErrNotTried)

	require.NoError(t, b.owners.DedupRenew(t.Context(), "comes back", token, time.Hour))
	var reported [][2]int
	failed := batch.Apply(t.Context(), b.store, func(done, total int) { reported = append(reported, [2]int{done, total}) })
	require.Len(t, reported, 31)
	require.Equal(t, [2]int{31, 31}, reported[30])
	require.Equal(t, []string{"comes back"}, keysOf(failed))
	require.ErrorIs(t, failed[0].Err, ops.ErrChanged)
	open, err := ops.List(t.Context(), b.store, ops.Filter{}, nil)
	require.NoError(t, err)
	require.Len(t, open, 3)

	batch, err = ops.PlanFilter(t.Context(), b.store, ops.Filter{}, "running", ops.Decision{OwnerIsDead: true}, nil)
	require.NoError(t, err)
	require.Empty(t, batch.Ready, "a lease is never overridden")
	require.Len(t, batch.Refused, 2)
}

func inUTF16(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = append(out, byte(unit), byte(unit>>8))
	}
	return string(out)
}

func TestAFileAsPeopleSaveIt(t *testing.T) {
	b := newBench(t)
	request := b.unknown(ops.Request{Caller: "c", IdempotencyKey: "k"}.Key(), "")
	job := b.unknown("job", "")
	file := "version,key,caller,idempotency-key,outcome,status,body\n" +
		request.Version + ",,c,k,happened,201,\"{\"\"é\"\":9}\"\n" + job.Version + ",job,,,did-not-happen\n,later,,,,,\n"
	for _, saved := range []string{
		file, "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"), strings.ReplaceAll(file, "\n", "\r"), strings.TrimSpace(file),
		"sep=;\n" + strings.ReplaceAll(file, ",", ";"), inUTF16(strings.ReplaceAll(file, ",", "\t")), strings.ReplaceAll(file, ",", ", "),
		"Friday's outage\n\n" + strings.ReplaceAll(file, "\n", ",,\n,,,\n"),
		strings.NewReplacer("idempotency-key", "Idempotency Key", "did-not-happen", "Did not happen", "201", "201.0").Replace(file),
	} {
		batch, err := ops.PlanFile(t.Context(), b.store, []byte(saved), ops.FileOptions{}, nil)
		require.NoError(t, err, saved)
		require.Equal(t, []string{request.Key, "job"}, keysOf(batch.Ready), saved)
		response := (&ops.Operation{Result: batch.Ready[0].Decision.Result}).Response()
		require.Equal(t, `201 {"é":9}`, fmt.Sprintf("%d %s", response.Status, response.Body))
		require.Equal(t, ops.Decision{}, batch.Ready[1].Decision)
		require.Equal(t, 1, batch.Left)
	}
}

func TestAFileMayHaveColumnsOfItsOwn(t *testing.T) {
	b := newBench(t)
	b.unknown("job", "")
	own := []string{"Remarks", "Remarks", "note", "Date", "Person", "Seller", "Session", "Reason", "Done", "#", "Geprüft von", "Bank status", "Response", "Result (bank)"}
	file := "Ticket,key,state,outcome,result," + strings.Join(own, ",") + "\nT-1,job,,happened,7" + strings.Repeat(",did-not-happen", len(own)) + "\nT-2,later,,,,ask Ann\n"
	batch, err := ops.PlanFile(t.Context(), b.store, []byte(file), ops.FileOptions{}, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"job"}, keysOf(batch.Ready))
	require.Equal(t, ops.Decision{Happened: true, Result: []byte("7")}, batch.Ready[0].Decision)
	require.Equal(t, 1, batch.Left)
	require.Equal(t, append([]string{"Ticket"}, own...), batch.OwnColumns)

	for misspelt, meant := range map[string]string{
		"boddy": "body", "Bdoy": "body", "vody": "body", "Body:": "body", "Response body": "body", "responseBody": "body", "Body (JSON)": "body",
		"header": "headers", "HTTP status": "status", "Statuses": "status", "results": "result", "verison": "version", "vresoin": "version",
		"caler": "caller", "IdempotencyKey": "idempotency-key", "idempotence key": "idempotency-key", "keys": "key", "outcomes": "outcome",
	} {
		_, err := ops.PlanFile(t.Context(), b.store, []byte("key,outcome,"+misspelt+"\njob,happened\n"), ops.FileOptions{}, nil)
		require.ErrorContains(t, err, "Did you mean "+meant+"?", misspelt)
	}
}

func TestABadFileIsRefusedWhole(t *testing.T) {
	b := newBench(t)
	request := b.unknown(ops.Request{IdempotencyKey: "k"}.Key(), "")
	b.unknown("job", "")
	const start = "key,outcome,result,idempotency-key\njob,happened\n"
	for file, want := range map[string]string{
		"":                                           "no line has the names",
		"PK\x03\x04":                                 "Save it as CSV",
		"job,happened\nkey,outcome\n":                "line 1: a decision comes before",
		"Title\nkey,outcome,boddy\n":                 `line 2: the column "boddy" is unknown`,
		"key,outcome,Outcome\n":                      "line 1: the column outcome is there twice",
		"label,outcome\n":                            "line 1: the column key or",
		"key,outcome,version\njob,done,\n":           "line 2: the version is missing",
		"key,outcome,body\njob,done,x\n":             "line 2: the status is",
		start + "a,yes\n\nb,,1\n":                    "line 3: the outcome is \"yes\". Write happened or did-not-happen\nline 5: the outcome is \"\"",
		start + "job,happened\n":                     "line 3: line 2 names the same",
		start + "a,did-not-happen\n":                 "line 3: did-not-happen needs the record's version",
		"key,outcome,version\njob,did-not-happen,\n": "line 2: did-not-happen needs",
		start + "a,did-not-happen,1\n":               "line 3: an operation that did not happen",
		start + `a,happened,{"id":9}`:                "line 3: its quotes are wrong",
		start + "a,happened,\"1\nb,happened":         "line 3: its quotes are wrong",
		start + "a,happened,{“id”:9}":                "line 3: the body or result begins like JSON",
		start + "a,happened,1,,2":                    "line 3: cell 5 has no column name",
		start + "a,happened,caf\xe9":                 "line 3: this is not UTF-8",
		start + ",happened":                          "line 3: give either",
		start + ",happened,,k":                       "line 3: it is an HTTP request",

		"key,outcome,version,idempotency-key\n" + request.Key + ",did-not-happen,1\n,did-not-happen,1,k": "line 3: line 2 names the same",
	} {
		_, err := ops.PlanFile(t.Context(), b.store, []byte(file), ops.FileOptions{}, nil)
		require.ErrorIs(t, err, ops.ErrDecision, file)
		require.ErrorContains(t, err, want)
	}
}

// No cell is a formula or a number to a spreadsheet, and the versions protect a file that is applied twice.
func TestAFileThatWeHaveWritten(t *testing.T) {
	b := newBench(t)
	keys := []string{"=1+1", "0012", "a;=1", "b\n\xff\"", "plain, with a comma"}
	for _, key := range keys {
		b.unknown(key, key)
	}
	open, err := ops.List(t.Context(), b.store, ops.Filter{}, nil)
	require.NoError(t, err)
	var file bytes.Buffer
	require.NoError(t, ops.WriteCSV(&file, open))
	require.Contains(t, file.String(), "outcome,status,headers,body,result,")
	require.NotRegexp(t, `[,;]"?(=|0012)`, file.String())
	filled := []byte(strings.ReplaceAll(file.String(), "\n,", "\ndid-not-happen,"))
	batch, err := ops.PlanFile(t.Context(), b.store, filled, ops.FileOptions{}, nil)
	require.NoError(t, err)
	require.Equal(t, keys, keysOf(batch.Ready))
	require.Empty(t, batch.Apply(t.Context(), b.store, nil))

	b.unknown("0012", "the retry")
	batch, err = ops.PlanFile(t.Context(), b.store, filled, ops.FileOptions{}, nil)
	require.NoError(t, err)
	require.Empty(t, batch.Ready)
	require.ErrorIs(t, batch.Refused[1].Err, ops.ErrChanged)
}
