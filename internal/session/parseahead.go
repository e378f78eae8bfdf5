package session

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
)

// request is one parsed request. Its arguments point into the input buffer.
type request struct {
	args [][]byte
	cmd  *command.Command // nil for an unknown command
	err  error            // why it cannot run, from Resolve
	keys []shard.Key
	end  int  // offset behind this request, from the beginning of the first one
	near bool // the memory for its key lookups is prefetched
}

// maxAhead is how many requests of a pipeline are parsed before the first of them runs,
// so that the memory accesses of their lookups overlap. A batch also ends after this
// many keys. Measured on the prototype: SET in pipelines of 16 took about half the
// time.
const maxAhead = 32

// parseAhead fills ex.ahead with the first requests in data. That is usually one. It
// takes several requests of a pipeline as long as no request can change how the next
// one is read:
//
//   - A command that is not eligible for grouping ends the batch. The session may stop
//     before it, and the requests after it would be parsed again and again. Or it may
//     select another database.
//   - An inline request is a batch of its own. Parsing it unquotes it in place, so it
//     must not be parsed twice.
//
// parseAhead returns a protocol error only if no valid request comes before it.
func (ex *Executor) parseAhead(s *Session, data []byte) error {
	ex.forget()
	for end := 0; end < len(data) && len(ex.ahead) < maxAhead && len(ex.keys) < maxAhead; {
		first := len(ex.ahead) == 0
		array := data[end] == '*'
		if !first && !array {
			break
		}
		from := len(ex.args)
		all, n, err := s.parser.Next(ex.args, data[end:])
		if err != nil && first {
			return err
		}
		if n == 0 || err != nil {
			break // run the requests before it first. The next call finds it again
		}
		end += n
		ex.args = all
		ex.ahead = append(ex.ahead, request{})
		r := &ex.ahead[len(ex.ahead)-1]
		r.args, r.end = all[from:len(all):len(all)], end
		if len(r.args) > 0 {
			ex.prepare(r)
		}
		if !array || r.cmd != nil && !eligible(r.cmd, ex.path, &s.state) {
			break
		}
	}
	if len(ex.ahead) > 1 && ex.tx != nil {
		ex.fetchAhead(s.state.DB)
	}
	return nil
}

// forget drops the batch. The requests point into buffers that may be large, so no
// reference to them may stay.
func (ex *Executor) forget() {
	clear(ex.ahead)
	clear(ex.args)
	clear(ex.keys)
	ex.ahead, ex.args, ex.keys = ex.ahead[:0], ex.args[:0], ex.keys[:0]
}

// fetchAhead prefetches the memory that the batch's first lookups need. A request with
// more keys prefetches the others while it runs.
func (ex *Executor) fetchAhead(db int) {
	n := min(len(ex.keys), maxAhead)
	ex.tx.Prefetch(db, ex.keys[:n])
	for i := range ex.ahead {
		r := &ex.ahead[i]
		if n -= len(r.keys); n < 0 {
			return
		}
		r.near = true
	}
}

// prepare finds a request's command and keys. An unknown command or a wrong number of
// arguments is noted here, and answered when it is the request's turn.
func (ex *Executor) prepare(r *request) {
	r.cmd, r.err = all.Commands.Resolve(r.args)
	if r.err != nil {
		return
	}
	from := len(ex.keys)
	ex.keys = command.AppendKeys(ex.keys, r.cmd, r.args)
	r.keys = ex.keys[from:]
}

// Expect guesses the key that a connection's next request looks up, from the n bytes that have
// just arrived. shared must be the buffer that was passed to Space. PrefetchExpected prefetches
// the memory for all of these lookups together.
func (ex *Executor) Expect(s *Session, shared []byte, n int) {
	if ex.tx == nil || s.inputBytes() > 0 || len(ex.expected) > 0 && s.state.DB != ex.expectedDB {
		return
	}
	if key, ok := resp.Peek(shared[:n]); ok {
		ex.expected, ex.expectedDB = append(ex.expected, shard.MakeKey(key)), s.state.DB
	}
}

func (ex *Executor) PrefetchExpected() {
	if len(ex.expected) > 1 {
		ex.tx.Prefetch(ex.expectedDB, ex.expected)
	}
	clear(ex.expected)
	ex.expected = ex.expected[:0]
}
