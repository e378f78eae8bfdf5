#!/usr/bin/env bash
# Runs the tests in the main module's files with //go:build integration. The arguments are for go test.
# `go test -tags integration ./...` works too, but it also repeats all of `make test`.
# It leaves out the packages for Redis's own commands and files, whose tagged tests mostly compare Hapax with a real
# Redis, and the larger models of the shard. `make test-long` runs those.
set -euo pipefail
cd "$(dirname "$0")/.."
nightly='^./internal/(command|lua|base/glob|shard|snapshot/rdb|testkit/transcript)/'
files=$(go list -find -tags integration -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' ./... |
	sed "s|^$PWD|.|" | grep -Ev "$nightly" | xargs grep -l '^//go:build .*integration')
names=$(xargs sed -nE 's/^func ((Test|Fuzz|Example)[A-Za-z0-9_]*)\(.*/\1/p' <<<"$files" | sort -u | paste -s -d '|' -)
xargs -n 1 dirname <<<"$files" | uniq | xargs go test -tags integration -run "^($names)\$" "$@"
