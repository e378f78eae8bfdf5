package guides

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Each call is of a new agent, which starts the page's server over stdio.
func TestAgentToolsRunWithWhatThePageInstalls(t *testing.T) {
	t.Parallel()
	const page, helpers = "examples/agent-tools/README.md", "e2e/guides/testdata/agent"
	s, bank, python := startWithoutGrace(t), startBank(t), harness.PipInstallOf(t, page)
	pay := func(server []string, invoice int) *harness.Server {
		agent := launchExample(t, slices.Concat([]string{"PYTHONPATH=" + helpers, "HAPAX_URL=redis://" + s.Addr, "BANK_URL=" + bank.url,
			python, helpers + "/agent.py", fmt.Sprintf(`{"invoice":%d,"amount":5,"cents":500}`, invoice)}, server)...)
		// The agent and its server each need seconds of CPU time to import the SDK.
		for _, step := range []string{"connecting", "connected"} {
			harness.WaitFor(t, func() bool { return strings.Contains(agent.Log.String(), step) }, "the agent is not "+step)
		}
		return agent
	}

	source := harness.GuideBlock(t, "../"+page, "python", 0, "Redis()", "Redis.from_url('redis://"+s.Addr+"')")
	inPython := []string{python, "-B", harness.SaveFile(t, "server.py", source)}
	program := harness.NpmInstallOf(t, page) + "/server.mjs"
	harness.Write(t, program, harness.Read(t, "../"+helpers+"/server.mjs"))
	inNode := append(harness.WithNodeLibrary(t, program), harness.GuideBlock(t, "../"+page, "js", 0))
	for invoice, server := range [][]string{inPython, inNode} {
		reference := fmt.Sprint("pay:", invoice)
		wantEnd(t, pay(server, invoice), true, "receipt of "+reference)
		wantEnd(t, pay(server, invoice), true, "receipt of "+reference)
		harness.WantEqual(t, 1, bank.payments(reference))
	}

	t.Log("an agent that leaves kills the server, so a slow payment loses its receipt")
	var impatient *harness.Server
	bank.stall(t, afterTheEffect, func() { impatient = pay(inPython, 9) })
	impatient.Signal(syscall.SIGUSR1)
	wantEnd(t, impatient, true, "")
	endLease(t, s, "hapax:pay:9")
	wantEnd(t, pay(inPython, 9), true, "Do not pay again")
	harness.WantEqual(t, 1, bank.payments("pay:9"))
}
