package gateway_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// BenchmarkRequests sends one request at a time. Its figures include the client, the store and the service, which run in
// the same process, so they only serve to compare two versions of the gateway.
func BenchmarkRequests(b *testing.B) {
	const request = "%s /pay HTTP/1.1\r\nHost: shop.example\r\nAuthorization: Bearer ann\r\nContent-Type: application/json\r\n" +
		"Idempotency-Key: 8e03978e-40d5-43e8-bc93-%012x\r\nContent-Length: 12\r\n\r\n" + `{"amount":1}`
	for _, c := range []struct {
		name, method string
		keyStep      int
	}{{"new", "POST", 1}, {"replayed", "POST", 0}, {"passing", "GET", 0}} {
		b.Run(c.name, func(b *testing.B) {
			conn := connectToGateway(b)
			responses, key := bufio.NewReader(conn), 0x6894a57f9324
			send := func() {
				key += c.keyStep
				fmt.Fprintf(conn, request, c.method, key)
				res, err := http.ReadResponse(responses, nil)
				if err != nil || res.StatusCode != http.StatusCreated {
					b.Fatal(res, err)
				}
				_, _ = io.Copy(io.Discard, res.Body)
			}
			send()
			b.ReportAllocs()
			for b.Loop() {
				send()
			}
		})
	}
}

// connectToGateway starts a gateway with the route of the README.
func connectToGateway(b *testing.B) net.Conn {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"paid":true}`)
	}))
	b.Cleanup(service.Close)
	config, err := settings.Read(settings.Input{Flags: map[string][]string{
		"upstream": {service.URL}, "scope": {"authorization"}, "service": {"shop"},
	}})
	require.NoError(b, err)
	rdb := redis.NewClient(&redis.Options{Addr: testserver.Start(b, "--appendfsync", "no").Addr, ContextTimeoutEnabled: true})
	b.Cleanup(func() { rdb.Close() })
	_, p, err := gateway.NewProcess(config, hapaxstore.New(hapax.New(rdb)), io.Discard)
	require.NoError(b, err)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- p.ServeOn(ctx, port) }()
	b.Cleanup(func() {
		stop()
		require.NoError(b, <-ended)
	})
	conn, err := net.Dial("tcp", port.Addr().String())
	require.NoError(b, err)
	b.Cleanup(func() { conn.Close() })
	return conn
}
