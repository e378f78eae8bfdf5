#!/usr/bin/env bash
# check.sh test-at END [TEST FILE...] | test-across
#
# test-at runs the tests with the Node, the Redis clients and the frameworks of one end of tools/versions.txt. END is
# oldest, newest or latest. Name a file as test/jobs.test.mjs. HAPAX_TRIALS sets the number of BullMQ's trials.
# test-across checks that the records of the oldest end replay at the newest, and the other way round.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)

# modules END prints a node_modules with the packages of that end. It is installed once, and for latest once a day.
modules() {
	local manifest day='' link
	manifest=$("$root/tools/versions.sh" "$1" npm | node "$here/test/ends/manifest.mjs")
	if [ "$1" = latest ]; then day=$(date +%F); fi
	link=$("$root/tools/test-cache.sh")/js-$1-$(echo "$manifest$day" | cksum | cut -d ' ' -f 1)
	if [ ! -d "$link/node_modules" ]; then
		echo "clients/js: installing the $1 packages in $link" >&2
		mkdir -p "$link.$$"
		echo "$manifest" >"$link.$$/package.json"
		# The tests' other packages keep their pinned versions, and their peer ranges may exclude this end.
		if ! npm install --prefix "$link.$$" --legacy-peer-deps --ignore-scripts --no-audit --no-fund --loglevel=error >&2; then
			rm -rf "$link.$$"
			return 1
		fi
		ln -sfn "$link.$$" "$link" # last, so that no other run uses packages that are only half installed
	fi
	echo "$link/node_modules"
}

copies=()
trap 'rm -rf "${copies[@]}"' EXIT

# enter END puts the Node of that end on the PATH, and changes to a built copy of the package that has its packages.
# The copy is as deep in the checkout as the package, because the tests find the checkout from their own path.
enter() {
	local programs modules copy
	programs=$("$root/tools/runtime.sh" "$1" nodejs)
	PATH=$programs:$PATH
	modules=$(shopt -s inherit_errexit && modules "$1")
	mkdir -p "$root/bin"
	copy=$(mktemp -d "$root/bin/js-$1.XXXXXX")
	copies+=("$copy")
	cp -R "$here"/{src,test,example,build.mjs,tsconfig.json,package.json,package-lock.json,README.md,LICENSE} "$copy"
	ln -s "$modules" "$copy/node_modules"
	cd "$copy"
	npm run --silent pretest
}

case ${1:-} in
test-at)
	enter "${2:-}"
	files=("${@:3}")
	if [ ${#files[@]} -eq 0 ]; then files=(test/*.test.mjs); fi
	echo "clients/js: Node $(node --version), and the $2 packages" >&2
	export HAPAX_TRIALS=${HAPAX_TRIALS:-8}
	node --test --test-concurrency=4 --test-timeout=900000 --test-reporter=spec "${files[@]}"
	;;
test-across)
	ends=()
	for end in oldest newest; do
		enter "$end"
		ends+=("$end" "$(command -v node)" "$PWD")
	done
	node --test-reporter=spec test/ends/across.mjs "${ends[@]}"
	;;
*)
	sed -n 2p "$0" >&2
	exit 2
	;;
esac
