#!/usr/bin/env bash
# Runs the tests in the main module's files with //go:build integration. The arguments are for go test.
# `go test -tags integration ./...` works too, but it also repeats all of `make test`.
set -euo pipefail
cd "$(dirname "$0")/.."
files=$(go list -find -tags integration -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' ./... |
	sed "s|^$PWD|.|" | xargs grep -l '^//go:build .*integration')
names=$(xargs sed -nE 's/^func ((Test|Fuzz|Example)[A-Za-z0-9_]*)\(.*/\1/p' <<<"$files" | sort -u | paste -s -d '|' -)
xargs -n 1 dirname <<<"$files" | uniq | xargs go test -tags integration -run "^($names)\$" "$@"
