#!/usr/bin/env bash
# runtime.sh END PACKAGE
#
# Prints the directory with the programs of a runtime or database of versions.txt, such as `runtime.sh oldest nodejs`.
# The first call installs the package from conda-forge. With the end "latest", each day's first call does.
set -euo pipefail
tools=$(dirname "$0")
package=${2:?usage: tools/runtime.sh END PACKAGE}
version=$("$tools/versions.sh" "$1" conda "$package")
wanted=$package=$version
if [ "$version" = latest ]; then
	wanted=$package
	version=$(date +%F)
fi

cache=$("$tools/test-cache.sh")
# PostgreSQL refuses to run as root. So the tests run it as another user, who cannot enter the home directory of root.
if [ "$package" = postgresql ] && [ "$(id -u)" -eq 0 ]; then
	cache=/var/cache/hapax-tests
	umask 022
fi
prefix=$cache/runtimes/$package-$version
mkdir -p "$(dirname "$prefix")"
# A prefix cannot be moved into place, because its programs contain its path. So a lock and a marker file keep other
# runs from using one that is half installed.
exec 9>"$prefix.lock"
flock 9
if [ ! -e "$prefix/.installed" ]; then
	echo "tools/runtime.sh: installing $wanted in $prefix" >&2
	rm -rf "$prefix"
	micromamba create -y -q -p "$prefix" -c conda-forge "$wanted" </dev/null >&2
	touch "$prefix/.installed"
fi
echo "$prefix/bin"
