#!/usr/bin/env bash
# check.sh which | test [ARGUMENT...] | test-oldest [ARGUMENT...] | lint | wheel DIRECTORY [VERSION]
#
# Each action first installs the pinned packages that it needs into a venv. That takes python3 3.11 or later.
# `which` prints the Python of the tests' venv. The arguments of the two test actions go to pytest.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# venv NAME prints a Python that has the packages of requirements/NAME.txt.
venv() {
	local pins=$here/requirements/$1.txt link
	link=$("$here/../../tools/test-cache.sh")/python-$1-$(python3 --version | cat - "$pins" | cksum | cut -d ' ' -f 1)
	if [ ! -x "$link/bin/python" ]; then
		echo "clients/python: installing requirements/$1.txt in $link" >&2
		# The link is made last, so that no other run uses a venv that is only half installed.
		if ! { python3 -m venv "$link.$$" && "$link.$$/bin/python" -m pip install -q --no-compile --no-deps -r "$pins"; } >&2; then
			rm -rf "$link.$$"
			return 1
		fi
		ln -sfn "$link.$$" "$link"
	fi
	echo "$link/bin/python"
}

unset PYTHONDONTWRITEBYTECODE # or each process would compile its libraries again

case ${1:-} in
which)
	venv test
	;;
test)
	python=$(venv test)
	cd "$here"
	"$python" -m pytest -q -n3 --dist=worksteal "${@:2}" # most tests wait for other processes
	;;
test-oldest) # the tests of connections, with the oldest redis-py that the package supports
	python=$(venv oldest)
	cd "$here"
	"$python" -m pytest -q -n3 --dist=worksteal -k "not gevent and not memory" tests/test_{run,faults}.py "${@:2}"
	;;
lint)
	python=$(venv test)
	cd "$here"
	"$python" -m ruff check . ../../examples
	"$python" -m ruff format --check . ../../examples
	"$python" -m mypy
	;;
wheel)
	python=$(venv wheel)
	"$python" "$here/build_wheel.py" "${@:2}"
	;;
*)
	sed -n 2p "$0" >&2
	exit 2
	;;
esac
