//go:build integration

package gateway

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Two gateways of the last release are upgraded one by one and then rolled back, while clients send payments and
// webhooks. After each restart, earlier requests are retried at both gateways. Nothing runs twice.
func TestARollingUpgradeAndARollbackRunNothingTwice(t *testing.T) {
	t.Parallel()
	older := harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/hapax")
	onEachSharedStore(t, func(t *testing.T, store string) {
		f := &fleet{t: t, service: harness.NewCountingService(t), store: store, program: older, paths: []string{"/pay", "/hook", "/token", "/token/strict"}}
		to := fmt.Sprintf("upstream: %q, service: shop, ", f.service.URL)
		f.file = harness.WriteRoutes(t, to+"scope: shared", to+"path: /hook, webhook: github, secret-env: SECRET, inbox: true",
			to+"path: /token, scope: authorization", to+"path: /token/strict, scope: authorization, mode: strict, prefix: 'strict:'")
		f.members = [2]*member{f.startMember(), f.startMember()}
		finish := f.load()
		defer finish()
		f.step("the upgrade", func() { f.replaceInTurn(harness.HapaxProgram(t)) })
		f.step("the rollback", func() { f.replaceInTurn(older) })
		finish()
		f.check()
	})
}

func (f *fleet) replaceInTurn(program string) {
	for _, m := range f.members {
		if code := m.Stop(syscall.SIGTERM); code != 0 {
			f.t.Errorf("the stop was not clean: exit code %d", code)
		}
		m.Command[0] = program
		m.Start()
		f.progress()
		f.retrySome()
	}
}

// retrySome sends a sample of the answered requests to both gateways again. At the end, check retries all.
func (f *fleet) retrySome() {
	var names []string // the clients add more meanwhile
	for key := range f.sent.Range {
		names = append(names, key.(string))
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names[:min(len(names), 30)] {
		path, _, _ := strings.Cut(name, "-")
		for _, m := range f.members {
			f.sendTo(func() string { return m.address }, path, name)
		}
	}
}
