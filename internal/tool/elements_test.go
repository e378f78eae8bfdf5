package tool

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// ofCollections has a record of each kind about collections.
var ofCollections = []entry{
	{0, op.Op{Code: op.Put, Type: 4, Key: []byte("h"), Value: fields("f", "v", "a\x00\xff", "a long value", "third", "")}},
	{1, op.Op{Code: op.Put, Type: 2, Key: []byte("s"), Value: names("m\n", "ü"), DeadlineMilli: startMilli + 5}},
	{2, op.Op{Code: op.Add, Type: 4, Key: []byte("h"), Value: fields("f", "")}},
	{3, op.Op{Code: op.Remove, Type: 4, DB: 1, Key: []byte("h"), Value: names("f", "third")}},
	{4, op.Op{Code: op.Put, Type: 6, Key: []byte("x"), Value: []byte("of a newer version")}},
	{5, op.Op{Code: op.Add, Type: 1, Key: []byte("l"), Value: names("b", "a"), Raw: true}},
	{6, op.Op{Code: op.Place, Type: 1, Key: []byte("l"), Offset: 1, Value: names("c"), Raw: true}},
	{7, op.Op{Code: op.Cut, Type: 1, Key: []byte("l"), Offset: 0, Count: 2}},
	{8, op.Op{Code: op.Add, Type: 3, Key: []byte("z"), Value: scored(1.5, "m")}},
	{9, op.Op{Code: op.Remove, Type: 3, Key: []byte("z"), Value: names("m")}},
	{10, op.Op{Code: op.Add, Type: 4, Key: []byte("h"), Value: expiring("f", "v", startMilli+20)}},
	{11, op.Op{Code: op.FieldDeadline, Type: 4, Key: []byte("h"), Value: names("f"), DeadlineMilli: startMilli + 30}},
}

func scored(score float64, member string) []byte {
	var e op.Elements
	e.Scored(score, []byte(member))
	return e.Bytes
}

func fields(all ...string) []byte {
	var e op.Elements
	for i := 0; i < len(all); i += 2 {
		e.Field([]byte(all[i]), []byte(all[i+1]), 0)
	}
	return e.Bytes
}

func expiring(field, value string, deadlineMilli int64) []byte {
	var e op.Elements
	e.Field([]byte(field), []byte(value), deadlineMilli)
	return e.Bytes
}

func names(all ...string) []byte {
	var e op.Elements
	for _, name := range all {
		e.Member([]byte(name))
	}
	return e.Bytes
}

// A stream is shown in words.
func TestDumpStream(t *testing.T) {
	t.Parallel()
	var e, gone op.Elements
	e.BeginEntry(op.StreamID{Milli: 5, Seq: 1}, 2)
	e.Pair([]byte("f"), []byte("v"))
	e.Pair([]byte("g"), nil)
	for _, x := range []op.StreamElement{
		{Part: op.StreamGroup, Group: []byte("g"), Last: op.StreamID{Milli: 5, Seq: 1}, Read: 1},
		{Part: op.StreamConsumer, Group: []byte("g"), Consumer: []byte("c"), TimeMilli: startMilli, ActiveMilli: startMilli},
		{Part: op.StreamPending, Group: []byte("g"), ID: op.StreamID{Milli: 5, Seq: 1}, Consumer: []byte("c"), TimeMilli: startMilli, Count: 2},
		{Part: op.StreamMessage, Producer: []byte("p"), Message: []byte("m"), Last: op.StreamID{Milli: 5, Seq: 1}, TimeMilli: startMilli},
		{Part: op.StreamState, Last: op.StreamID{Milli: 5, Seq: 1}, Counts: op.StreamCounts{Added: 1, KeepSeconds: 100, Messages: 1}},
	} {
		e.Stream(&x)
		if x.Part != op.StreamState {
			gone.StreamName(&x)
		}
	}
	fsys := vfstest.NewMem()
	forge(t, fsys, entry{0, op.Op{Code: op.Put, Type: 5, Key: []byte("x"), Value: e.Bytes}}, entry{1, op.Op{Code: op.Remove, Type: 5, Key: []byte("x"), Value: gone.Bytes}})
	lines := dumpLines(t, fsys, dir, SourceAll, Filter{DB: -1}, 1000)
	for _, want := range []string{
		`"entry 5-1":"f=v g="`, `"group g":"last=5-1 read=1"`, `"consumer c of g":"seen=2027-01-15T08:00:00.000Z active=2027-01-15T08:00:00.000Z"`,
		`"pending 5-1 of g":"consumer=c time=2027-01-15T08:00:00.000Z deliveries=2"`, `"message m of p":"entry=5-1 until=2027-01-15T08:00:00.000Z"`,
		`"state":"last=5-1 deleted=0-0 added=1 idmp-duration=100 idmp-maxsize=0 messages=1 repeats=0"`,
	} {
		require.Contains(t, lines[0], want)
	}
	require.Contains(t, lines[1], `elements={"group g","consumer c of g","pending 5-1 of g","message m of p"}`)
}

