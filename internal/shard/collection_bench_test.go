package shard

import (
	"fmt"
	"testing"
)

// BenchmarkFields reads and writes fields of hashes of different sizes, two million fields in
// all.
func BenchmarkFields(b *testing.B) {
	const fields = 2_000_000
	for _, size := range []int{100, 10_000, 1_000_000} {
		s := NewStore(Options{Shards: 1, Databases: 1, Log: &nullLog{buf: []byte{}}})
		defer s.Close()
		tx := s.NewTx()
		keys := make([]Key, fields/size)
		add := func(key, field int, value string) {
			k := &keys[key]
			tx.Begin(start, 0)
			tx.LockKeys(keys[key : key+1])
			e := tx.Elements()
			e.Field(fmt.Appendf(nil, "field%d", field), []byte(value), 0)
			if _, err := tx.Add(k, Hash, e); err != nil {
				b.Fatal(err)
			}
			tx.End()
		}
		for i := range keys {
			keys[i] = MakeKey(fmt.Appendf(nil, "hash:%d", i))
			for f := range size {
				add(i, f, "some value of bytes")
			}
		}
		m := s.Memory()
		rnd := newRand(1)
		var names [1 << 12][]byte
		var in [1 << 12]int
		for i := range names {
			names[i] = fmt.Appendf(nil, "field%d", rnd.IntN(size))
			in[i] = rnd.IntN(len(keys))
		}
		b.Run(fmt.Sprint("get/", size), func(b *testing.B) {
			defer reportCPU(b)()
			var c Collection
			for i := range b.N {
				n := i % len(names)
				tx.Begin(start, 0)
				tx.LockKeys(keys[in[n] : in[n]+1])
				if err := tx.ReadCollection(&keys[in[n]], Hash, &c); err != nil {
					b.Fatal(err)
				}
				if _, found := c.Get(names[n]); !found {
					b.Fatal("a field is missing")
				}
				tx.End()
			}
			b.ReportMetric(float64(m.MappedBytes)/fields, "B/field")
		})
		b.Run(fmt.Sprint("set/", size), func(b *testing.B) {
			defer reportCPU(b)()
			value := []byte("some value")
			for i := range b.N {
				n := i % len(names)
				tx.Begin(start, 0)
				tx.LockKeys(keys[in[n] : in[n]+1])
				e := tx.Elements()
				e.Field(names[n], value[:i%10], 0)
				if _, err := tx.Add(&keys[in[n]], Hash, e); err != nil {
					b.Fatal(err)
				}
				tx.End()
			}
		})
	}
}

// BenchmarkList pushes at the end of lists of different sizes and pops from their heads.
func BenchmarkList(b *testing.B) {
	const elements = 2_000_000
	for _, size := range []int{100, 10_000, 1_000_000} {
		s := NewStore(Options{Shards: 1, Databases: 1, Log: &nullLog{buf: []byte{}}})
		defer s.Close()
		tx := s.NewTx()
		keys := make([]Key, elements/size)
		push := func(k []Key, n int) {
			tx.Begin(start, 0)
			tx.LockKeys(k)
			e := tx.Elements()
			e.Member(fmt.Appendf(nil, "element%d", n))
			if _, err := tx.Push(&k[0], false, e); err != nil {
				b.Fatal(err)
			}
			tx.End()
		}
		for i := range keys {
			keys[i] = MakeKey(fmt.Appendf(nil, "list:%d", i))
			for n := range size {
				push(keys[i:i+1], n)
			}
		}
		m := s.Memory()
		b.Run(fmt.Sprint("push pop/", size), func(b *testing.B) {
			for i := range b.N {
				n := i * 7919 % len(keys)
				push(keys[n:n+1], i)
				tx.Begin(start, 0)
				tx.LockKeys(keys[n : n+1])
				if err := tx.Cut(&keys[n], List, 0, 1); err != nil {
					b.Fatal(err)
				}
				tx.End()
			}
			b.ReportMetric(float64(m.MappedBytes)/elements, "B/element")
		})
	}
}

// BenchmarkSorted reads and writes sorted sets of different sizes, a million members in all.
func BenchmarkSorted(b *testing.B) {
	for _, size := range []int{100, 10_000, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) { benchmarkSorted(b, size) })
	}
}

func benchmarkSorted(b *testing.B, size int) {
	const members = 1_000_000
	s := NewStore(Options{Shards: 1, Databases: 1, Log: &nullLog{buf: []byte{}}})
	defer s.Close()
	tx := s.NewTx()
	rnd := newRand(1)
	keys := make([]Key, members/size)
	for i := range keys {
		keys[i] = MakeKey(fmt.Appendf(nil, "sorted:%d", i))
	}
	member := func(n int) []byte { return fmt.Appendf(nil, "%08x", uint32(n*0x9E3779B1)) }
	add := func(k []Key, member []byte) {
		tx.Begin(start, 0)
		tx.LockKeys(k)
		e := tx.Elements()
		e.Scored(float64(rnd.Uint32()>>8), member)
		if _, err := tx.Add(&k[0], SortedSet, e); err != nil {
			b.Fatal(err)
		}
		tx.End()
	}
	for n := range members {
		add(keys[n%len(keys):][:1], member(n))
	}
	b.Logf("%.1f bytes a member", float64(s.Memory().MappedBytes)/members)

	names := make([][]byte, 1<<18)
	in := make([][]Key, len(names))
	for i := range names {
		n := rnd.IntN(members)
		names[i], in[i] = member(n), keys[n%len(keys):][:1]
	}
	read := func(i int, ask func(*Collection, []byte)) {
		var c Collection
		tx.Begin(start, 0)
		tx.LockKeys(in[i])
		if err := tx.ReadCollection(&in[i][0], SortedSet, &c); err != nil {
			b.Fatal(err)
		}
		ask(&c, names[i])
		tx.End()
	}
	b.Run("score", func(b *testing.B) {
		for i := range b.N {
			read(i%len(names), func(c *Collection, member []byte) { c.Score(member) })
		}
	})
	b.Run("rank", func(b *testing.B) {
		for i := range b.N {
			read(i%len(names), func(c *Collection, member []byte) { c.Rank(member) })
		}
	})
	b.Run("add", func(b *testing.B) {
		for i := range b.N {
			add(in[i%len(names)], names[i%len(names)])
		}
	})
}
