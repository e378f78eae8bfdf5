package process

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/base/systemd"
)

// secretPause is the time between two checks of the secret files and the certificates.
const secretPause = time.Second

// reloader replaces the gateway's settings, after SIGHUP, for the reload socket, and when a secret file changes.
// One goroutine uses it.
type reloader struct {
	*Process
	secrets  settings.SecretWatch
	renewals certificateWatch

	// These say why the files on the disk differ from the running settings. They are separate, so that loading a new
	// secret does not clear the error of a refused configuration file.
	fileErr, secretErr error
	status             string // what systemctl status shows

	reloads *prometheus.CounterVec
	ok      prometheus.Gauge
}

// The results of a reload.
const reloadApplied, reloadRefused = "ok", "refused"

func newReloader(p *Process) *reloader {
	r := &reloader{Process: p}
	r.reloads = prometheus.NewCounterVec(prometheus.CounterOpts{Name: metricPrefix + "config_reloads_total", Help: "Reloads, after SIGHUP or a change of a secret file."},
		[]string{"result"})
	r.ok = prometheus.NewGauge(prometheus.GaugeOpts{Name: metricPrefix + "config_reload_ok", Help: "0 while a refused configuration or secret file keeps the old settings in use."})
	r.ok.Set(1)
	r.reloads.WithLabelValues(reloadApplied)
	r.reloads.WithLabelValues(reloadRefused)
	p.metrics.MustRegister(r.reloads, r.ok)
	return r
}

func (r *reloader) run(ctx context.Context) {
	requests := make(chan chan<- error)
	if r.host.Reloads != nil {
		defer serveReloads(r.host.Reloads, requests)()
	}
	var due <-chan time.Time
	for {
		if due == nil && (r.Gateway.Config().HasSecretFiles() || len(r.certificates()) > 0) {
			due = time.After(secretPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.host.Hangups:
			r.notify(systemd.Reloading())
			r.reloadFile("SIGHUP")
			if ctx.Err() == nil {
				r.notify("READY=1")
			}
		case outcome := <-requests:
			r.reloadFile("--reload")
			outcome <- r.fileErr
		case <-due:
			due = nil
			r.reloadSecrets()
			r.renewals.look(r.Process)
		}
	}
}

func (r *reloader) reloadFile(cause string) {
	next, err := r.Gateway.Config().Reread()
	if err == nil {
		err = r.apply(next)
	}
	if r.fileErr = err; err == nil {
		r.secretErr = nil
	}
	r.report(cause, err)
}

func (r *reloader) reloadSecrets() {
	const cause = "a secret file has changed"
	next, err := r.secrets.Look(r.Gateway.Config())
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

// apply gives the gateway the settings c. If it fails, nothing changes.
func (r *reloader) apply(c *settings.Gateway) error {
	r.member.Lock()
	defer r.member.Unlock()
	running := r.Gateway.Config()
	c, err := r.member.change(running, c)
	if err != nil {
		return err
	}
	err = r.Gateway.Reload(c, func() error {
		if r.host.ResizeStore == nil || c.MaxStoreBytes == running.MaxStoreBytes {
			return nil
		}
		return r.host.ResizeStore(c.MaxStoreBytes)
	})
	if err != nil {
		return err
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
		r.reloads.WithLabelValues(reloadRefused).Inc()
		r.log.Error("Refused to reload. The old settings stay", "cause", cause, "reason", err)
		return
	}
	r.reloads.WithLabelValues(reloadApplied).Inc()
	r.log.Info("Reloaded", "cause", cause, "routes", len(r.Gateway.Config().Routes))
}

// showState keeps a refusal in the metrics and in systemctl status until it is resolved.
func (r *reloader) showState() {
	ok, status := 1.0, ""
	if err := cmp.Or(r.fileErr, r.secretErr); err != nil {
		ok, status = 0, refusalText(err.Error())
	}
	r.ok.Set(ok)
	if status != r.status {
		r.status = status
		r.notify(systemd.Status(status))
	}
}

// refusalText returns the message for a refused reload. The advice comes first, because a long reason may be cut off.
func refusalText(reason string) string {
	return "Refused to reload. The old settings stay until the next start, which may follow a crash. " +
		"Correct the configuration now, and reload again: " + reason
}
