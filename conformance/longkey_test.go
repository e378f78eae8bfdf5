package conformance

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/dedup"
)

// noise returns text that compression does not make shorter.
func noise(sizeBytes int) string {
	b := make([]byte, sizeBytes/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return hex.EncodeToString(b)
}

// Every key has a row of its own, also if it is too long for an index of PostgreSQL.
func TestLongKeys(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, d database) {
		b := newBench(t, d, time.Hour)
		long := noise(4000)
		keys := []string{
			noise(2000), noise(2690), noise(2700), long, long + "a", noise(100_000), strings.Repeat("a", 4000),
			fmt.Sprintf("\x1fhapax-long-key:%x", sha256.Sum256([]byte(long))), // the name of the row of long
		}
		for _, key := range keys {
			must(t, b.Abandon(t.Context(), key, b.claim(key).Token))
			c := b.claim(key)
			b.claimIs(key, dedup.InFlight)
			must(t, b.Renew(t.Context(), key, c.Token))
			tx := b.begin(nil)
			must(t, b.AcceptTx(t.Context(), tx, key, c.Token))
			must(t, tx.Commit())
			if err := b.Accept(t.Context(), key, c.Token); !errors.Is(err, dedup.ErrSettled) {
				t.Errorf("second accept of a key of %d bytes: %v", len(key), err)
			}
			b.claimIs(key, dedup.Duplicate)
		}
	})
}

// A long key that fits has its own name in the table, where earlier releases write and read it.
func TestLongKeyThatFitsKeepsItsRow(t *testing.T) {
	t.Parallel()
	b := newBench(t, sharedPostgres(t).database(), time.Hour)
	theirs, ours := strings.Repeat("a", 9000), strings.Repeat("b", 9000)
	run(t, b.db, `INSERT INTO `+b.at.table+` VALUES ('`+theirs+`', 'accepted', 't', 1, 0, 9e15, '')`)
	b.claimIs(theirs, dedup.Duplicate)
	c := b.claim(ours)
	var token string
	must(t, b.db.QueryRow(`SELECT token FROM `+b.at.table+` WHERE key = $1`, ours).Scan(&token))
	if token != c.Token {
		t.Errorf("the row has the token %q, want %q", token, c.Token)
	}
}
