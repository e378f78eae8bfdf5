package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	_ "golang.org/x/crypto/x509roots/fallback" // the container image has no certificates of authorities

	"github.com/hapaxkv/hapax/internal/app/gateway"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/program"
)

func init() { commands = append(commands, gatewayCommand) }

const gatewayHelp = `A reverse proxy that makes requests and webhooks take effect once, for any HTTP service.

It runs a durable store of its own in --dir (default ` + store.DefaultDir + `). Several gateways share a server
or a cluster with --store or ` + store.URLVariable + `. The password may be in ` + store.PasswordVariable + `.

The flags from --listen on are also the names in the file of --config. See docs/gateway.md.`

const gatewayExamples = `  hapax gateway --upstream http://127.0.0.1:3000 --scope authorization
  hapax gateway --upstream http://127.0.0.1:3000 --webhook stripe --secret-env STRIPE_SECRET --inbox
  hapax gateway --config gateway.yaml`

func gatewayCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "gateway", Short: "Make the requests to an HTTP service take effect once",
		Long: gatewayHelp, Example: gatewayExamples, Args: noArgs,
	}
	flags, in := cmd.Flags(), settings.Input{Flags: map[string][]string{}, Getenv: os.Getenv}
	flags.SortFlags = false
	flags.StringVar(&in.File, "config", "", "YAML `FILE` with the routes")
	onlyCheck := flags.Bool("check-config", false, "check the configuration, print its mistakes and exit")
	where := addStoreFlags(cmd)
	flags.AddFlagSet(cmd.PersistentFlags())
	for _, s := range settings.Flags() {
		flag := flags.VarPF(settingFlag{s, in.Flags}, s.Name, "", s.Help)
		if s.Switch {
			flag.NoOptDefVal = "true"
		}
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		target, err := where.remote(cmd)
		if err != nil {
			return err
		}
		in.OwnStore = target == nil
		config, err := settings.Read(in)
		if err != nil {
			return exitError{exitUsage, err}
		}
		if *onlyCheck {
			for _, warning := range config.Warnings {
				cmd.PrintErrln("warning:", warning)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "the configuration is valid")
			return err
		}
		signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // the end of the log's reader must not end the gateway
		log := gateway.NewLog(cmd.OutOrStdout(), config.LogFormat)
		defer log.Flush()
		for _, warning := range config.Warnings {
			log.Warn(warning)
		}
		if target != nil {
			return serveGateway(cmd.Context(), config, target, log)
		}
		return serveWithOwnStore(cmd.Context(), config, cmp.Or(where.dir, store.DefaultDir), log, cmd.ErrOrStderr())
	}
	return cmd
}

// settingFlag collects the texts of a flag. Package settings parses them.
type settingFlag struct {
	settings.Setting
	given map[string][]string
}

func (f settingFlag) String() string { return f.Default }

func (f settingFlag) Type() string {
	if f.Switch {
		return "bool"
	}
	return "value"
}

func (f settingFlag) Set(text string) error {
	if f.List {
		f.given[f.Name] = append(f.given[f.Name], text)
	} else {
		f.given[f.Name] = []string{text}
	}
	return nil
}

func serveGateway(ctx context.Context, config *settings.Gateway, target *store.Target, log *gateway.Log) error {
	target.Connections = min(config.MaxOperations+1, 256) // commands share a sync only if they are sent at the same time
	client, err := target.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	// http.Transport has no logger of its own.
	stdlog.SetFlags(0)
	stdlog.SetOutput(gateway.LibraryLog(log.Logger).Writer())
	log.Info("Using the store", "store", target.String())
	g, err := gateway.New(config, client, log.Logger)
	if err != nil {
		return err
	}
	return g.Serve(ctx)
}

// serveWithOwnStore runs the daemon of hapax-server in this process, without a TCP port.
func serveWithOwnStore(ctx context.Context, config *settings.Gateway, dir string, log *gateway.Log, storeLog io.Writer) error {
	socket := filepath.Join(dir, store.SocketName)
	if longest := len(syscall.RawSockaddrUnix{}.Path) - 1; len(socket) > longest {
		return usageError("the path of the socket %s has more than %d bytes. Give --dir a shorter path, or a relative one", socket, longest)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	own, err := program.Embed(ctx, []string{
		"--dir", dir, "--port", "0", "--unixsocket", socket, "--unixsocketperm", "600",
		"--appendonly", "yes", "--appendfsync", "always", "--maxmemory", strconv.Itoa(config.MaxStoreBytes), "--maxclients", "500",
		"--loglevel", "warning", "--log-format", strings.Replace(config.LogFormat, "text", "logfmt", 1),
	}, storeLog)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // after a failed sync the store ends, and only a new start can recover it
		<-own.Done()
		cancel()
	}()
	return errors.Join(serveGateway(ctx, config, store.InDir(dir, ""), log), own.Stop())
}
