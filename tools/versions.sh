#!/usr/bin/env bash
# versions.sh END SOURCE [PACKAGE]
#
# Prints a line "PACKAGE VERSION" for each row of versions.txt with that source, or only the version of one package.
# END is oldest, newest or latest. With latest, each version is the word "latest".
set -euo pipefail
case ${1:-} in
oldest | newest | latest) ;;
*)
	echo "tools/versions.sh: the end \"${1:-}\" is not oldest, newest or latest" >&2
	exit 2
	;;
esac

awk -v end="$1" -v source="${2:?name a source of tools/versions.txt}" -v package="${3:-}" '
	$1 == source && (package == "" || $2 == package) {
		version = end == "oldest" ? $3 : end == "newest" ? $4 : "latest"
		print package == "" ? $2 " " version : version
		found = 1
	}
	END {
		if (!found) {
			print "tools/versions.txt has no row for " source " " package >"/dev/stderr"
			exit 1
		}
	}' "$(dirname "$0")/versions.txt"
