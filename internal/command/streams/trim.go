package streams

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/op"
	"github.com/hapaxkv/hapax/internal/shard"
)

const (
	// trimStep: a trimming with "~" removes entries by the hundred, or all of them. This is what Redis
	// does with its default settings.
	trimStep = 100
	// trimMost is how many entries it removes at most if there is no LIMIT.
	trimMost = 100 * trimStep
)

// strategy says which entries are too many.
type strategy uint8

const (
	noTrimming strategy = iota
	byLength
	byID
)

// trimming has the options of XTRIM, which XADD has too.
type trimming struct {
	by     strategy
	maxLen int64
	minID  op.StreamID
	about  bool  // "~"
	limit  int64 // 0 for none
	given  bool  // there is a LIMIT
}

// parse reads the option at the beginning of args. It returns how many arguments that were, 0 if it
// is not an option.
func (t *trimming) parse(args [][]byte) (used int, err error) {
	if len(args) == 1 {
		return 0, nil
	}
	length := command.Is(args[0], "maxlen")
	switch {
	case command.Is(args[0], "limit"):
		t.given = true
		if t.limit, err = command.IntArg(args[1]); err == nil && t.limit < 0 {
			err = command.Error("ERR The LIMIT argument must be >= 0.")
		}
		return 2, err
	case !length && !command.Is(args[0], "minid"):
		return 0, nil
	case t.by != noTrimming:
		return 0, command.Error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
	}
	used = 2
	if len(args) > 2 && len(args[1]) == 1 && (args[1][0] == '~' || args[1][0] == '=') {
		t.about = args[1][0] == '~'
		used++
	}
	if !length {
		t.by = byID
		t.minID, err = idArg(args[used-1], 0)
		return used, err
	}
	t.by = byLength
	if t.maxLen, err = command.IntArg(args[used-1]); err == nil && t.maxLen < 0 {
		err = command.Error("ERR The MAXLEN argument must be >= 0.")
	}
	return used, err
}

// check looks for options that exclude each other. XTRIM needs a strategy.
func (t *trimming) check(needed bool) error {
	switch {
	case t.limit != 0 && t.by == noTrimming:
		return command.Error("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case needed && t.by == noTrimming:
		return command.Error("ERR syntax error, XTRIM must be called with a trimming strategy")
	case t.given && !t.about:
		return command.Error("ERR syntax error, LIMIT cannot be used without the special ~ option")
	case !t.given:
		t.limit = trimMost
	}
	return nil
}

// trim removes the first entries of a stream as the options say, and returns how many.
func (t *trimming) trim(c *command.Ctx, k *shard.Key, s *shard.Collection) int {
	n := max(s.Len()-int(t.maxLen), 0)
	if t.by == byID {
		n = s.RankOfID(t.minID)
	}
	if t.about {
		if t.limit > 0 && int64(n) > t.limit {
			n = int(t.limit) / trimStep * trimStep
		} else if n < s.Len() || t.by == byID && s.LastID().Compare(t.minID) >= 0 { // in Redis, a deleted last entry counts
			n -= n % trimStep
		}
	}
	if n == 0 {
		return 0
	}
	c.Tx.Event(shard.EventXTrim)
	if c.Tx.Cut(k, shard.Stream, 0, n) != nil { // no memory: the next XADD tries again
		return 0
	}
	return n
}

func trim(c *command.Ctx) error {
	var t trimming
	for args := c.Args[2:]; len(args) > 0; {
		used, err := t.parse(args)
		if err != nil {
			return err
		}
		if used == 0 {
			return command.ErrSyntax
		}
		args = args[used:]
	}
	if err := t.check(true); err != nil {
		return err
	}
	var s shard.Collection
	if err := c.Tx.PeekCollection(&c.Keys[0], shard.Stream, &s); err != nil {
		return err
	}
	c.Out.Int(int64(t.trim(c, &c.Keys[0], &s)))
	return nil
}

func remove(c *command.Ctx) error {
	var s shard.Collection
	if err := c.Tx.PeekCollection(&c.Keys[0], shard.Stream, &s); err != nil {
		return err
	}
	if !s.Exists() {
		c.Out.Int(0)
		return nil
	}
	ids, err := idArgs(c.Args[2:])
	if err != nil {
		return err
	}
	e := c.Tx.Elements()
	for _, id := range ids {
		if s.HasID(id) {
			e.StreamName(&op.StreamElement{Part: op.StreamEntry, ID: id})
		}
	}
	n := 0
	if e.Count > 0 {
		c.Tx.Event(shard.EventXDel)
		n, err = c.Tx.Remove(&c.Keys[0], shard.Stream, e) // an id can be there twice
	}
	c.Out.Int(int64(n))
	return err
}
