package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/termtext"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

const sendHelp = `Sign a test event as its sender would, and send it to URL: a gateway, or the service itself.

Name the sender with --webhook and its secret, as for hapax gateway. Or give the gateway's --config:
the route of URL then says how to sign, also for a custom sender. The first secret signs, or is the token.

For a sender with a public key, make a key pair of your own. List its public half in public-key-file
of a test route, and give the other half to --private-key. JWTs cannot be imitated: let the sender
send its own test notification.

The service cannot tell a test event from a real one. Send the same --id twice to test a duplicate.`

// sendFlags are the flags of hapax inbox send.
type sendFlags struct {
	settings settings.Input
	sample   webhook.Sample
	headers  []string
	bodyFile string
	keyFile  string
	wait     time.Duration
}

func inboxSend() *cobra.Command {
	cmd := &cobra.Command{
		Use: "send URL", Short: "Sign a test event as its sender would, and send it", Long: sendHelp, Args: cobra.ExactArgs(1),
		Example: "  hapax inbox send http://127.0.0.1:8080/stripe --webhook stripe --secret-env STRIPE_SECRET --type invoice.paid\n" +
			"  hapax inbox send http://127.0.0.1:8080/paddle --config gateway.yaml --body-file event.json",

		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f, flags := &sendFlags{settings: settings.Input{Flags: map[string][]string{}, Getenv: os.Getenv, NoStore: true}}, cmd.Flags()
	for _, s := range settings.Flags() {
		if slices.Contains([]string{"webhook", "secret-env", "secret-file", "public-key-file", "audience"}, s.Name) {
			flags.Var(settingFlag{s, f.settings.Flags, map[string]bool{}}, s.Name, s.Help)
		}
	}
	flags.StringVar(&f.settings.File, "config", "", "the gateway's YAML `FILE`")
	flags.StringVar(&f.keyFile, "private-key", "", "the `FILE` with a private key in PEM, which signs in place of a secret")
	flags.StringVar(&f.sample.ID, "id", "", "the sender's `ID` of the event (default: that in the body, or a random one)")
	flags.StringVar(&f.sample.Type, "type", "", "the `TYPE` of the event, such as invoice.paid")
	flags.StringVar(&f.sample.Body, "body", "", "the body (default: a small example)")
	flags.StringVar(&f.bodyFile, "body-file", "", "the `FILE` with the body, or - for standard input")
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "one more header, as 'Name: value'; may be repeated")
	spanFlag(cmd, &f.wait, "wait", 0, "how long to wait until URL accepts connections, such as 30s")
	cmd.MarkFlagsMutuallyExclusive("body", "body-file")
	cmd.MarkFlagsOneRequired("webhook", "config")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, event, err := f.request(cmd, args[0])
		if err != nil {
			return exitError{exitUsage, err}
		}
		return sendEvent(cmd.OutOrStdout(), r, event, f.wait)
	}
	return cmd
}

func (f *sendFlags) request(cmd *cobra.Command, target string) (r *http.Request, event webhook.Event, err error) {
	if !strings.Contains(target, "://") {
		target = "http://" + target
	}
	u, err := url.Parse(target)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, event, errors.New("the URL must be such as http://127.0.0.1:8080/stripe")
	}
	u.Path = cmp.Or(u.Path, "/")
	if err := f.readSample(cmd); err != nil {
		return nil, event, err
	}
	route, err := f.routeOf(u)
	if err != nil {
		return nil, event, err
	}
	now, sender := time.Now(), *route.Webhook
	if key := f.sample.PrivateKey; key != nil { // the check below must neither fetch a certificate, nor need the gateway's key
		sender.Keys = []webhook.PublicKey{{Key: key.Public()}}
	}
	r, body, err := sender.NewRequest(cmd.Context(), u.String(), f.sample, now)
	switch {
	case errors.Is(err, webhook.ErrNoPrivateKey):
		return nil, event, fmt.Errorf("%w. Give --private-key a key of your own, and list its public half in public-key-file of a test route", err)
	case errors.Is(err, webhook.ErrHasNoKey):
		return nil, event, fmt.Errorf("%w. Remove --private-key", err)
	case errors.Is(err, webhook.ErrNoTestJWT):
		return nil, event, err
	case err == nil:
		event, err = sender.Verify(r, body, now)
	}
	if err != nil {
		err = fmt.Errorf("this is no valid event of the sender: %w", err)
	}
	return r, event, err
}

func (f *sendFlags) readSample(cmd *cobra.Command) error {
	f.sample.Header = http.Header{}
	for _, line := range f.headers {
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			return fmt.Errorf("the header %q must have the form 'Name: value'", line)
		}
		f.sample.Header.Add(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	if f.keyFile != "" {
		content, err := os.ReadFile(f.keyFile)
		if err != nil {
			return err
		}
		f.sample.PrivateKey, err = webhook.ParsePrivateKey(content)
		if err != nil {
			return fmt.Errorf("%s %w", f.keyFile, err)
		}
	}
	if !cmd.Flags().Changed("body-file") {
		return nil
	}
	const maxBodyBytes = 1 << 30 // the largest max-body
	body, err := readFile(cmd, "body-file", f.bodyFile, maxBodyBytes)
	f.sample.Body = string(body)
	return err
}

func (f *sendFlags) routeOf(u *url.URL) (*settings.Route, error) {
	if f.settings.File == "" {
		if f.settings.Flags["webhook"][0] == "custom" {
			return nil, errors.New("a custom sender needs the gateway's --config")
		}
		f.settings.Flags["upstream"] = []string{"http://" + u.Host} // a route must have one
	}
	config, err := settings.Read(f.settings)
	if err != nil {
		return nil, err
	}
	host := (&url.URL{Host: cmp.Or(f.sample.Header.Get("Host"), u.Host)}).Hostname()
	route, err := config.Find(strings.ToLower(host), u.EscapedPath(), http.MethodPost)
	if err != nil || route.Webhook == nil {
		return nil, fmt.Errorf("%s has no webhook route for %s%s. For a route with a host, add -H 'Host: NAME'", f.settings.File, host, u.EscapedPath())
	}
	return route, nil
}

// sendEvent sends the event and prints the answer. Like real senders, it follows no redirect.
func sendEvent(out io.Writer, r *http.Request, event webhook.Event, wait time.Duration) error {
	const shownBytes, patience = 4 << 10, time.Minute
	client := http.Client{
		Transport: waitingTransport(wait), Timeout: max(wait, 0) + patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	res, err := client.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok { // the query can have a token
		failed.URL, _, _ = strings.Cut(failed.URL, "?")
	}
	if err != nil {
		return err
	}
	defer res.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(res.Body, shownBytes)) // the status decides
	fmt.Fprintf(out, "Sent %s (%s): %d %s\n%s", cell(event.ID), cell(event.Type), res.StatusCode, http.StatusText(res.StatusCode), indented(termtext.Lines(string(answer))))
	if res.StatusCode/100 != 2 {
		return errors.New("the event was not accepted. If a gateway has refused it, its log says why")
	}
	return nil
}

// waitingTransport returns a transport that waits for the gateway to listen. It retries only a refused connection, so
// it never sends an event twice.
func waitingTransport(wait time.Duration) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	dial, deadline := transport.DialContext, time.Now().Add(wait)
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		for ; ; time.Sleep(100 * time.Millisecond) {
			c, err := dial(ctx, network, address)
			if !errors.Is(err, syscall.ECONNREFUSED) || !time.Now().Before(deadline) {
				return c, err
			}
		}
	}
	return transport
}
