// Package profiling serves Go's profiles and execution traces on a loopback port of their own. It assumes that every
// user of the machine may read them. It never serves the command line, which can hold a password.
//
// Only our binaries may import it: net/http/pprof adds its pages to http.DefaultServeMux, which none of our ports
// serves, but which an application may.
package profiling

import (
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/base/connlimit"
)

const (
	root           = "/debug/pprof/"
	maxConnections = 8
	// clientTimeout ends the request of a stalled client. Package pprof adds the duration of the profile to it.
	clientTimeout = time.Minute
)

// Serve serves the profiles until stop is called, and logs their address. With port 0 it does nothing.
// The function stop cuts off running profiles, and may be called more than once.
func Serve(port int, log func(message string)) (stop func(), err error) {
	if port == 0 {
		return func() {}, nil
	}
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return nil, fmt.Errorf("profile-port: %w. Choose another port, or remove the setting", err)
	}
	web := &http.Server{
		Handler: refuseWebsites(pages()), ConnState: connlimit.AtMost(maxConnections),
		ReadTimeout: clientTimeout, WriteTimeout: clientTimeout,
	}
	go func() { _ = web.Serve(l) }() // it retries after a temporary error, so only stop ends it
	log("Profiles on http://" + l.Addr().String() + root)
	return func() {
		_ = web.Close()
		_ = l.Close() // the server does not know the listener until its goroutine has run
	}, nil
}

func pages() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+root, pprof.Index) // also serves the named profiles, such as heap
	mux.HandleFunc("GET "+root+"profile", pprof.Profile)
	mux.HandleFunc("GET "+root+"trace", pprof.Trace)
	mux.HandleFunc("POST "+root+"symbol", pprof.Symbol)
	return mux
}

// refuseWebsites keeps a website in a local browser from reading a profile by DNS rebinding, and from starting one.
// It accepts any port in Host, because a tunnel may have another one.
func refuseWebsites(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, site := (&url.URL{Host: r.Host}).Hostname(), r.Header.Get("Sec-Fetch-Site")
		local := strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
		if !local || site == "cross-site" || site == "same-site" {
			http.Error(w, "Profiles are not served to other hosts or websites. Request 127.0.0.1 or localhost directly", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
