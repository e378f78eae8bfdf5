package hapaxstore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/base/textfile"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

// These find a cause in the text of an error, because some errors are passed on as text only.
var (
	refusesLogin = regexp.MustCompile(`NOAUTH|WRONGPASS|NOPERM`)
	notNow       = regexp.MustCompile(`LOADING|CLUSTERDOWN|MASTERDOWN|TRYAGAIN|BUSY|max number of clients`)
)

// IsDown reports whether the server is unreachable, starting or stopping, so that err can pass by itself.
func IsDown(err error) bool {
	if store.IsTLSFailure(err) || refusesLogin.MatchString(err.Error()) {
		return false
	}
	return store.IsUnreachable(err) || errors.Is(err, errNoLeader) || notNow.MatchString(err.Error())
}

// CheckPing takes the error of the first Ping. It returns nil if that still shows that the login has worked.
func (t *Target) CheckPing(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") && t.kind != sentinel && t.kind != cluster {
		return nil
	}
	return t.SuggestTLS(err)
}

// SuggestTLS explains a closed connection. It is no part of Hint, because it would mislead after the URL has worked.
func (t *Target) SuggestTLS(err error) error {
	if t.tls == nil && t.kind != socket && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		return fmt.Errorf("%w\nIf this port speaks TLS, begin the URL with rediss", err)
	}
	return err
}

// Hint returns the next step after an error that comes from a wrong URL, and otherwise "".
func (t *Target) Hint(err error) string {
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	var authority x509.UnknownAuthorityError
	var notTLS tls.RecordHeaderError
	switch {
	case says("NOAUTH"):
		return "The server needs a password. Set " + store.PasswordVariable + "."
	case says("WRONGPASS"):
		return "Check the user in the URL, and the password in the URL or in " + store.PasswordVariable + "." + passwordHint(t.password)
	case says("NOPERM"):
		return "The user lacks a permission. docs/commands/acl.md says what the gateway, hapax inbox and hapax ops need."
	case errors.As(err, &authority):
		return "Name the CA's certificate in the URL: ?ca=FILE"
	case says("certificate required"), says("bad certificate"):
		return "The server needs a client certificate from its CA. Name it in the URL: cert=FILE&key=FILE"
	case errors.As(err, &x509.HostnameError{}):
		return "Each node's certificate must name the host in the URL, and in a cluster also the node's host in cluster-nodes."
	case errors.As(err, &notTLS):
		return "This port does not speak TLS. Use the server's tls-port, or redis://."
	case says("READONLY ") && t.kind != sentinel && t.kind != cluster:
		return "This node does not lead. Use its leader-port, give the user +info, or name all nodes with redis+sentinel://."
	case says("MOVED ") && t.kind != cluster && !says(leader.UseCluster):
		return "This node does not lead, or another group has the key. Name all nodes with redis+cluster://."
	case t.kind == socket && (errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)):
		return "No server or gateway listens on this socket. Start it, or check the path. " +
			"If it runs and its directory was removed, do not restart it: see docs/operating/rescue.md."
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
