#!/usr/bin/env bash
# check.sh test | test-oldest | lint | wheel DIRECTORY [VERSION] | install DIRECTORY
#
# Uses the first Python on the PATH or in /usr/bin that has what it needs, and says what it skips.
# With TEST_PYTHON, it uses that Python, and whatever is missing is an error.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# has PYTHON MODULE...
has() {
	"$1" -c 'import importlib.util as u, sys; sys.exit(sys.version_info < (3, 10) or not all(map(u.find_spec, sys.argv[1:])))' "${@:2}" 2>/dev/null
}

# find_python WHAT MODULE... sets $python, or says that WHAT is skipped and fails.
find_python() {
	for python in ${TEST_PYTHON:-python3 /usr/bin/python3}; do
		! has "$python" "${@:2}" || return 0
	done
	echo "clients/python: skipped $1, because no Python 3.10 or later has: ${*:2}" >&2
	[ -z "${TEST_PYTHON:-}" ] || exit 1
	return 1
}

# tests ARGUMENT... runs pytest with $python. Most tests wait for processes, so several run at once.
tests() {
	cd "$here"
	if [ -z "${TEST_PROGRAMS:-}" ]; then # built here, because the workers share them
		export TEST_PROGRAMS=$here/../../bin/python
		(cd ../.. && go build -o bin/python/ ./cmd/server ./cmd/hapax)
	fi
	unset PYTHONDONTWRITEBYTECODE # or each program that a test starts may compile all its libraries again
	local workers=
	! has "$python" xdist || workers='-n2 --dist=worksteal'
	"$python" -m pytest -q -rfEs $workers "$@"
}

case ${1:-} in
test)
	if find_python "all tests" pytest redis; then tests; fi
	;;
test-oldest) # Debian has the oldest redis-py that the package supports
	python=/usr/bin/python3
	if has "$python" pytest redis; then
		tests -k "not gevent and not memory" tests/test_{run,faults}.py
	else
		echo "clients/python: skipped the tests with the system's redis-py, because $python lacks it or pytest" >&2
	fi
	;;
lint)
	cd "$here"
	if find_python ruff ruff; then
		"$python" -m ruff check .
		"$python" -m ruff format --check .
	fi
	if find_python mypy mypy redis fastapi asgiref pytest; then "$python" -m mypy; fi
	;;
wheel)
	find_python "the wheel" build setuptools || exit 0
	# setuptools writes into the source, and would pack what an earlier build has left there.
	copy=$(mktemp -d)
	trap 'rm -rf "$copy"' EXIT
	mkdir -p "$copy/src/hapax"
	cp "$here"/{pyproject.toml,README.md,LICENSE} "$copy"
	cp "$here"/src/hapax/{*.py,*.pyi,py.typed} "$copy/src/hapax"
	if [ -n "${3:-}" ]; then
		# In Python's form, v1.2.0-rc1-4-gabc is 1.2.0rc1+4.gabc, and any other label is 0+abc.
		public=0 rest=$3
		if [[ $3 =~ ^v?([0-9]+(\.[0-9]+)+)(-(rc\.?[0-9]+))?([-+](.*))?$ ]]; then
			public=${BASH_REMATCH[1]}${BASH_REMATCH[4]} rest=${BASH_REMATCH[6]}
		fi
		sed "s/^__version__ = .*/__version__ = \"$public${rest:++${rest//[^A-Za-z0-9]/.}}\"/" "$here/src/hapax/__init__.py" >"$copy/src/hapax/__init__.py"
	fi
	"$python" -m build --wheel --no-isolation --skip-dependency-check --outdir "$2" "$copy" | tail -1
	;;
install) # everything that the other actions need
	micromamba create -y -q -p "$2" -c conda-forge python=3.13 redis-py fastapi django flask uvicorn gunicorn gevent celery \
		djangorestframework django-cors-headers flask-cors mcp psycopg2 pytest pytest-xdist ruff=0.16 mypy=1.20 python-build setuptools pip
	;;
*)
	sed -n 2p "$0" >&2
	exit 2
	;;
esac
