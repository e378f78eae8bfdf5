#!/usr/bin/env bash
# test-go-at.sh END [PART...]
# test-go-at.sh across
#
# Runs the tests of the Go libraries and of the PostgreSQL store with the Go, PostgreSQL, go-redis and frameworks of one
# end of versions.txt. END is oldest, newest or latest. The parts are libraries, frameworks, sql, postgres and tier1,
# which is make test test-slow. The default is all of them, but tier1 only at the end latest, because each commit has run it.
# With "across", the oldest end retries the calls that the newest has stored, and the reverse.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# toolchain END prints a value for GOTOOLCHAIN. A version such as 1.27 means any Go of that series, because each further
# toolchain compiles everything again.
toolchain() {
	local version installed
	version=$(tools/versions.sh "$1" toolchain go) || return
	installed=$(GOTOOLCHAIN=local go env GOVERSION)
	case $version in
	latest) go -C "$work" list -m -f 'go{{.Version}}' go@latest ;;
	*.*.*) echo "go$version" ;;
	*) if [[ $installed == "go$version".* ]]; then echo local; else echo "go$version.0"; fi ;;
	esac
}

# modfile END MODULE prints the path of a copy of the module's go.mod, which requires the versions of that end.
modfile() {
	local copy=$work/$1-${2//\//-}.mod rows package version required wanted=()
	cp "$2/go.mod" "$copy"
	cp "$2/go.sum" "${copy%.mod}.sum"
	rows=$(tools/versions.sh "$1" gomod) || return
	while read -r package version; do
		required=$(awk -v package="$package" '$1 == package { print $2 }' "$copy")
		[ "$version" = latest ] || version=v$version
		if [ -z "$required" ] || [ "$required" = "$version" ]; then
			continue
		elif [ "$1" = oldest ]; then # Go never selects an older version than go.mod has
			echo "tools/test-go-at.sh: $2/go.mod requires $package $required. Make that its oldest version in tools/versions.txt" >&2
			return 1
		fi
		wanted+=("$package@$version")
	done <<<"$rows"
	if [ ${#wanted[@]} -gt 0 ]; then
		go -C "$2" get -modfile "$copy" "${wanted[@]}" >&2 || return
	fi
	echo "$copy"
}

# go_test END MODULE ARGUMENT... runs go test. With -mod=mod, Go adds to the copy what the newer versions import.
go_test() {
	local copy
	copy=$(modfile "$1" "$2") || return
	go -C "$2" test -modfile "$copy" -mod=mod "${@:3}"
}

run_part() {
	local flags=(-count=1 -timeout 30m -p 4 -parallel 4)
	case $2 in
	libraries) go_test "$1" . "${flags[@]}" -tags integration . ./audit/... ./dedup/... ./hapaxtest/... ./httpidem/... ./internal/clientkit/... ;;
	frameworks) go_test "$1" httpidem/frameworks "${flags[@]}" -tags nomsgpack ./... ;;
	tier1) GOFLAGS="$(go env GOFLAGS) -count=1" make test test-slow ;;
	sql) go_test "$1" conformance "${flags[@]}" . ;;
	postgres) go_test "$1" . "${flags[@]}" -tags integration ./internal/app/store/postgres/... ;;
	*)
		echo "tools/test-go-at.sh: the part \"$2\" is not libraries, frameworks, sql, postgres or tier1" >&2
		return 2
		;;
	esac
}

at_one_end() {
	local end=$1 parts=("${@:2}") part postgresql failed=()
	if [ ${#parts[@]} -eq 0 ]; then
		parts=(libraries frameworks sql postgres)
		[ "$end" != latest ] || parts+=(tier1)
	fi
	GOTOOLCHAIN=$(toolchain "$end")
	postgresql=$(tools/runtime.sh "$end" postgresql)
	export GOTOOLCHAIN PATH=$postgresql:$PATH
	go version
	postgres --version
	for part in "${parts[@]}"; do
		run_part "$end" "$part" || failed+=("$part")
	done
	if [ ${#failed[@]} -gt 0 ]; then
		echo "tools/test-go-at.sh: some tests have failed. To repeat them, run tools/test-go-at.sh $end ${failed[*]}" >&2
		return 1
	fi
}

# retry_at STORING_END RETRYING_END
retry_at() {
	HAPAX_OTHER_END=$work/$2.test "$work/$1.test" -test.v -test.run '^TestRecordsReplayAtTheOtherEnd$'
}

across() {
	local end chosen
	for end in oldest newest; do
		chosen=$(toolchain $end)
		GOTOOLCHAIN=$chosen go_test $end . -c -o "$work/$end.test" ./internal/clientkit/clienttest
	done
	retry_at oldest newest
	retry_at newest oldest
}

if [ "${1:?usage: tools/test-go-at.sh oldest|newest|latest [PART...], or tools/test-go-at.sh across}" = across ]; then
	across
else
	at_one_end "$@"
fi
