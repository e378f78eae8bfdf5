package rdb_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Encodings that redis-server 7.0 reads but does not write are built here.

func long(s string) string {
	return "\x80" + string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s
}

func little(bytes int, n int64) string {
	return string(binary.LittleEndian.AppendUint64(nil, uint64(n))[:bytes])
}

// ziplist builds a ziplist of elements without the size of the one before them.
func ziplist(elements ...string) string {
	body, before, last := "", 0, 10
	for _, e := range elements {
		last = 10 + len(body)
		size := string([]byte{byte(before)})
		if before >= 254 {
			size = "\xfe" + little(4, int64(before))
		}
		body += size + e
		before = len(size) + len(e)
	}
	return little(4, int64(10+len(body)+1)) + little(4, int64(last)) + little(2, int64(len(elements))) + body + "\xff"
}

func listpack(elements ...string) string {
	body := strings.Join(elements, "")
	return little(4, int64(6+len(body)+1)) + little(2, int64(len(elements))) + body + "\xff"
}

// text and number are elements of a listpack.
func text(s string) string {
	return string([]byte{0x80 | byte(len(s))}) + s + string([]byte{byte(1 + len(s))})
}
func number(n int64) string { return "\xf4" + little(8, n) + "\x09" }

// everyNumber has each way to write an integer in a ziplist, and 63 and 64 and 20,000 bytes of text.
var everyNumber = ziplist("\xf1", "\xfd", "\xfe\x80", "\xc0\x00\x80", "\xf0\x00\x00\x80", "\xd0\x00\x00\x00\x80", "\xe0"+little(8, math.MinInt64),
	"\x3f"+strings.Repeat("a", 63), "\x40\x40"+strings.Repeat("b", 64), "\x80\x00\x00\x4e\x20"+strings.Repeat("c", 20000), "\x00", "\xf2")

var wantNumbers = []string{"0", "12", "-128", "-32768", "-8388608", "-2147483648", "-9223372036854775808",
	strings.Repeat("a", 63), strings.Repeat("b", 64), strings.Repeat("c", 20000), "", "1"}

// payloads has a value without its footer for each encoding, and what is in it. The first version is
// the oldest one that redis-server accepts it in; 0 if 7.0 does not know it.
var payloads = []struct {
	name    string
	bytes   string
	version int
	want    []string
}{
	{"list", "\x01\x02\x01a\x01b", 1, []string{"a", "b"}},
	{"list of integers", "\x01\x03\xc0\x80\xc1\x00\x80\xc2\x00\x00\x00\x80", 1, []string{"-128", "-32768", "-2147483648"}},
	{"compressed list", "\x01\x01\xc3\x06\x0c\x01ab\xe0\x01\x01", 1, []string{"abababababab"}},
	{"lengths of every size", "\x01\x03\x40\x01a" + long("b") + "\x81" + "\x00\x00\x00\x00\x00\x00\x00\x01c", 8, []string{"a", "b", "c"}},
	{"ziplist", "\x0a" + long(everyNumber), 6, wantNumbers},
	{"quicklist", "\x0e\x02" + long(everyNumber) + long(ziplist("\x01x")), 7, append(slices.Clone(wantNumbers), "x")},
	{"text sorted set", "\x03\x03\x01a\x031.5\x01b\xfe\x01c\xff", 1, []string{"a=1.5", "b=+Inf", "c=-Inf"}},
	{"ziplist sorted set", "\x0c" + long(ziplist("\x01a", "\xf3", "\x01b", "\x031.5")), 6, []string{"a=2", "b=1.5"}},
	{"ziplist hash", "\x0d" + long(ziplist("\x01a", "\xf3", "\xf4", "\x031.5")), 6, []string{"a=2", "3=1.5"}},
	{"zipmap", "\x09" + long("\x02\x01a\x01\x00x\x01b\x03\x02xyz__\xff"), 4, []string{"a=x", "b=xyz"}},
	{"long zipmap", "\x09" + long("\x01\xfe"+little(4, 300)+strings.Repeat("f", 300)+"\xfe"+little(4, 254)+"\x00"+strings.Repeat("v", 254)+"\xff"), 4,
		[]string{strings.Repeat("f", 300) + "=" + strings.Repeat("v", 254)}},
	{"deadlines", "\x18" + little(8, 1000) + "\x03\x00\x01a\x01x\x01\x01b\x01y\x0b\x01c\x01z", -12, []string{"a=x", "b=y until 1000", "c=z until 1010"}},
	{"deadlines of the release candidate", "\x16\x02\x00\x01a\x01x\x43\xe8\x01b\x01y", -12, []string{"a=x", "b=y until 1000"}},
	{"packed deadlines", "\x19" + little(8, 1000) + long(listpack(text("a"), text("x"), number(0), text("b"), text("y"), number(1000))), -12,
		[]string{"a=x", "b=y until 1000"}},
	{"packed deadlines of the release candidate", "\x17" + long(listpack(text("b"), text("y"), number(1000))), -12, []string{"b=y until 1000"}},
	{"deadlines of Valkey", "\x16\x02\x01a\x01x" + little(8, -1) + "\x01b\x01y" + little(8, 1000), -80, []string{"a=x", "b=y until 1000"}},
}

// contents returns the elements of a list, set, sorted set or hash.
func contents(typ uint8, elements []byte) (all []string) {
	for len(elements) > 0 {
		var x op.Element
		elements, _ = op.NextElement(typ, elements, &x)
		s := string(x.Name)
		switch typ {
		case 3:
			s += fmt.Sprintf("=%g", x.Score)
		case 4:
			s += "=" + string(x.Value)
		}
		if x.DeadlineMilli != 0 {
			s += fmt.Sprintf(" until %d", x.DeadlineMilli)
		}
		all = append(all, s)
	}
	return all
}
