package coll

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// dated is a hash whose fields have deadlines, and the model of them.
type dated struct {
	*keeper
	deadlines map[string]int64 // of the fields that have one
	now       int64
}

// putUntil sets a field that expires, or does not if milli is 0.
func (d *dated) putUntil(p [2]string, milli int64) {
	var e op.Elements
	e.Field([]byte(p[0]), []byte(p[1]), milli)
	require.True(d.t, d.edit.Begin(d.space, Hash, d.value, limit, e, 1000))
	d.edit.Add(e.Bytes)
	require.Equal(d.t, milli, d.edit.AddedDeadline())
	d.want[p[0]] = p[1]
	d.note(p[0], milli)
	d.store()
}

func (d *dated) note(name string, milli int64) {
	if delete(d.deadlines, name); milli != 0 {
		d.deadlines[name] = milli
	}
}

// redate gives several fields another deadline. Some of them may not exist.
func (d *dated) redate(milli int64, names ...string) {
	var e op.Elements
	for _, name := range names {
		e.Member([]byte(name))
		if _, exists := d.want[name]; exists {
			d.note(name, milli)
		}
	}
	require.True(d.t, d.edit.Begin(d.space, Hash, d.value, limit, op.Elements{Count: e.Count}, e.Count))
	d.edit.SetDeadline(e.Bytes, milli)
	d.store()
}

// expire removes what has expired, in as many steps as it takes.
func (d *dated) expire() {
	latest := int64(0)
	for c := d.open(); c.FirstDeadline() != 0 && c.FirstDeadline() <= d.now; c = d.open() {
		require.True(d.t, d.edit.Begin(d.space, Hash, d.value, limit, op.Elements{}, ExpireLeaves))
		d.edit.Expire(d.now)
		latest = max(latest, d.edit.LatestExpired())
		d.value = append([]byte(nil), d.edit.Value()...)
		if len(d.value) == 0 {
			d.value = nil
		}
	}
	want := int64(0)
	maps.DeleteFunc(d.deadlines, func(name string, milli int64) bool {
		if milli > d.now {
			return false
		}
		want = max(want, milli)
		delete(d.want, name)
		return true
	})
	require.Equal(d.t, want, latest)
}

// checkDeadlines reads all fields in the two ways that there are.
func (d *dated) checkDeadlines() {
	c := d.open()
	first := c.FirstDeadline()
	for name, want := range d.want {
		value, milli, found := c.Field([]byte(name))
		if !found || string(value) != want || milli != d.deadlines[name] {
			d.t.Fatalf("%.50q is %.50q until %d, not %.50q until %d", name, value, milli, want, d.deadlines[name])
		}
		if milli != 0 && (first == 0 || first > milli) {
			d.t.Fatalf("%.50q expires at %d, but the first at %d", name, milli, first)
		}
	}
	var e op.Elements
	c.AppendTo(&e)
	for x := range each(Hash, e.Bytes) {
		require.Equal(d.t, d.deadlines[string(x.Name)], x.DeadlineMilli)
	}
}

func TestFieldsExpire(t *testing.T) {
	for seed := range testsize.Of[uint64](3, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			d := dated{newKeeper(t, Hash, seed), map[string]int64{}, 1}
			among := []int{30, 300, 3000}[seed%3]
			deadline := func() int64 {
				if d.rnd.IntN(3) == 0 {
					return 0
				}
				return d.now + 1 + int64(d.rnd.IntN(2*among))
			}
			for i := range 40 {
				growing := i/10%2 == 0
				for range among / 10 {
					d.now++
					switch n := d.rnd.IntN(8); {
					case n == 0:
						d.redate(deadline(), d.name(among), d.name(among), d.name(among))
					case growing == (n > 1):
						d.putUntil(d.pair(among), deadline())
					default:
						name := d.name(among)
						d.remove(name)
						delete(d.deadlines, name)
					}
				}
				d.checkDeadlines()
				if i%3 == 0 {
					d.expire()
					d.checkDeadlines()
				}
				d.check()
			}
			d.now += 1 << 40
			d.expire()
			require.Empty(t, d.deadlines)
			d.check()
		})
	}
}

// A field without a deadline takes as many bytes in a hash with deadlines as in another.
func TestOnlyFieldsThatExpireTakeRoomForIt(t *testing.T) {
	d := dated{newKeeper(t, Hash, 1), map[string]int64{}, 1}
	d.put([2]string{"a", "1"}, [2]string{"b", "2"})
	before := len(d.value)
	d.redate(9, "a")
	require.Equal(t, before+deadlineBytes+2, len(d.value), "the sizes of the elements differ now")
	d.redate(0, "a")
	require.Equal(t, before+2, len(d.value))
}

// A view shows the deadlines of its moment.
func TestViewOfDeadlines(t *testing.T) {
	d := dated{newKeeper(t, Hash, 1), map[string]int64{}, 1}
	for i := range 3000 {
		d.putUntil([2]string{fmt.Sprint(i), "v"}, 1000)
	}
	c := d.open()
	v := c.View(1, nil)
	for i := range 3000 {
		d.redate(int64(i%2)*2000, fmt.Sprint(i))
	}
	d.now = 3000
	d.expire()
	require.Len(t, d.want, 1500)
	var e op.Elements
	v.AppendTo(&e)
	n := 0
	for x := range each(Hash, e.Bytes) {
		require.EqualValues(t, 1000, x.DeadlineMilli)
		n++
	}
	require.Equal(t, 3000, n)
	v.End()
	d.check()
}
