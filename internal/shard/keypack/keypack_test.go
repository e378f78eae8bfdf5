package keypack

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	someHex32 = "0123456789abcdeffedcba9876543210"
	someHex64 = someHex32 + "00ff00ffa5a55a5a0123456789abcdef"
	someUUID  = "01234567-89ab-cdef-fedc-ba9876543210"
)

// endsWithID is the rule of the package, said in another way.
var endsWithID = regexp.MustCompile(`([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})\}?$`)

// pack returns nil for a key that is not packed, and checks that any other comes back.
func pack(t *testing.T, table *Table, key string) []byte {
	packed, ok := table.Pack(nil, []byte(key))
	if !ok {
		return nil
	}
	requireUnpacks(t, table, packed, key)
	return packed
}

func requireUnpacks(t *testing.T, table *Table, packed []byte, key string) {
	packedBytes, keyBytes := table.Lengths((*[2]byte)(packed))
	got := string(table.Unpack(new(Buffer), packed))
	if got != key || packedBytes != len(packed) || keyBytes != len(key) || packed[0] >= MaxPatterns || len(packed) > MaxPackedBytes {
		t.Fatalf("%q is packed as %x, and comes back as %q with lengths %d and %d", key, packed, got, packedBytes, keyBytes)
	}
}

func TestEveryByteInEveryPlace(t *testing.T) {
	t.Parallel()
	table := NewTable(2)
	for _, good := range []string{"k:" + someHex32, "{" + someHex64 + "}", "hapax:" + someUUID, "hapax:" + someUUID + "}"} {
		for at := range len(good) {
			for b := range 256 {
				key := good[:at] + string([]byte{byte(b)}) + good[at+1:]
				if packed := pack(t, &table, key) != nil; packed != endsWithID.MatchString(key) {
					t.Fatalf("%q: packed is %v", key, packed)
				}
			}
		}
	}
}

func TestLengthOfThePrefix(t *testing.T) {
	t.Parallel()
	table := NewTable(100)
	for n := range 300 {
		packed := pack(t, &table, strings.Repeat("x", n)+someHex64+"}")
		require.Equal(t, n <= maxPrefixBytes, packed != nil, n)
	}
	for n := range len(someHex32) {
		require.Nil(t, pack(t, &table, someHex32[:n]))
		require.Nil(t, pack(t, &table, someHex32[:n]+"}"))
	}
}

func TestRarePrefixesGetNoPlace(t *testing.T) {
	t.Parallel()
	table := NewTable(32)
	for i := range 100_000 {
		pack(t, &table, fmt.Sprintf("order-%d:%s", i/5, someUUID))
		pack(t, &table, fmt.Sprintf("shop-%d:{%s}", i%10_000, someHex64))
	}
	require.Len(t, table.patterns, len(firstPatterns))
	for range 200 {
		pack(t, &table, "idem:"+someHex32)
	}
	require.Len(t, pack(t, &table, "idem:"+someHex32), 1+16)
}

func TestAFullTableKeepsItsNumbers(t *testing.T) {
	t.Parallel()
	table, stored := NewTable(1), map[string][]byte{}
	for i := range 3 * MaxPatterns {
		key := fmt.Sprintf("shop-%03d:%s", i, someUUID)
		stored[key] = pack(t, &table, key)
	}
	for key, packed := range stored {
		requireUnpacks(t, &table, packed, key)
	}
	require.Len(t, stored["shop-000:"+someUUID], 1+16)
	require.Len(t, stored["shop-300:"+someUUID], 2+len("shop-300:")+16)
	require.Len(t, pack(t, &table, "httpidem:{"+someHex64+"}"), 1+32, "our clients' prefixes have a place from the start")
	require.Len(t, pack(t, &table, "hapax:"+someUUID), 1+16)
}
