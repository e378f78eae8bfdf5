// Command lockstep is a server that does the same in every run, so that a test can compare two releases byte for byte.
// Its clock moves only when it is told to. Its hash secrets, tokens and random choices are fixed, and it has no
// background work.
//
// It reads steps from its standard input, and answers each on its standard output, both with gob. A step is a list of
// strings: a command, or one of the words in order. The answer is the reply and the key events. The store is in the
// directory data.
//
// The answers in e2e/testdata/lockstep-v0.10.txt come from a build of this file in the tree of v0.10.
package main

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

type machine struct {
	clock    *clock.Manual
	random   *rand.ChaCha8
	tunables session.Tunables

	eng              *engine.Engine
	srv              *server.Server
	client, listener *session.Direct
}

func main() {
	keyhash.Use(keyhash.FromSeed(1))
	m := &machine{clock: clock.NewManual(1_800_000_000_000), random: rand.NewChaCha8([32]byte{})}
	if err := m.serve(gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)); !errors.Is(err, io.EOF) {
		log.Fatal(err)
	}
}

func (m *machine) serve(steps *gob.Decoder, answers *gob.Encoder) error {
	for {
		var step []string
		if err := steps.Decode(&step); err != nil {
			return err
		}
		answer, err := m.answer(step)
		if err != nil {
			return fmt.Errorf("%.80q: %w", step, err)
		}
		if err := answers.Encode(answer); err != nil {
			return err
		}
	}
}

func (m *machine) answer(step []string) (answer [2][]byte, err error) {
	if strings.HasPrefix(step[0], "!") {
		err = m.order(step[0], step[1:])
	} else {
		answer[0], err = ask(m.client, step...)
	}
	if err == nil && m.eng != nil {
		err = m.listener.Commit()
		answer[1] = m.listener.Output()
	}
	return answer, err
}

func (m *machine) order(word string, args []string) error {
	switch word {
	case "!open": // with the argument slots, as with cluster-enabled yes
		return m.open(slices.Contains(args, "slots"))
	case "!close":
		m.client.Close()
		m.listener.Close()
		err := m.eng.Close()
		m.eng = nil
		return err
	case "!pass": // milliseconds, without the expiry walk
		milli, err := strconv.ParseInt(args[0], 10, 64)
		m.clock.AdvanceMilli(milli)
		return err
	case "!tick":
		for m.client.Tick() == 0 {
		}
		m.eng.Snapshots.Await()
	case "!move":
		m.eng.Mover.Flush()
	case "!checkpoint":
		return m.eng.Snapshots.Take(cause.Growth)
	case "!save":
		return m.eng.Snapshots.Take(cause.Save)
	case "!evict": // with this policy, everything that it allows
		t := m.tunables
		t.MaxMemory, t.EvictRecords, t.EvictionSamples = 1, true, 5
		t.Eviction = shard.EvictionPolicy(slices.Index(shard.EvictionPolicies[:], args[0]))
		m.srv.Retune(t)
	default:
		return errors.New("unknown word")
	}
	return nil
}

func (m *machine) open(slots bool) (err error) {
	m.tunables = session.Tunables{Fsync: journal.Never, KeyEvents: "KEAmn"}
	if slots {
		m.tunables.OnlyNode = &command.OnlyNode{ID: 1, Host: "localhost", Port: 6379}
	}
	m.eng, err = engine.Open(engine.Options{
		FS: vfs.OS(), Dir: "data", Log: true, Policy: journal.Never, SegmentBytes: 1 << 20, Inline: true, LoadWorkers: 1,
		Shards: 2, Databases: 2, Clock: clock.New(m.clock, nil), Salt: m.random.Uint64, Results: engine.ResultOptions{OnDisk: true},
	})
	if err != nil {
		return err
	}
	if err := m.eng.Recover(); err != nil {
		return err
	}
	m.srv, err = server.New(server.Options{
		IOLoops: 1, Version: "test", Tunables: m.tunables, Seeds: m.random.Uint64,
		Tokens: func(b []byte) { _, _ = m.random.Read(b) }, // it cannot fail
	}, m.eng)
	if err != nil {
		return err
	}
	m.client, m.listener = m.srv.NewSession(), m.srv.NewSession()
	_, err = ask(m.listener, "PSUBSCRIBE", "__key*")
	return err
}

func ask(s *session.Direct, args ...string) ([]byte, error) {
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	err := errors.Join(s.Feed(request), s.Commit())
	return bytes.Clone(s.Output()), err
}
