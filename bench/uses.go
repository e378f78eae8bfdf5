package main

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/bench/load"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// use is a way in which programs use Hapax. Its records have keys, labels and results like those of the real programs, but
// deep pipelines store them many times as fast.
type use struct {
	command      string
	key          func(seed) string
	begin, end   func(s seed, token string) []string // the arguments after the key. token is that of the reply to begin
	begun, ended load.Want
}

// seed has the random hex digits of one record.
type seed string

func seedOf(n uint64) seed {
	var raw [112]byte
	var digits [2 * len(raw)]byte
	rnd := rand.NewPCG(n, n)
	for at := 0; at < len(raw); at += 8 {
		binary.BigEndian.PutUint64(raw[at:], rnd.Uint64())
	}
	hex.Encode(digits[:], raw[:])
	return seed(digits[:])
}

func (s seed) id() string          { return string(s[:64]) }
func (s seed) fingerprint() string { return string(s[64:128]) }
func (s seed) attempt() string     { return string(s[128:160]) }

// uuid has version 4, by which the gateway knows a random key.
func (s seed) uuid() string {
	return string(s[160:168] + "-" + s[168:172] + "-4" + s[173:176] + "-8" + s[177:180] + "-" + s[180:192])
}

// result always has the same length.
func (s seed) result() string {
	return string(`{"id":"pay_` + s[192:216] + `","order":"` + s[216:221] + `","status":"succeeded"}`)
}

// requestLabel names one of 4096 callers.
func (s seed) requestLabel() string { return "acct_" + string(s[221:]) + " POST /payments " + s.uuid() }

// responseHead is what the gateway stores before a result.
var responseHead = func() string {
	body := seedOf(0).result()
	r := stored.Response{Status: http.StatusCreated, Header: http.Header{"Content-Type": {"application/json"}}, Body: []byte(body)}
	return strings.TrimSuffix(string(r.Encode()), body)
}()

func heldUse(key, label, result func(seed) string) use {
	return use{command: "DEDUP", key: key, begun: claimed, ended: accepted,
		begin: func(s seed, _ string) []string { return holdOptions(s.fingerprint(), s.attempt(), label(s)) },
		end: func(s seed, token string) []string {
			return []string{"ACCEPT", token, "RESULT", result(s), "RETAIN", retention}
		},
	}
}

var (
	idemUse = use{command: "IDEM", begun: load.Want{Head: "acquired"}, ended: load.Want{Head: "1"},
		key:   func(s seed) string { return "idem:" + s.id()[:32] },
		begin: func(s seed, _ string) []string { return []string{"BEGIN", s.fingerprint(), s.attempt(), retention} },
		end:   func(s seed, _ string) []string { return []string{"COMPLETE", s.fingerprint(), s.attempt(), s.result()} },
	}
	runUse     = heldUse(func(s seed) string { return "hapax:" + s.uuid() }, seed.uuid, seed.result)
	gatewayUse = heldUse(func(s seed) string { return digest.RecordKey(digest.DefaultPrefix, s.id()) },
		seed.requestLabel, func(s seed) string { return responseHead + s.result() })
	// plainUse has neither options nor a result. Its key ends with a SHA-256, as in the Rust crate's store for asx.
	plainUse = use{command: "DEDUP", begun: claimed, ended: accepted,
		key:   func(s seed) string { return "dedup:as4:" + s.id() },
		begin: func(seed, string) []string { return []string{"CLAIM", lease, "RETAIN", retention} },
		end:   func(_ seed, token string) []string { return []string{"ACCEPT", token} },
	}
)

// source begins a batch of operations, and ends them with the next batch.
func (u use) source(next load.Numbers, pipeline int) load.Source {
	seeds, keys, tokens, sent := make([]seed, pipeline), make([]string, pipeline), make([][]byte, pipeline), -1
	return func(b []byte) ([]byte, load.Want) {
		sent++
		i, options, want := sent%pipeline, u.end, u.ended
		if sent/pipeline%2 == 0 {
			seeds[i], tokens[i], options, want = seedOf(next()), tokens[i][:0], u.begin, u.begun
			keys[i], want.Token = u.key(seeds[i]), &tokens[i]
		}
		args := options(seeds[i], string(tokens[i]))
		b = append(strconv.AppendInt(append(b, '*'), int64(2+len(args)), 10), "\r\n"...)
		return appendBulks(appendBulks(b, u.command, keys[i]), args...), want
	}
}

func appendBulks(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = append(strconv.AppendInt(append(b, '$'), int64(len(text)), 10), "\r\n"...)
		b = append(append(b, text...), "\r\n"...)
	}
	return b
}

// store completes n operations of a use, whose numbers begin with first.
func (p *process) store(u use, first uint64, n int) error {
	const clients, pipeline = 8, 500
	// A client that ended in the middle of its batch would leave claims.
	whole := n / (clients * pipeline) * clients * pipeline
	next := func() uint64 { first++; return first - 1 }
	for _, g := range []load.Group{{Clients: clients, Pipeline: pipeline, Requests: 2 * whole}, {Clients: 1, Pipeline: n - whole, Requests: 2 * (n - whole)}} {
		if g.Requests == 0 {
			continue
		}
		g.New = func(int) load.Source { return u.source(next, g.Pipeline) }
		if _, err := load.Run(load.Plan{Addr: p.addr(), Groups: []load.Group{g}}); err != nil {
			return err
		}
	}
	return nil
}
