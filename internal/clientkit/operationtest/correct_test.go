package operationtest

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/hapaxtest"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/testkit/routertest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// program is one run of a correct program: the first, or the retry in a second process after a deploy.
type program struct {
	*testing.T
	client  *hapax.Client
	isRetry bool
	runs    int
}

func either[T any](p *program, first, retry T) T {
	if p.isRetry {
		return retry
	}
	return first
}

func (p *program) run(key string, value any, o hapax.RunOptions) hapax.Result {
	o.Prefix, o.Lease, o.StoreTimeout = p.Name(), time.Hour, time.Hour
	result, err := p.client.Run(p.Context(), key, func(context.Context, *hapax.Operation) (any, error) { p.runs++; return value, nil }, o)
	require.NoError(p, err)
	return result
}

func (p *program) compare(fingerprint any) {
	p.run("order:7", 1, hapax.RunOptions{Fingerprint: fingerprint})
}

// serve sends a request with a deadline to each host, and expects 200 from the last. work reports whether it has paid.
func (p *program) serve(c httpidem.Config, caller string, work func(http.ResponseWriter, *http.Request) bool, hosts ...string) {
	c.KeyPrefix, c.Lease, c.StoreTimeout = p.Name(), time.Hour, time.Hour
	c.Scope = func(*http.Request) (string, error) { return caller, nil }
	once, err := httpidem.New(httpidem.Hold(p.client), c)
	require.NoError(p, err)
	var w *httptest.ResponseRecorder
	for _, host := range hosts {
		outer, cancel := context.WithTimeout(p.Context(), time.Hour)
		defer cancel()
		r := httptest.NewRequestWithContext(outer, "POST", "http://"+host+"/pay", strings.NewReader("{}"))
		r.Header.Set(httpidem.KeyHeader, "k")
		w = httptest.NewRecorder()
		once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if work(w, r) {
				p.runs++
			}
		})).ServeHTTP(w, r)
	}
	require.Equal(p, http.StatusOK, w.Code, w.Body.String())
}

func answerPaid(w http.ResponseWriter, _ *http.Request) bool { io.WriteString(w, "paid"); return true }

// Each of these looks like a mistake for which the libraries have a guard.
var correctPrograms = map[string]func(*program){
	"a key with a missing customer": func(p *program) { p.run("order:1042:customer:<nil>", 1, hapax.RunOptions{VerbatimKey: true}) },
	"a key with an address":         func(p *program) { p.run("2001:db8::", 1, hapax.RunOptions{}) },
	"plain values in another time zone": func(p *program) {
		due := time.Unix(1e9, 0).In(time.FixedZone("", either(p, 0, 3600)))
		p.compare(map[string]any{"cents": either[any](p, int64(500), 500.0), "due": due.Unix()})
	},
	"a struct that has been through JSON": func(p *program) {
		type Order struct{ Cents int }
		p.compare(either[any](p, Order{5}, map[string]any{"Cents": 5.0}))
	},
	"an id of 19 digits": func(p *program) {
		var value map[string]any
		require.NoError(p, p.run("order:7", json.RawMessage(`{"ids":[1234567890123456789]}`), hapax.RunOptions{}).Decode(&value))
		require.Equal(p, []any{int64(1234567890123456789)}, value["ids"])
	},
	"a protobuf message with a oneof": func(p *program) {
		message, err := structpb.NewValue(map[string]any{"card": "visa", "cents": 5})
		require.NoError(p, err)
		text, err := protojson.MarshalOptions{Multiline: p.isRetry}.Marshal(message) // its white space differs between builds
		require.NoError(p, err)
		result := p.run("order:7", json.RawMessage(text), hapax.RunOptions{Fingerprint: json.RawMessage(text)})
		var got structpb.Value
		require.NoError(p, protojson.Unmarshal(result.Value, &got))
		require.True(p, proto.Equal(message, &got))
	},
	"a user without an organization": func(p *program) {
		p.serve(httpidem.Config{VerbatimScope: true}, "<nil>:user_2abc", answerPaid, "shop")
	},
	"a service at its name and its addresses": func(p *program) {
		p.serve(httpidem.Config{}, "ann", answerPaid, "shop", "Shop:443", "localhost", "10.0.0.7", "[::1]:80")
	},
	"a service with two names": func(p *program) {
		p.serve(httpidem.Config{Route: func(*http.Request) string { return "" }}, "ann", answerPaid, "a.example", "b.example")
	},
	"a handler that writes nothing, under an outer deadline": func(p *program) {
		p.serve(httpidem.Config{}, "ann", func(_ http.ResponseWriter, r *http.Request) bool {
			_, limited := r.Context().Deadline()
			return !limited
		}, "shop")
	},
	"an error handler's 401 after NothingDone, and a renewed token": func(p *program) {
		renewed := false
		p.serve(httpidem.Config{}, "ann", func(w http.ResponseWriter, r *http.Request) bool {
			if renewed {
				return true
			}
			renewed = true
			httpidem.NothingDone(r.Context())
			httpidem.Failed(r.Context())
			w.WriteHeader(http.StatusUnauthorized)
			return false
		}, "shop", "shop")
	},
}

