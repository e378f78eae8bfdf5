// Package webhookdemo gives the console's demo a running inbox: a sender, a real gateway, and an unreliable service.
// All of them listen on loopback.
package webhookdemo

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/process"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

const (
	serviceUp, serviceDown = 25 * time.Second, 20 * time.Second
	webhookEvery           = 200 * time.Millisecond
	demoRetryFor           = 10 * time.Second
	bugLasts               = 2 * demoRetryFor // so that its event is a dead letter by then, and a retry succeeds
	buggyType              = "charge.dispute.created"
)

var usualTypes = []string{"payment_intent.succeeded", "invoice.paid", "customer.updated", "charge.refunded"}

// Run sends webhooks through the gateway until ctx ends.
// Their service goes down and comes back in turns. At first it also has a bug that refuses one event.
func Run(ctx context.Context, target *open.Target) error {
	service, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer service.Close()
	secret := "whsec_" + rand.Text()
	config, err := settings.Read(settings.Input{OwnStore: true, Getenv: func(string) string { return secret }, Flags: map[string][]string{
		"upstream": {"http://" + service.Addr().String()}, "path": {"/stripe"}, "webhook": {"stripe"}, "secret-env": {"SECRET"},
		"inbox": {"true"}, "retry-for": {demoRetryFor.String()}, "rate": {"15/1s"}, "retention": {"1h"},
	}})
	if err != nil {
		return err
	}
	client := target.Open()
	defer client.Close()
	g, err := process.New(config, client, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	var others sync.WaitGroup
	defer others.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others.Go(func() { serveInTurns(ctx, service, buggyService(time.Now())) })
	others.Go(func() { sendWebhooks(ctx, "http://"+port.Addr().String()+"/stripe", config.Routes[0].Webhook) })
	return g.ServeOn(ctx, port)
}

// serveInTurns closes the port in each outage. An answer such as 503 would count against the short retry-for.
func serveInTurns(ctx context.Context, port net.Listener, service http.Handler) {
	pause := func(d time.Duration) bool {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err() == nil
	}
	for address := port.Addr().String(); ; {
		server := &http.Server{Handler: service}
		if port != nil { // otherwise it was in use, and the outage lasts another turn
			go func(port net.Listener) { _ = server.Serve(port) }(port)
		}
		pause(serviceUp)
		_ = server.Close()
		if !pause(serviceDown) {
			return
		}
		port, _ = net.Listen("tcp", address)
	}
}

func buggyService(start time.Time) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the gateway tries again
		if time.Since(start) < bugLasts && strings.Contains(string(body), buggyType) {
			http.Error(w, "TypeError: Cannot read properties of undefined (reading 'evidence')", http.StatusInternalServerError)
		}
	}
}

func sendWebhooks(ctx context.Context, url string, sender *webhook.Verifier) {
	const buggyEvent = 3
	for n := 1; ctx.Err() == nil; n++ {
		kind := usualTypes[n%len(usualTypes)]
		if n == buggyEvent {
			kind = buggyType
		}
		body := fmt.Sprintf(`{"id":"evt_%d","object":"event","type":%q,"data":{"object":{"amount":4900,"currency":"eur","customer":"cus_%d"}}}`, 1000+n, kind, 15+n%40)
		if r, _, err := sender.NewRequest(ctx, url, webhook.Sample{Body: body}, time.Now()); err == nil {
			if res, err := http.DefaultClient.Do(r); err == nil {
				_ = res.Body.Close()
			}
		}
		time.Sleep(webhookEvery)
	}
}
