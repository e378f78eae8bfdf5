package harness

import (
	"crypto/sha256"
	"encoding/base64"
	"flag"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var recordFrom = flag.String("record", "", "run this `program` in place of ours, and write its answers into the file of the test's Oracle")

// Oracle has the answers that an old release has given once, so that no test builds that release. Its file has a line
// for each test: the test's name, and a word for each answer. The comment at its top says how it was made.
type Oracle struct {
	t     *testing.T
	file  string
	words []string // those that are still to come, or with -record those so far
}

// NewOracle reads the line of this test. With -record, it writes that line when the test has passed.
func NewOracle(t *testing.T, file string) *Oracle {
	o := &Oracle{t: t, file: file}
	lines := slices.Collect(strings.Lines(string(Read(t, file))))
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, t.Name()+" ") })
	switch {
	case at < 0 && o.Records():
		at, lines = len(lines), append(lines, "")
	case at < 0:
		t.Fatalf("%s has no line for this test", file)
	case !o.Records():
		o.words = strings.Fields(lines[at])[1:]
	}
	t.Cleanup(func() {
		switch {
		case t.Failed():
		case o.Records():
			lines[at] = t.Name() + " " + strings.Join(o.words, " ") + "\n"
			Write(t, file, []byte(strings.Join(lines, "")))
		case len(o.words) > 0:
			t.Errorf("%s has %d more answers", file, len(o.words))
		}
	})
	return o
}

// Records reports whether the answers come from the program of -record.
func (*Oracle) Records() bool { return *recordFrom != "" }

// Program returns the program that the test must run: that of -record, or else ours, built from args.
func (o *Oracle) Program(name string, args ...string) string {
	if o.Records() {
		return *recordFrom
	}
	bin, err := BuildProgram(name, args...)
	if err != nil {
		o.t.Fatal(err)
	}
	return bin
}

// Agrees reports whether the release's next answer has the same digest as this one.
func (o *Oracle) Agrees(answer string) bool {
	sum := sha256.Sum256([]byte(answer))
	word := base64.RawURLEncoding.EncodeToString(sum[:3])
	return o.next(word) == word
}

// Number returns the release's next answer, which may differ from ours.
func (o *Oracle) Number(ours int) int {
	theirs, err := strconv.Atoi(o.next(strconv.Itoa(ours)))
	if err != nil {
		o.t.Fatalf("%s: %v", o.file, err)
	}
	return theirs
}

func (o *Oracle) next(got string) (want string) {
	if o.Records() {
		o.words = append(o.words, got)
		return got
	}
	if len(o.words) == 0 {
		o.t.Fatalf("%s has no more answers", o.file)
	}
	want, o.words = o.words[0], o.words[1:]
	return want
}