func TestDumpCollections(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	forge(t, fsys, ofCollections...)
	require.Equal(t, []string{
		`1 2027-01-15T08:00:00.000Z put db=0 key="h" deadline=none type=hash elements={"f":"v","a\x00\xff":"a long v"...,...} count=3 bytes=31`,
		`2 2027-01-15T08:00:00.001Z put db=0 key="s" deadline=2027-01-15T08:00:00.005Z (1800000000005) type=set elements={"m\n","ü"} count=2 bytes=6`,
		`3 2027-01-15T08:00:00.002Z add db=0 key="h" type=hash elements={"f":""} count=1 bytes=4`,
		`4 2027-01-15T08:00:00.003Z remove db=1 key="h" type=hash elements={"f","third"} count=2 bytes=8`,
		`5 2027-01-15T08:00:00.004Z put db=0 key="x" deadline=none type=type-6 elements={"of a new"...} count=1 bytes=18`,
		`6 2027-01-15T08:00:00.005Z add db=0 key="l" at=head type=list elements={"b","a"} count=2 bytes=4`,
		`7 2027-01-15T08:00:00.006Z place db=0 key="l" rank=1 replaces=true type=list elements={"c"} count=1 bytes=2`,
		`8 2027-01-15T08:00:00.007Z cut db=0 key="l" rank=0 count=2`,
		`9 2027-01-15T08:00:00.008Z add db=0 key="z" type=zset elements={"m":"1.5"} count=1 bytes=10`,
		`10 2027-01-15T08:00:00.009Z remove db=0 key="z" type=zset elements={"m"} count=1 bytes=2`,
		`11 2027-01-15T08:00:00.010Z add db=0 key="h" type=hash elements={"f":"v" until 2027-01-15T08:00:00.020Z} count=1 bytes=10`,
		`12 2027-01-15T08:00:00.011Z field-deadline db=0 key="h" deadline=2027-01-15T08:00:00.030Z (1800000000030) type=hash elements={"f"} count=1 bytes=2`,
	}, dumpLines(t, fsys, dir, SourceAll, Filter{DB: -1}, 8))

	for i, want := range []string{
		`"deadline_ms":0,"type":"hash","value_bytes":31,"count":3,"elements":[{"name":"f","value":"v"},{"name_base64":"YQD/","value":"a long value"},{"name":"third","value":""}]}`,
		`"type":"set","value_bytes":6,"count":2,"elements":[{"name":"m\n"},{"name":"ü"}]}`,
		`"op":"add","code":9,"db":0,"key":"h","type":"hash","value_bytes":4,"count":1,"elements":[{"name":"f","value":""}]}`,
		`"op":"remove","code":10,"db":1,"key":"h","type":"hash","value_bytes":8,"count":2,"elements":[{"name":"f"},{"name":"third"}]}`,
		`"type":"type-6","value_bytes":18,"count":1,"elements":[{"name":"of a newer version"}]}`,
		`"key":"l","type":"list","value_bytes":4,"count":2,"elements":[{"name":"b"},{"name":"a"}],"at_head":true}`,
		`"key":"l","type":"list","value_bytes":2,"count":1,"elements":[{"name":"c"}],"rank":1,"replaces":true}`,
		`"key":"l","count":2,"rank":0}`,
		`"key":"z","type":"zset","value_bytes":10,"count":1,"elements":[{"name":"m","value":"1.5"}]}`,
		`"key":"z","type":"zset","value_bytes":2,"count":1,"elements":[{"name":"m"}]}`,
		`"elements":[{"name":"f","value":"v","deadline_ms":1800000000020}]}`,
		`"op":"field-deadline","code":13,"db":0,"key":"h","deadline_ms":1800000000030,"deadline":"2027-01-15T08:00:00.030Z","type":"hash","value_bytes":2,"count":1,"elements":[{"name":"f"}]}`,
	} {
		line, err := AppendJSON(nil, &Item{LSN: 1, Op: &ofCollections[i].op}, -1)
		require.NoError(t, err)
		require.Contains(t, string(line), want)
	}
}

