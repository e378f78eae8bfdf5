package program

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/memlimit"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/node"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/server/tlsfiles"
	"github.com/hapaxkv/hapax/internal/session"
)

// configStore answers CONFIG GET, SET and REWRITE. It keeps the configuration and the
// running server in agreement.
type configStore struct {
	mu  sync.Mutex
	cfg *config.Config

	log        *logger
	tls        *tlsfiles.Source
	users      *userSource
	retune     func(t session.Tunables) // nil until the server exists
	followWall func()

	memoryLimit memlimit.Limit // see memory.go
	embedded    bool

	// In a cluster, see shared.go.
	others        []map[string]string
	borrowed      string       // the values of others that are in use
	usedDatabases func() int64 // set with retune
	tellOthers    func()       // likewise
}

// config returns the current configuration. A Config never changes; Set replaces it.
func (s *configStore) config() *config.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg
}

// Get answers CONFIG GET.
func (s *configStore) Get(patterns []string) [][2]string {
	return s.config().Get(patterns, func(pattern, name string) bool {
		return glob.MatchFold([]byte(pattern), []byte(name))
	})
}

// Set answers CONFIG SET: all or none.
//
//  1. the values are checked and put into a copy;
//  2. what may still fail is tried: more clients may need more open files, and the files for
//     TLS must fit together;
//  3. the copy becomes the configuration, and the server is told. What a start would warn
//     of is logged.
func (s *configStore) Set(pairs [][2]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := s.cfg.Set(pairs)
	if err != nil {
		return err
	}
	if len(next.ClusterNodes()) > 0 && next.Text("appendfsync") != "always" {
		return config.Failed("appendfsync", "a node of a cluster needs appendfsync always")
	}
	if wanted := next.Int("maxclients"); wanted > s.cfg.Int("maxclients") {
		if granted, _, _ := grantClients(next); granted < wanted {
			return config.Failed("maxclients", fmt.Sprintf("The operating system is not able to handle the specified number of clients, try with %d", granted))
		}
	}
	if name := firstTLS(pairs); name != "" {
		if err := s.tls.Use(next); err != nil {
			s.log.warning("CONFIG SET cannot change the TLS settings: %v", err)
			return config.Failed(name, "Unable to update TLS configuration. Check server logs.")
		}
	}
	if next.Bool("clock-follow-wall") {
		s.followWall()
		next = next.With("clock-follow-wall", "no")
	}
	next = next.With("hz", strconv.Itoa(clampHz(next.Int("hz"))))
	known := append(advice(s.cfg), s.memoryAdvice(s.cfg)...)
	s.cfg = next
	for _, w := range append(advice(next), s.memoryAdvice(next)...) {
		if !slices.Contains(known, w) {
			s.log.warn(w)
		}
	}
	s.log.setLevel(levels[next.Text("loglevel")])
	s.users.tune(next)
	s.tuneServer(true)
	if s.tellOthers != nil {
		s.tellOthers()
	}
	return nil
}

// connect makes later changes reach the server, and the other nodes if node is not nil.
func (s *configStore) connect(srv *server.Server, eng *engine.Engine, node *node.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retune, s.usedDatabases = srv.Retune, func() int64 { return usedDatabases(eng) }
	if node != nil {
		s.tellOthers = node.SettingsChanged
	}
	s.tuneServer(false)
}

// firstTLS returns the first name in pairs that is a directive about TLS.
func firstTLS(pairs [][2]string) string {
	for _, p := range pairs {
		if name := strings.ToLower(p[0]); strings.HasPrefix(name, "tls-") {
			return name
		}
	}
	return ""
}

// Rewrite answers CONFIG REWRITE.
func (s *configStore) Rewrite() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.File == "" {
		return config.SetError("ERR The server is running without a config file")
	}
	if err := rewriteFile(s.cfg.File, s.rewritten); err != nil {
		s.log.printf(loglevel.Warning, "CONFIG REWRITE failed: %v", err)
		return config.SetError("ERR Rewriting config file: " + err.Error())
	}
	s.log.printf(loglevel.Notice, "CONFIG REWRITE executed with success.")
	return nil
}

// rewritten returns the new content of the configuration file, after it has read it as a start would. s.mu is held.
func (s *configStore) rewritten(old []byte) ([]byte, error) {
	statements, want, err := s.users.statements(s.cfg)
	if err != nil {
		return nil, err
	}
	content := s.cfg.Rewrite(old, statements)
	users, err := s.cfg.ReadBack(content)
	if err != nil {
		return nil, err
	}
	return content, s.users.compare(users, want)
}
