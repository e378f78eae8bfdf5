package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"time"
)

const (
	rowFirstByte  = "streams: first byte beyond pass and one sync, ms"
	rowOpenStream = "streams: memory of an open one, KB"

	firstEventBytes, openStreamBytes = 256, 100 << 10
)

// streamer is a client and a service, with a gateway between them that streams POST and lets PUT pass.
type streamer struct {
	gateway *process
	client  *http.Client
	ends    chan struct{} // each item ends one stream
}

func (s *streamer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var sizeBytes int
	if _, err := fmt.Fscan(r.Body, &sizeBytes); err != nil { // a probe
		return
	}
	w.Write(make([]byte, sizeBytes))
	w.(http.Flusher).Flush()
	select {
	case <-s.ends:
	case <-r.Context().Done():
	}
}

// open returns a stream of which so many bytes have arrived.
func (s *streamer) open(ctx context.Context, method string, sizeBytes int64) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+s.gateway.addr(), strings.NewReader(fmt.Sprint(sizeBytes)))
	if err != nil {
		return nil, err
	}
	if method == http.MethodPost { // a PUT without a key passes
		r.Header.Set("Idempotency-Key", rand.Text())
	}
	res, err := s.client.Do(r)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("a stream got the status %d", res.StatusCode)
	}
	_, err = io.CopyN(io.Discard, res.Body, sizeBytes)
	return res.Body, err
}

// delayMilli returns how much later the first event of a protected stream comes than that of one that passes.
func (s *streamer) delayMilli(ctx context.Context, duration time.Duration) (float64, error) {
	var waits [2][]time.Duration
	for end := time.Now().Add(duration); waits[0] == nil || time.Now().Before(end); {
		for i, method := range []string{http.MethodPost, http.MethodPut} {
			began := time.Now()
			body, err := s.open(ctx, method, firstEventBytes)
			if err != nil {
				return 0, err
			}
			waits[i] = append(waits[i], time.Since(began))
			s.ends <- struct{}{}
			_, err = io.Copy(io.Discard, body)
			if body.Close(); err != nil {
				return 0, err
			}
		}
	}
	return figuresOfWaits(waits[0], duration)[metricP50] - figuresOfWaits(waits[1], duration)[metricP50], nil
}

// bytesPerStream leaves its streams open until ctx ends.
func (s *streamer) bytesPerStream(ctx context.Context, streams int) (float64, error) {
	before, err := s.gateway.resident()
	for i := 0; i < streams && err == nil; i++ {
		_, err = s.open(ctx, http.MethodPost, openStreamBytes)
	}
	if err != nil {
		return 0, err
	}
	after, err := s.gateway.resident()
	return (after - before) / float64(streams), err
}

// onNewStreamer gives each measurement its own gateway, because memory that one has freed would hide that of the next.
func onNewStreamer(c contender, measure func(context.Context, *streamer) (float64, error)) (_ float64, err error) {
	s := &streamer{ends: make(chan struct{})}
	service := httptest.NewServer(s)
	defer service.Close()
	s.client = service.Client()
	s.gateway, err = startProxy(filepath.Join(filepath.Dir(c.binary), "hapax"), "gateway", "--listen", "ADDRESS", "--dir", "data",
		"--upstream", service.URL, "--scope", "shared", "--stream", "--stream-format", "http", "--new-keys", "about 6000000/1m")
	if err != nil {
		return 0, err
	}
	defer s.gateway.stop()
	defer close(s.ends)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	return measure(ctx, s)
}

// measureStreams returns the figures of rowFirstByte and of rowOpenStream.
func measureStreams(o options, c contender) ([][]figures, error) {
	var delays, sizes []figures
	duration := o.units(10)
	streams := int(min(1+duration/(2*time.Millisecond), 1000)) // a short run opens fewer
	for range o.reps {
		delayMilli, err := onNewStreamer(c, func(ctx context.Context, s *streamer) (float64, error) { return s.delayMilli(ctx, duration) })
		if err != nil {
			return nil, err
		}
		syncMilli, err := timeOfSync(o, c)
		if err != nil {
			return nil, err
		}
		sizeBytes, err := onNewStreamer(c, func(ctx context.Context, s *streamer) (float64, error) { return s.bytesPerStream(ctx, streams) })
		if err != nil {
			return nil, err
		}
		delays, sizes = append(delays, figures{metricValue: delayMilli - syncMilli}), append(sizes, figures{metricValue: sizeBytes / 1024})
	}
	return [][]figures{delays, sizes}, nil
}
