// Package open leads from a URL to a store.Store. It is the only package that knows all backends.
package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/store"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/app/store/migrate"
	"github.com/hapaxkv/hapax/internal/app/store/postgres"
)

// Forms describes the URLs that Parse accepts, for help texts.
const Forms = `  redis://[USER:PASSWORD@]HOST[:PORT][/DB]    one server, or a leader-port
  redis+sentinel://HOST,HOST,HOST[/DB]        a cluster; ?master=NAME, default mymaster
  redis+cluster://HOST,HOST,HOST              a cluster with cluster-enabled yes
  rediss://HOST?ca=FILE&cert=FILE&key=FILE    TLS; also rediss+sentinel, rediss+cluster
  unix://[USER:PASSWORD@]/PATH[?db=DB]        a Unix socket
  postgres://[USER:PASSWORD@]HOST/DATABASE    PostgreSQL, with the parameters of libpq`

const connectTimeout = 10 * time.Second

// Target says where a store is, and how to log in.
type Target struct {
	store.Options

	// One of these two is set.
	server   *hapaxstore.Target
	database *postgres.Target

	old *postgres.Target // the old store of a migration, or nil
}

// described is what the targets of all backends can say about themselves.
type described interface {
	String() string
	User() string
	Location() store.Location
}

// Addresses returns the nodes that the URL of a Hapax server names, and nil for a database.
func (t *Target) Addresses() []string {
	if t.server == nil {
		return nil
	}
	return t.server.Addresses()
}

func (t *Target) backend() described {
	if t.database != nil {
		return t.database
	}
	return t.server
}

// Parse reads a URL of one of the Forms. HOST:PORT alone means redis://HOST:PORT. password is used if the URL has none.
//
// Its errors quote no part of a URL that it has not understood, because that part may be the password. The parsers of
// net/url and go-redis quote it.
func Parse(text, password string) (t *Target, err error) {
	scheme, rest, found := strings.Cut(strings.TrimSpace(text), "://")
	if !found {
		scheme, rest = "redis", scheme
	}
	t = &Target{}
	switch {
	case scheme == "postgres", scheme == "postgresql":
		t.database, err = postgres.Parse(rest, password)
	case hapaxstore.HasScheme(scheme):
		t.server, err = hapaxstore.Parse(scheme, rest, password)
	default:
		return nil, errors.New("the store's URL must begin with redis://, redis+sentinel://, redis+cluster://, the same with rediss for TLS, unix:// or postgres://")
	}
	if err != nil {
		return nil, fmt.Errorf("the store's URL: %w", err)
	}
	return t, nil
}

// InDir returns the embedded store of a gateway in dir.
func InDir(dir, password string) *Target {
	return &Target{server: hapaxstore.AtSocket(filepath.Join(dir, store.SocketName), password)}
}

// Default returns the store in store.DefaultDir if its socket exists, otherwise the server's default address.
func Default(password string) *Target {
	if _, err := os.Stat(filepath.Join(store.DefaultDir, store.SocketName)); err == nil {
		return InDir(store.DefaultDir, password)
	}
	t, _ := Parse("127.0.0.1:6379", password) // this address is valid
	return t
}

// MoveFrom makes t the new store of a migration, and old the store that gateways have used until now.
func (t *Target) MoveFrom(old *Target) error {
	switch {
	case old.database == nil:
		return errors.New("the old store must be PostgreSQL")
	case old.String() == t.String():
		return errors.New("the old store and the new store are the same")
	}
	t.old = old.database
	return nil
}

// String returns the address and the database, without user and password.
func (t *Target) String() string {
	if t.old != nil {
		return t.backend().String() + ", moving from " + t.old.String()
	}
	return t.backend().String()
}

// User returns the name under which the store knows this client.
func (t *Target) User() string { return t.backend().User() }

// Location describes the store for traces. During a migration, it describes the new one.
func (t *Target) Location() store.Location { return t.backend().Location() }

// Client returns a client for a target that is known to be a Hapax server. The caller must close its Redis().
func (t *Target) Client() *hapax.Client { return t.server.Client(t.Options) }

// Open returns the store without using the network. The caller must close it.
func (t *Target) Open() (s store.Store) {
	if t.database != nil {
		s = t.database.Open(t.Options)
	} else {
		s = t.server.Open(t.Options)
	}
	if t.old != nil {
		return migrate.New(t.old.OpenOld(t.Options, s), s)
	}
	return s
}

// Connect returns the store after it has answered.
func (t *Target) Connect(ctx context.Context) (store.Store, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	s := t.Open()
	err := s.Ping(ctx)
	if t.isOfServer(err) {
		err = t.server.CheckPing(err)
	}
	if err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("cannot connect to the store at %s: %w", t, t.Explain(err))
	}
	return s, nil
}

// isOfServer tells the errors of a Hapax server from those of PostgreSQL. A migration has both.
func (t *Target) isOfServer(err error) bool {
	return err != nil && t.server != nil && !postgres.Caused(err)
}

// Explain adds the next step to an error that comes from a wrong URL. Other errors stay as they are.
func (t *Target) Explain(err error) error {
	hint := postgres.Hint(err)
	if t.isOfServer(err) {
		hint = t.server.Hint(err)
	}
	if hint == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, hint)
}

// SuggestTLS adds the hint that Connect gives for a closed connection. It is for a tool that does not use Connect.
func (t *Target) SuggestTLS(err error) error {
	if !t.isOfServer(err) {
		return err
	}
	return t.server.SuggestTLS(err)
}

// IsDown reports whether an error of Connect can pass by itself: the store is unreachable, or is starting or stopping.
// It is false if the store has answered and refused, as it does with a wrong password, certificate or database.
func IsDown(err error) bool {
	if postgres.Caused(err) {
		return postgres.IsDown(err)
	}
	return err != nil && hapaxstore.IsDown(err)
}
