package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/base/textfile"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

const (
	// URLVariable and PasswordVariable are environment variables. Unlike flags, ps does not show them.
	URLVariable      = "HAPAX_STORE"
	PasswordVariable = "HAPAX_STORE_PASSWORD"
	// These are the same for the old store of a move.
	OldURLVariable      = "HAPAX_OLD_STORE"
	OldPasswordVariable = "HAPAX_OLD_STORE_PASSWORD"

	// DefaultDir and SocketName say where the gateway's own store listens.
	DefaultDir = "./data"
	SocketName = "hapax.sock"

	connectTimeout = 10 * time.Second
)

// Target says where a store is, and how to log in.
type Target struct {
	Connections int // at most, for each node; 0 for the default of go-redis
	// ForTool is set by a program that works on the records of gateways. It then creates no tables.
	ForTool bool
	// ID is the setting store-id. If it is set, no connection to a store with another id is used.
	ID string

	scheme         string
	kind           kind
	addrs          []string
	db             int
	master         string
	user, password string
	tls            *tls.Config
	postgres       *database
	old            *Target // see MoveFrom
}

// InDir returns the store that a gateway runs in dir.
func InDir(dir, password string) *Target {
	return &Target{scheme: "unix", kind: socket, addrs: []string{filepath.Join(dir, SocketName)}, password: password}
}

// Default returns the store in DefaultDir if its socket exists, otherwise the server's default address.
func Default(password string) *Target {
	t := InDir(DefaultDir, password)
	if _, err := os.Stat(t.addrs[0]); err == nil {
		return t
	}
	return &Target{scheme: "redis", addrs: []string{"127.0.0.1:6379"}, password: password}
}

// String returns the address and the database, without user and password.
func (t *Target) String() string {
	if t.old != nil {
		return t.address() + ", moving from " + t.old.address()
	}
	return t.address()
}

func (t *Target) address() string {
	text := t.scheme + "://" + strings.Join(t.addrs, ",")
	switch {
	case t.kind == postgresql:
		text = "postgres://" + strings.Join(t.addrs, ",") + "/" + t.postgres.config.Database
		if t.postgres.table != DefaultTable {
			text += "?table=" + t.postgres.table
		}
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
func (t *Target) Client() *hapax.Client {
	o := &redis.UniversalOptions{
		Addrs: t.addrs, DB: t.db, MasterName: t.master, TLSConfig: t.tls,
		Username: t.user, Password: t.password, SentinelUsername: t.user, SentinelPassword: t.password,
		ContextTimeoutEnabled: true, PoolSize: t.Connections,
	}
	if t.kind != socket { // the batches on a socket need larger buffers, and few connections
		const bufferBytes = 8 << 10 // with the 32 KB of go-redis, the 256 connections of a gateway take 16 MB
		o.ReadBufferSize, o.WriteBufferSize = bufferBytes, bufferBytes
	}
	if t.ID != "" {
		o.OnConnect = (&idCheck{Target: t}).checkConnection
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
func (t *Target) Open() (s Store) {
	if t.kind == postgresql {
		p := t.openPostgres(t.postgres, asStore)
		s, p.id, p.pool.afterConnect = p, t.ID, p.checkConnection(t.ID)
	} else {
		s = OnServer(t.Client())
	}
	if t.old != nil {
		return newMoving(t.openPostgres(t.old.postgres, asOldStore), s)
	}
	return s
}

func (t *Target) openPostgres(d *database, as use) *postgres {
	p := d.open()
	if p.use = as; t.ForTool {
		p.use = asTool
	}
	return p
}

// Connect returns the store after it has answered.
func (t *Target) Connect(ctx context.Context) (Store, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c := t.Open()
	err := c.Ping(ctx)
	if err == nil || redis.HasErrorPrefix(err, "NOPERM") && t.kind != sentinel && t.kind != cluster { // logged in, but may not PING
		return c, nil
	}
	_ = c.Close()
	if _, ofPostgres := postgresHint(err); !ofPostgres && t.tls == nil && t.kind != socket && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		err = fmt.Errorf("%w\nIf this port speaks TLS, begin the URL with rediss", err)
	}
	return nil, fmt.Errorf("cannot connect to the store at %s: %w", t, t.Explain(err))
}

// Explain adds the next step to an error that comes from a wrong URL. Other errors stay as they are.
func (t *Target) Explain(err error) error {
	if err == nil {
		return nil
	}
	if hint := t.hint(err); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

func (t *Target) hint(err error) string {
	if hint, ours := postgresHint(err); ours {
		return hint
	}
	// The Sentinel client of go-redis passes some errors on as text only.
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	var authority x509.UnknownAuthorityError
	var notTLS tls.RecordHeaderError
	switch {
	case says("NOAUTH"):
		return "The server needs a password. Set " + PasswordVariable + "."
	case says("WRONGPASS"):
		return "Check the user in the URL, and the password in the URL or in " + PasswordVariable + "." + passwordHint(t.password)
	case says("NOPERM"):
		return "The user lacks a permission. docs/commands/acl.md says what the gateway, hapax inbox and hapax ops need."
	case errors.As(err, &authority):
		return "Name the CA's certificate in the URL: ?ca=FILE"
	case says("certificate required"), says("bad certificate"):
		return "The server needs a client certificate from its CA. Name it in the URL: cert=FILE&key=FILE"
	case errors.As(err, &notTLS):
		return "This port does not speak TLS. Use the server's tls-port, or redis://."
	case says("READONLY ") && t.kind != sentinel && t.kind != cluster:
		return "This node does not lead. Use its leader-port, or name all nodes with redis+sentinel://."
	case says("MOVED ") && t.kind != cluster && !says(leader.UseCluster):
		return "This node does not lead, or another group has the key. Name all nodes with redis+cluster://."
	case t.kind == socket && (errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)):
		return "No server or gateway listens on this socket. Start it, or check the path."
	}
	return ""
}

// passwordHint names what a file of variables may have added to a password that the server has refused.
func passwordHint(password string) string {
	if odd := textfile.Oddity(password); odd != "" {
		return " The password has " + odd + "."
	}
	if password != strings.Trim(password, "\"' \t\n") {
		return " The password begins or ends with a quote or a space."
	}
	return ""
}
