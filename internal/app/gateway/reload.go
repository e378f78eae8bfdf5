package gateway

import (
	"context"
	"fmt"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/base/systemd"
)

// secretPause is the time between two looks at the secret files.
const secretPause = time.Second

// reloader replaces the generation, after SIGHUP and when a secret file changes. One goroutine uses it.
type reloader struct {
	*server
	secrets settings.SecretWatch

	// These say why the files on the disk differ from the running settings. A new secret must not hide a refused file.
	fileErr, secretErr error
}

func (r *reloader) run(ctx context.Context) {
	var due <-chan time.Time
	for {
		if due == nil && r.current.Load().config.HasSecretFiles() {
			due = time.After(secretPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.host.Hangups:
			r.notify(systemd.Reloading())
			r.reloadFile()
			if ctx.Err() == nil {
				r.notify("READY=1")
			}
		case <-due:
			due = nil
			r.reloadSecrets()
		}
	}
}

func (r *reloader) reloadFile() {
	next, err := r.current.Load().config.Reread()
	if err == nil {
		err = r.apply(next)
	}
	if r.fileErr = err; err == nil {
		r.secretErr = nil
	}
	r.report("SIGHUP", err)
}

func (r *reloader) reloadSecrets() {
	const cause = "a secret file has changed"
	next, err := r.secrets.Look(r.current.Load().config)
	if next != nil {
		if refused := r.apply(next); refused != nil {
			err, next = refused, nil
		}
	}
	known := fmt.Sprint(err) == fmt.Sprint(r.secretErr) // each look finds it again
	if r.secretErr = err; next != nil {
		r.report(cause, nil)
	}
	if err != nil && !known {
		r.report(cause, err)
	}
	r.showState()
}

// apply changes nothing if it fails.
func (r *reloader) apply(c *settings.Gateway) error {
	r.member.Lock()
	defer r.member.Unlock()
	previous := r.current.Load()
	c, err := r.member.change(previous, c)
	if err != nil {
		return err
	}
	next, err := r.newGeneration(c)
	if err != nil {
		return err
	}
	next.unplaced.Store(previous.unplaced.Load())
	if !next.unplaced.Load() {
		err = next.inboxSet.Open()
	}
	if err == nil && r.host.ResizeStore != nil && c.MaxStoreBytes != previous.config.MaxStoreBytes {
		err = r.host.ResizeStore(c.MaxStoreBytes)
	}
	if err != nil {
		next.retire()
		return err
	}
	next.inherit(previous)
	next.takeOver()
	if !next.unplaced.Load() {
		next.startBackground()
	}
	c.CloseIdleConnections() // those to the upstreams end by themselves, after a second
	for _, warning := range c.Warnings {
		r.log.Warn(warning)
	}
	return nil
}

func (r *reloader) report(cause string, err error) {
	r.showState()
	if err != nil {
		r.metrics.reloads.WithLabelValues(reloadRefused).Inc()
		r.log.Error("Refused to reload. The old settings stay", "cause", cause, "reason", err)
		return
	}
	r.metrics.reloads.WithLabelValues(reloadApplied).Inc()
	r.log.Info("Reloaded", "cause", cause, "routes", len(r.current.Load().routes))
}

func (r *reloader) showState() {
	r.metrics.reloadOK.Set(map[bool]float64{true: 1}[r.fileErr == nil && r.secretErr == nil])
}