func captureLog(t *testing.T) *strings.Builder {
	var text strings.Builder
	log.SetOutput(&text)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return &text
}

// The test starts itself again for the retries, so that they share only the store with the first runs (E9).
func TestCorrectProgramsRunInSilence(t *testing.T) {
	const variable = "RETRY_AT_STORE"
	address, isRetry := os.LookupEnv(variable)
	if !isRetry {
		address = testserver.Start(t).Addr
	}
	rdb := redis.NewClient(&redis.Options{Addr: address, ReadTimeout: time.Hour})
	defer rdb.Close()
	for name, play := range correctPrograms {
		t.Run(name, func(t *testing.T) {
			p, logged := &program{T: t, client: hapax.New(rdb), isRetry: isRetry}, captureLog(t)
			defer p.client.Close()
			play(p)
			require.Equal(t, either(p, 1, 0), p.runs)
			require.Empty(t, logged.String())
		})
	}
	if isRetry {
		return
	}
	retry := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	retry.Env = append(os.Environ(), variable+"="+address)
	output, err := retry.CombinedOutput()
	require.NoError(t, err, string(output))
	require.Equal(t, len(correctPrograms), strings.Count(string(output), "PASS: "+t.Name()+"/"))
}

func TestKeysFollowTheSharedTable(t *testing.T) {
	table := routertest.ReadTable(t)
	for warnings, forms := range [][]string{append(table.Callers.Accepted, table.Keys.Accepted...), table.Keys.Warned} {
		for _, key := range table.WithLostIDs(t, forms) {
			p, logged := &program{T: t, client: hapaxtest.NewStore(t).Client()}, captureLog(t)
			p.run(key, 1, hapax.RunOptions{})
			p.run(key, 1, hapax.RunOptions{})
			require.Equal(t, warnings, strings.Count(logged.String(), "VerbatimKey"), key)
		}
	}
	for _, key := range table.WithLostIDs(t, table.Keys.Refused) {
		_, err := hapaxtest.NewStore(t).Client().Run(t.Context(), key, nil, hapax.RunOptions{})
		require.ErrorContains(t, err, "VerbatimKey", key)
	}
}

func TestErrorsOfRunNameTheNextStep(t *testing.T) {
	type message structpb.Value // without its MarshalJSON, which other messages lack too
	p := &program{T: t, client: hapaxtest.NewStore(t).Client()}
	result := p.run(":7", (*message)(structpb.NewStringValue("visa")), hapax.RunOptions{})
	require.ErrorContains(t, result.Decode(new(message)), "protojson.Marshal")

	work := func(context.Context, *hapax.Operation) (any, error) { return 1, nil }
	_, err := p.client.Run(t.Context(), ":7", work, hapax.RunOptions{Prefix: t.Name(), Fingerprint: "another"})
	require.ErrorIs(t, err, hapax.ErrKeyReused)
	require.Regexp(t, `exists\. A deploy can .* hapax ops show "`+t.Name()+`:7"`, err.Error())
}
