package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/gateway/process"
)

// reloadSocketVariable has the path of the Unix socket on which a gateway waits for --reload. It is no flag, because
// the systemd unit must also start an older gateway after a rollback.
const reloadSocketVariable = "HAPAX_RELOAD_SOCKET"

// listenForReloads opens the reload socket, if one is configured. A failure is only a warning: the gateway serves
// without the socket, and SIGHUP still reloads.
func (p *gatewayProcess) listenForReloads() {
	path := os.Getenv(reloadSocketVariable)
	if path == "" {
		return
	}
	var err error
	p.host.Reloads, err = process.ListenForReloads(path)
	if err != nil {
		p.log.Warn("Cannot open "+reloadSocketVariable+", so only this log shows a refused reload. Give each gateway its own path, in a directory that it can write", "reason", err)
	}
}

func reloadGateway(cmd *cobra.Command) error {
	path := os.Getenv(reloadSocketVariable)
	switch {
	case cmd.Flags().NFlag() > 1:
		return usageError("--reload takes no other flags. The running gateway reads the file that it was started with")
	case path == "":
		return usageError("--reload needs %s: the path of a Unix socket. Give the gateway the same variable when it starts", reloadSocketVariable)
	}
	if err := process.AskToReload(cmd.Context(), path); err != nil {
		return err
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "the gateway has reloaded")
	return err
}
