#!/usr/bin/env bash
# test-marked.sh slow|tagged 'PACKAGE...' [ARGUMENT...]
#
# Runs those tests of the packages that an earlier tier leaves out, and repeats no others. The arguments are for go test.
#   slow     the tests that call testsize.Slow
#   tagged   the tests in files with //go:build integration
set -euo pipefail
case ${1:-} in
slow) tags='' picks='/^func / { name = $2 } /^\ttestsize\.Slow\(t\)/ { print FILENAME, name }' ;;
tagged) tags=integration picks='FNR == 1 { tagged = /^\/\/go:build .*integration/ } tagged && /^func (Test|Fuzz|Example)/ { print FILENAME, $2 }' ;;
*)
	sed -n 2p "$0" >&2
	exit 2
	;;
esac
read -ra packages <<<"$2"
found=$(go list -find -tags "$tags" -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' "${packages[@]}" |
	sed "s|^$PWD|.|" | xargs awk "$picks")
if [ -z "$found" ]; then
	echo "No test in $2 is $1" >&2
	exit 1
fi
names=$(sed -E 's/.* //; s/\(.*//' <<<"$found" | sort -u | paste -s -d '|' -)
sed -E 's|/[^/]* .*||' <<<"$found" | uniq | xargs go test -tags "$tags" -run "^($names)\$" "${@:3}"
