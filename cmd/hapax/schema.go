package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/store/postgres"
)

func init() { commands = append(commands, schemaCommand) }

func schemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "schema", Short: "Print the SQL of the gateway's tables in PostgreSQL", Args: noArgs,
		Long: "Print the SQL of the gateway's tables in PostgreSQL. A gateway creates them by itself if its user may.\n" +
			"Give the same --table as in the store's URL. Without a schema in it, the tables go into the first schema of the search_path.",
		Example: "  hapax schema | psql postgres://owner@host/database",
	}
	table := cmd.Flags().String("table", postgres.DefaultTable, "`NAME` of the table of requests, as in the option table of the store's URL")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		text, err := postgres.Schema(*table)
		if err != nil {
			return exitError{exitUsage, err}
		}
		_, err = io.WriteString(cmd.OutOrStdout(), text)
		return err
	}
	return cmd
}
