package server

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// startWithFileLimit starts a server with this ulimit -n.
func startWithFileLimit(t *testing.T, limit int, args ...string) *harness.Server {
	t.Helper()
	needDescriptors(t, uint64(2*limit))
	dir, port := t.TempDir(), testserver.FreePort(t)
	limited := []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh"}
	s := harness.LaunchAt(t, port, dir, nil, limited, append([]string{"--port", port, "--dir", dir, "--wal-segment-size", "1mb"}, args...))
	s.Ready()
	return s
}

// wantNewSegments writes so much that the log must open more files.
func wantNewSegments(s *harness.Server, c *harness.Wire) {
	c.T.Helper()
	for range 8 {
		if reply := c.Do("SET", "k", strings.Repeat("v", 500_000)); reply != "+OK" {
			c.T.Fatal(reply)
		}
	}
	if strings.Contains(s.Log.String(), "too many open files") {
		c.T.Fatal("the server has run out of descriptors")
	}
}

func TestClientsLeaveDescriptorsForManyLoops(t *testing.T) {
	t.Parallel()
	metrics := testserver.FreePort(t)
	s := startWithFileLimit(t, testsize.Of(256, 1024), "--io-loops", testsize.Of("16", "64"), "--metrics-port", metrics)
	c := harness.Dial(t, s)
	for range c.InfoInt("maxclients") - c.InfoInt("connected_clients") {
		harness.Dial(t, s).Do("PING")
	}
	wantNewSegments(s, c)
	harness.WaitForPage(t, "http://127.0.0.1:"+metrics+"/healthz", "")
}

// rsaSettings returns the settings for a new certificate whose key has so many bits.
func rsaSettings(t *testing.T, bits int) []string {
	key, err := rsa.GenerateKey(rand.Reader, bits)
	harness.WantEqual(t, nil, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(1, 0, 0)}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	harness.WantEqual(t, nil, err)
	file := filepath.Join(t.TempDir(), "server.pem")
	harness.WantEqual(t, nil, os.WriteFile(file, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...), 0o600))
	return []string{"--tls-cert-file", file, "--tls-key-file", file, "--tls-auth-clients", "no"}
}

// clientHello returns the first record of a TLS client.
func clientHello(t *testing.T) []byte {
	server, client := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	hello := make([]byte, 16<<10)
	n, err := server.Read(hello)
	harness.WantEqual(t, nil, err)
	return hello[:n]
}

// There are more clients than descriptors. Each sends a hello, stays until the server closes the connection, and returns.
// At the full size, that lasts until the server has twice taken back all connections at their deadlines.
func TestAnOverloadOfHandshakesLeavesDescriptorsForTheStore(t *testing.T) {
	t.Parallel()
	limit, port, hello := testsize.Of(128, 1024), testserver.FreePort(t), clientHello(t)
	s := startWithFileLimit(t, limit, append(rsaSettings(t, testsize.Of(2048, 4096)), "--tls-port", port)...)
	c, address := harness.Dial(t, s), "127.0.0.1:"+port
	maxClients := c.InfoInt("maxclients") // the reply shows that c has its place, before the crowd takes them all
	overload, end := context.WithCancel(t.Context())
	var crowd sync.WaitGroup
	defer crowd.Wait()
	defer end()
	for range limit {
		crowd.Go(func() {
			for ; overload.Err() == nil; time.Sleep(200 * time.Millisecond) {
				if socket, err := new(net.Dialer).DialContext(overload, "tcp", address); err == nil {
					keep := context.AfterFunc(overload, func() { socket.Close() })
					_, _ = socket.Write(hello)
					_, _ = io.Copy(io.Discard, socket)
					keep()
					socket.Close()
				}
			}
		})
	}
	admitted := func() int64 { return c.InfoInt("total_connections_received") }
	harness.WaitForCount(t, admitted, testsize.Of[int64](1, 3)*maxClients, "the server admits no more clients")
	wantNewSegments(s, c)

	end()
	crowd.Wait()
	harness.WaitFor(t, func() bool { return c.InfoInt("connected_clients") == 1 }, "clients that have left keep their connections")
	late, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
	harness.WantEqual(t, nil, err)
	late.Close()
}