// A large collection has blocks of its own in a snapshot. All tools read them.
func TestLargeCollectionInASnapshot(t *testing.T) {
	t.Parallel()
	const members = 400
	fsys := vfstest.NewMem()
	s := start(t, fsys)
	s.in(0, "large", func(tx *shard.Tx, k *shard.Key) {
		var e op.Elements
		for i := range members {
			e.Member(fmt.Appendf(nil, "%0300d", i))
		}
		require.NoError(t, tx.Replace(k, shard.Set, &e))
	})
	s.save(nil)
	s.stop()

	r := check(t, fsys, dir)
	requireGood(t, r)
	require.Contains(t, r.text(t), "1 key as of record 1")
	require.Contains(t, r.text(t), ", 1 block of elements")
	require.Contains(t, textOf(t, stat(t, fsys, dir).WriteText), ", 1 block of elements")

	met := 0
	file := datadir.SnapshotRef{ID: manifestOf(t, fsys).Snapshots[0].ID}.File()
	for _, name := range []string{dir, path.Join(dir, file)} {
		for i, line := range dumpLines(t, fsys, name, SourceSnapshot, Filter{Key: []byte("large")}, 0) {
			var n, size int
			_, err := fmt.Sscanf(line[strings.Index(line, "count="):], "count=%d bytes=%d", &n, &size)
			require.NoError(t, err)
			require.Equal(t, i == 0, strings.HasPrefix(line, "snapshot put "), line)
			require.Equal(t, i > 0, strings.HasPrefix(line, "snapshot add "), line)
			met += n
		}
	}
	require.Equal(t, 2*members, met)

	_, err := Restore(target(fsys, path.Join(dir, file)), fsys, "fresh", false)
	require.NoError(t, err)
	require.True(t, check(t, fsys, "fresh").Good())
}

// Elements that cannot be decoded are damage, and are reported with their place.
func TestMalformedElements(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	forge(t, fsys, append(ofCollections[:2:2], entry{3, op.Op{Code: op.Add, Type: 4, Key: []byte("h"), Value: names("f")}})...)
	r := check(t, fsys, dir)
	require.Len(t, r.Problems, 1)
	require.Equal(t, "wal/wal-0000000000000001.seg", r.Problems[0].File)
	require.Positive(t, r.Problems[0].Offset)
	require.Contains(t, r.Problems[0].What, "record 3")
	require.Contains(t, r.Problems[0].What, "malformed elements of a collection")

	fsys = vfstest.NewMem()
	forgeSnapshot(t, fsys, 1, 0, op.Op{Code: op.Put, Type: 2, Key: []byte("s"), Value: []byte("\x05m")})
	r = check(t, fsys, path.Join(dir, datadir.SnapshotRef{ID: 1}.File()))
	require.Len(t, r.Problems, 1)
	require.EqualValues(t, 193, r.Problems[0].Offset)
	require.Contains(t, r.Problems[0].What, "malformed elements of a collection")
}
