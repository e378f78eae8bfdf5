package hapaxstore

import (
	"cmp"
	"crypto/tls"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// Target says where a store is, and how to log in.
type Target struct {
	scheme         string
	kind           kind
	addrs          []string
	db             int
	master         string
	user, password string
	tls            *tls.Config
}

// AtSocket returns the server that listens on a Unix socket.
func AtSocket(path, password string) *Target {
	return &Target{scheme: "unix", kind: socket, addrs: []string{path}, password: password}
}

// String returns the address and the database, without user and password.
func (t *Target) String() string {
	text := t.scheme + "://" + strings.Join(t.addrs, ",")
	switch {
	case t.kind == socket && t.db == 0:
		return t.addrs[0]
	case t.kind == socket:
		return t.addrs[0] + ", database " + strconv.Itoa(t.db)
	case t.db != 0:
		return text + "/" + strconv.Itoa(t.db)
	}
	return text
}

// User returns the name under which the server knows this client, also in its audit file.
func (t *Target) User() string { return cmp.Or(t.user, "default") }

// Client returns a client of a Hapax server, which connects when it is first used. The caller must close its Redis().
func (t *Target) Client(use store.Options) *hapax.Client {
	o := &redis.UniversalOptions{
		Addrs: t.addrs, DB: t.db, MasterName: t.master, TLSConfig: t.tls,
		Username: t.user, Password: t.password, SentinelUsername: t.user, SentinelPassword: t.password,
		ContextTimeoutEnabled: true, PoolSize: use.Connections,
	}
	if t.kind != socket { // the batches on a socket need larger buffers, and few connections
		const bufferBytes = 8 << 10 // with the 32 KB of go-redis, the 256 connections of a gateway take 16 MB
		o.ReadBufferSize, o.WriteBufferSize = bufferBytes, bufferBytes
	}
	if use.ID != "" {
		o.OnConnect = (&idCheck{Target: t, required: use.ID}).checkConnection
	}
	if t.kind == cluster {
		// Otherwise each command sends COMMAND to any nodes until that has once succeeded, which it never does for a user
		// without the permission. A group that is down would then delay the requests of all others (E6).
		options := o.Cluster()
		options.DisableRoutingPolicies = true
		return hapax.New(redis.NewClusterClient(options))
	}
	if t.kind != socket {
		return hapax.New(redis.NewUniversalClient(o))
	}
	simple := o.Simple()
	simple.Network = "unix"
	rdb := redis.NewClient(simple)
	rdb.AddHook(&batcher{rdb: rdb})
	return hapax.New(rdb)
}

// Open returns the store without using the network. The caller must close it.
func (t *Target) Open(use store.Options) *Store { return New(t.Client(use)) }

// Location describes the store for traces.
func (t *Target) Location() store.Location {
	l := store.Location{System: store.HapaxServer, Database: strconv.Itoa(t.db)}
	if t.kind == socket {
		l.Host = t.addrs[0]
		return l
	}
	return l.At(t.addrs)
}
