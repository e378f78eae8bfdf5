package node

import (
	"fmt"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// During a rolling upgrade an older node can lead next, so nothing is written that it cannot read. Each node says
// which generation of records it reads. Once all members have named this one, the nodes tell that to each other, and
// keep it on disk. Otherwise the newer commands would be refused after every restart while one member is down.

// formatGeneration grows with each release that writes records which the one before cannot read. Releases that do
// not name a generation have 0.
const formatGeneration = 1

// formats is what this node knows about the generations of all nodes.
type formats struct {
	current atomic.Bool // all members read formatGeneration, and none was heard to go back

	mu        sync.Mutex
	heard     map[uint64]int  // generations by node, since the start
	needsCopy map[uint64]bool // by node: it cannot fetch a checkpoint
	agreed    uint64          // the cluster of which the disk or another node has said that all members read it

	saved string // the text of the file. Only saveFormats uses it
}

const formatsText = "cluster %016x reads generation %d\n"

// loadFormats reads the file. Without a valid one, the node must hear it from the others.
func (n *Node) loadFormats() {
	f := &n.formats
	f.heard, f.needsCopy = map[uint64]int{}, map[uint64]bool{}
	if n.o.FS == nil {
		return
	}
	text, _ := vfs.ReadSmall(n.o.FS, path.Join(n.o.Dir, datadir.FormatsName), 100)
	var cluster uint64
	var generation int
	if _, err := fmt.Sscanf(string(text), formatsText, &cluster, &generation); err == nil && generation >= formatGeneration {
		f.agreed = cluster
	}
	f.saved = string(text)
}

// learnFormats notes what another node reads. It returns true if this node has not known that.
func (n *Node) learnFormats(h peers.Hello) (news bool) {
	f := &n.formats
	f.mu.Lock()
	defer f.mu.Unlock()
	before, heard := f.heard[h.Node]
	f.heard[h.Node], f.needsCopy[h.Node] = h.Formats, !h.FetchesCheckpoints
	if h.AllFormats >= formatGeneration && h.Cluster != 0 {
		f.agreed = h.Cluster
	}
	if h.Formats < formatGeneration {
		f.current.Store(false)
	}
	return !heard || before != h.Formats
}

// needCopies is engine.Cluster.OlderNodes. A member that was never heard fetches nothing.
func (n *Node) needCopies() bool {
	f := &n.formats
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range *n.members.Load() {
		if f.needsCopy[id] {
			return true
		}
	}
	return false
}

// HasOlder implements command.Cluster.
func (n *Node) HasOlder() bool { return !n.formats.current.Load() && !n.compareFormats() }

// compareFormats tells whether all members read this generation.
func (n *Node) compareFormats() bool {
	g := n.group()
	if g == nil {
		return false
	}
	members := slices.DeleteFunc(slices.Clone(g.Members().Members), func(m replica.Member) bool { return m.ID == n.id.Load() })
	return n.member.Load() && n.formats.compare(n.cluster.Load(), members)
}

func (f *formats) compare(cluster uint64, others []replica.Member) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	older, silent := false, false
	for _, m := range others {
		generation, heard := f.heard[m.ID]
		older, silent = older || heard && generation < formatGeneration, silent || !heard
	}
	switch {
	case older:
		f.agreed = 0
	case !silent:
		f.agreed = cluster
	}
	f.current.Store(f.agreed == cluster)
	return f.agreed == cluster
}

// saveFormats brings the file up to date. After an error, the next call tries again.
func (n *Node) saveFormats(current bool) {
	generation := 0
	if current {
		generation = formatGeneration
	}
	f, text := &n.formats, fmt.Sprintf(formatsText, n.cluster.Load(), generation)
	if n.o.FS == nil || text == f.saved {
		return
	}
	err := vfs.Replace(n.o.FS, path.Join(n.o.Dir, datadir.FormatsName), func(file vfs.File) error {
		_, err := file.WriteAt([]byte(text), 0)
		return err
	})
	if err == nil {
		f.saved = text
	}
}

// allFormats is for peers.Hello.
func (n *Node) allFormats() int {
	if n.formats.current.Load() {
		return formatGeneration
	}
	return 0
}
