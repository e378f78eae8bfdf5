package console

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

func TestSupportFindsACallerThatIsASecret(t *testing.T) {
	v := newVisit(t, Options{ReadOnly: true})
	const caller = "sk_live_1"
	record := func(key string) string { return ops.Request{Caller: caller, IdempotencyKey: key}.Key() }
	pipe := v.redis().Pipeline()
	for i := range maxRows + 1 {
		key := fmt.Sprint("order-", i)
		pipe.Do(t.Context(), "dedup", record(key), "claim", 600000, "label", "sha256:"+digest.OfCaller(caller)+" POST /pay "+key)
	}
	_, err := pipe.Exec(t.Context())
	require.NoError(t, err)
	search := func(key, since, want string) {
		w := v.send("/operations", url.Values{"caller": {caller}, "find": {key}, "since": {since}})
		require.Equal(t, http.StatusSeeOther, w.Code)
		next := w.Header().Get("Location")
		require.NotContains(t, next+v.await(next, want), caller)
	}
	search("", "", "More than 200 found")
	again := url.Values{"same-caller": {"1"}, "since": {"2d"}}
	require.Contains(t, v.await(v.send("/operations", again).Header().Get("Location"), "More than 200 found"), `name="same-caller" value="2"`)
	require.Equal(t, http.StatusConflict, v.send("/operations", again).Code)
	search("order-7", "", ">1 found, as of")
	search("", "2026-01-01", "The date was read in UTC")
	search("", "2100-01-01", "Nothing was found in this period.")
	search("", "soon", "Nothing was searched.")
	search("none", "", "No record shows this caller with this key.")

	v.do("persist", record("order-7"))
	search("order-7", "", "send PEXPIRE")
	require.NotContains(t, v.await(operationLink(record("order-7")), "send PEXPIRE"), "retention has ended")
}
