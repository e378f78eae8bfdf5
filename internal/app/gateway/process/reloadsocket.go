package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// The reload socket lets a command request a reload and learn its outcome. A signal cannot do that, because it has no
// reply. And systemctl reload reports a failure only if a command exits with an error, even with Type=notify-reload.

// reloadWait limits the wait for the outcome. A reload waits for the store for registryTimeout at most.
const reloadWait = time.Minute

// ListenForReloads opens the reload socket. It replaces one that an earlier gateway has left, but not one that is in use.
func ListenForReloads(path string) (net.Listener, error) {
	if other, err := net.Dial("unix", path); err == nil {
		return nil, errors.Join(fmt.Errorf("another gateway listens on %s", path), other.Close())
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // Listen reports the error
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the name may belong to the next gateway by then
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// serveReloads forwards each reload request that arrives at l to requests, as a channel that receives the outcome.
func serveReloads(l net.Listener, requests chan<- chan<- error) (stop func()) {
	pages := http.NewServeMux()
	pages.HandleFunc("POST /reload", func(w http.ResponseWriter, r *http.Request) {
		outcome := make(chan error, 1)
		select {
		case requests <- outcome:
		case <-r.Context().Done():
			return
		}
		if err := <-outcome; err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	})
	srv := &http.Server{Handler: pages, ReadHeaderTimeout: reloadWait}
	go func() { _ = srv.Serve(l) }()
	return func() { _, _ = srv.Close(), l.Close() } // Serve may not have begun
}

// AskToReload makes the gateway behind a reload socket reload. It returns nil if the new settings are in use.
func AskToReload(ctx context.Context, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, reloadWait)
	defer cancel()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://gateway/reload", nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("the gateway does not answer on %s: %w. Check that it runs, and read its log", socket, err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(response.Body) // a part of the reason is better than none
	return errors.New(refusalText(strings.TrimSpace(string(reason))))
}
