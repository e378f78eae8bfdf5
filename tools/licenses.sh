#!/bin/sh
# tools/licenses.sh PACKAGE... prints our license, and the licenses and notices of all other code in these programs.
# It searches each module in full, because a module can have code of others in a folder with its own license.
set -eu
cd "$(dirname "$0")/.."
export LC_ALL=C # for the same order on each machine

# Linux needs every module that macOS needs.
modules=$(GOOS=linux go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' "$@")
cat LICENSE
echo "$modules" | sort -u | while read -r module dir; do
	cd "$dir"
	files=$(find . -type f | grep -E '/(LICEN[CS]E|COPYING|NOTICE|PATENTS)[^/]*$' | sort)
	for file in ${files:?$module has no license file}; do
		printf '\n\n=== %s\n\n' "$module${file#.}"
		cat "$file"
	done
done

# Some distributions move Go's license out of GOROOT. The Go project's modules have the same text.
printf '\n\n=== Go\n\n'
cat "$(go env GOROOT)/LICENSE" 2>/dev/null || cat "$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE"
