package gateway_test

import (
	"context"
	"io"

	"github.com/hapaxkv/hapax/internal/app/gateway"
	"github.com/hapaxkv/hapax/internal/app/gateway/process"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/store"
)

// The harness runs each gateway in a real process.Process.
func init() {
	gateway.NewProcess = func(c *settings.Gateway, s store.Store, log io.Writer) (*gateway.Gateway, gateway.Process, error) {
		p, err := process.New(c, s, process.NewLog(log, c.LogFormat).Logger)
		if err != nil {
			return nil, nil, err
		}
		return p.Gateway, hosted{p}, nil
	}
}

type hosted struct{ *process.Process }

func (p hosted) Run(ctx context.Context, h gateway.Host) error {
	return p.Process.Run(ctx, process.Host{Ports: h.Ports, Hangups: h.Hangups, Interrupts: h.Interrupts, StopStore: h.StopStore})
}
