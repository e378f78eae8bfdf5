package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

// healthTimeout limits one health check. The container runtime repeats the check.
const healthTimeout = 3 * time.Second

// checkGatewayHealth asks the gateway that runs on this machine with these settings. An outage of the store does not
// count, because a restart of the gateway would not help.
func checkGatewayHealth(ctx context.Context, config *settings.Gateway, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	request := healthRequest(config).WithContext(ctx)
	// The certificate is for the gateway's public name, and the request has no secret.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("gateway at %s: %w", request.URL.Host, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10)) // the status says enough without it
		return fmt.Errorf("gateway at %s: %s: %s", request.URL.Host, response.Status, strings.TrimSpace(string(reason)))
	}
	_, err = fmt.Fprintf(out, "gateway at %s: OK\n", request.URL.Host)
	return err
}

// healthRequest uses the admin port if there is one. On the port for clients each path may belong to the service,
// so there it sends OPTIONS *, which net/http answers without calling a handler.
func healthRequest(config *settings.Gateway) *http.Request {
	method, target := http.MethodOptions, url.URL{Scheme: "http", Host: config.Listen, Path: "*"}
	if config.Admin != "" {
		method, target = http.MethodGet, url.URL{Scheme: "http", Host: config.Admin, Path: "/readyz", RawQuery: "exclude=store"}
	} else if config.TLS != nil {
		target.Scheme = "https"
	}
	if target.Hostname() == "" {
		target.Host = "127.0.0.1" + target.Host
	}
	return &http.Request{Method: method, URL: &target, Header: http.Header{}}
}
