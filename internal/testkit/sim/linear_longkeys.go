package sim

import (
	"bufio"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// Long keys end with an id, so the store packs them when their records are on disk. The checker tells the kind of a
// key by its first letter. So the history calls the nth long key i:n if it is for IDEM, and d:n if it is for DEDUP.

// linearLongKeys is so small that clients return to a key after its record has moved to disk.
const linearLongKeys = 8 * testkeys.Twins

// longKeyStep is a step in the life of a record.
type longKeyStep int

const (
	beginLongKey longKeyStep = iota
	completeLongKey
	deleteLongKey
)

// withLongKey returns a command as the server gets it.
func withLongKey(args []string) []string {
	if len(args) < 2 {
		return args
	}
	_, number, _ := strings.Cut(args[1], ":")
	n, err := strconv.Atoi(number)
	if err != nil {
		return args
	}
	return slices.Concat(args[:1], []string{testkeys.Nth(n)}, args[2:])
}

// longKeyCommand returns the command for a step of the nth long key. Each key has a result of its own.
func (r *Recorder) longKeyCommand(n int, step longKeyStep) []string {
	isIdem, retention := n%2 == 0, strconv.FormatInt(testkeys.RetentionMilli(n), 10)
	key := "d:" + strconv.Itoa(n)
	if isIdem {
		key = "i:" + strconv.Itoa(n)
	}
	switch {
	case isIdem && step == deleteLongKey:
		return []string{"DEL", key}
	case step == deleteLongKey:
		return []string{"DELEX", key}
	case isIdem && step == beginLongKey:
		return []string{"IDEM", key, "BEGIN", "f", "me", retention}
	case isIdem:
		return []string{"IDEM", key, "COMPLETE", "f", "me", "result-" + key}
	case step == beginLongKey:
		return []string{"DEDUP", key, "CLAIM", "600000", "RETAIN", retention, "FINGERPRINT", "f"}
	}
	return []string{"DEDUP", key, "ACCEPT", r.latestToken(key), "RESULT", "result-" + key}
}

// useLongKey completes or retries an operation, and sometimes deletes its record first. It returns what ask does.
func (r *Recorder) useLongKey(c net.Conn, in *bufio.Reader, id int, rnd *rand.Rand) bool {
	n, steps := rnd.IntN(linearLongKeys), []longKeyStep{deleteLongKey, beginLongKey, completeLongKey}
	if rnd.IntN(5) > 0 {
		steps = steps[1:]
	}
	for _, step := range steps {
		if !r.ask(c, in, []operation{{client: id, args: r.longKeyCommand(n, step)}}) {
			return false
		}
	}
	return true
}

func (r *Recorder) retryLongKeys(c net.Conn, in *bufio.Reader) bool {
	var retries [][]string
	for n := range linearLongKeys {
		retries = append(retries, r.longKeyCommand(n, beginLongKey))
	}
	return r.ask(c, in, readerAsks(retries...))
}
