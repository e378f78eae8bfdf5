package main

import (
	"errors"
	"os"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/base/secretenv"
)

var (
	storeSecrets = []string{store.URLVariable, store.PasswordVariable, store.OldURLVariable, store.OldPasswordVariable}
	// traceSecrets have the API key of a collector.
	traceSecrets = []string{"OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"}
)

// loadSecretFiles sets each variable NAME from the file in NAME_FILE. It changes the environment of this process,
// because libraries read some of these variables themselves.
func loadSecretFiles(variables []string, warn func(text string)) error {
	source := secretenv.Source{Environ: os.Environ(), Read: os.ReadFile, Warn: warn}
	for _, variable := range variables {
		fileVariable := variable + secretenv.FileSuffix
		_, set := os.LookupEnv(fileVariable)
		if !set {
			continue
		}
		secret, err := source.Get(variable)
		if err != nil {
			return exitError{exitUsage, err}
		}
		if secret == "" { // a mistake in a template must not select another store (E2)
			return usageError("%s is set but empty. Set the path of the file, or unset the variable", fileVariable)
		}
		if err := errors.Join(os.Setenv(variable, secret), os.Unsetenv(fileVariable)); err != nil {
			return err
		}
	}
	return nil
}
