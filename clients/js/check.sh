#!/usr/bin/env bash
# check.sh prepare | test | lint | format | pack DIRECTORY [VERSION]
#
# Installs the locked packages if needed, and runs the npm script. Without Node 20.12 it says what it skips,
# or with HAPAX_REQUIRE_NODE it fails.
set -euo pipefail
action=${1:?prepare, test, lint, format or pack DIRECTORY}
[ "$action" != pack ] || out=$(cd "$2" && pwd)
cd "$(dirname "$0")"

if ! command -v npm >/dev/null || ! node -e 'process.exit(require("node:crypto").hash ? 0 : 1)'; then
	echo "clients/js: skipped $action, because Node 20.12 or later with npm is not installed" >&2
	[ -z "${HAPAX_REQUIRE_NODE:-}" ]
	exit
fi
[ node_modules/.package-lock.json -nt package-lock.json ] ||
	npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error

if [ "$action" = pack ]; then
	if [ -n "${3:-}" ]; then # in a copy, so that the tree stays as it is
		copy=$(mktemp -d)
		trap 'rm -rf "$copy"' EXIT
		tar -c --exclude=./node_modules . | tar -x -C "$copy"
		ln -s "$PWD/node_modules" "$copy"
		cd "$copy"
		version=${3#v}
		[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+ ]] || version=0.0.0-g$version # any other label
		npm pkg set version="$version"
	fi
	npm pack --silent --pack-destination "$out"
elif [ "$action" != prepare ]; then
	npm run --silent "$action"
fi
