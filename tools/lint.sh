#!/usr/bin/env bash
# Runs the linters of Go over every module, with the files of all tiers.
set -euo pipefail
cd "$(dirname "$0")/.."
tool=(go tool "-modfile=$PWD/tools/go.mod")
# nomsgpack halves the code of Gin.
tags=integration,prove,rust,dotnet,llama,nuget,artefacts,nomsgpack
# A strings.Builder adds lines, and the strings that we build in loops are short.
fixes=(-tags "$tags" -stringsbuilder=false)

unformatted=$(git ls-files --cached --others --exclude-standard '*.go' | xargs "${tool[@]}" goimports -local github.com/hapaxkv/hapax -l)
if [ -n "$unformatted" ]; then
	printf 'These files are not formatted. Run make fmt.\n%s\n' "$unformatted" >&2
	exit 1
fi

# The module in tools has no code.
for module in $(git ls-files --cached --others --exclude-standard go.mod '*/go.mod' ':!tools/go.mod' | xargs -n 1 dirname); do
	echo "== $module"
	(
		cd "$module"
		go mod tidy -diff
		go vet -tags "$tags" ./...
		if ! go fix -diff "${fixes[@]}" ./...; then
			echo "Go has a simpler form for this code. In $module, run: go fix ${fixes[*]} ./..." >&2
			exit 1
		fi
		"${tool[@]}" staticcheck -tags "$tags" ./...
	)
done
