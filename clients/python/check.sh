#!/usr/bin/env bash
# check.sh prepare | which | test [ARGUMENT...] | test-oldest | lint | wheel DIRECTORY [VERSION]
#
# prepare installs a Python with all that the other actions need, and which prints its path. These use the first
# Python that has what they need: that one, the one on the PATH, or the one in /usr/bin. They say what they skip.
# With TEST_PYTHON, it uses that Python, and whatever is missing is an error.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# In the names of conda-forge. A new major version may need other tests.
packages=('redis-py<8' 'fastapi<1' 'httpx<1' 'django<7' 'flask<4' 'uvicorn<1' gunicorn gevent 'celery<6' 'djangorestframework<4'
	django-cors-headers flask-cors 'mcp<2' 'psycopg2<3' 'pytest<10' pytest-xdist 'ruff==0.16.*' 'mypy==1.20.*' python-build setuptools pip)
# A link that is made after the installation, so an interrupted one is never used.
prepared=$("$here/../../tools/test-cache.sh")/python-$(echo "${packages[*]}" | cksum | cut -d ' ' -f 1)

# Both leave it to the tests to compile the modules that they import, which are few.
with_micromamba() {
	command -v micromamba >/dev/null && micromamba create -y -q --no-pyc -p "$1" -c conda-forge python=3.13 "${packages[@]}"
}

with_venv() {
	local in_pypi='s/^redis-py/redis/; s/^uvicorn/&[standard]/; s/^psycopg2/&-binary/; s/^python-build/build/'
	for python in python3 /usr/bin/python3; do
		has "$python" ensurepip || continue
		"$python" -m venv "$1" && printf '%s\n' "${packages[@]}" | sed "$in_pypi" | xargs "$1/bin/python" -m pip install -q --no-compile
		return
	done
	return 1
}

prepare() {
	[ -z "${TEST_PYTHON:-}" ] && [ ! -x "$prepared/bin/python" ] || return 0
	echo "clients/python: installing the packages for the tests in $prepared" >&2
	mkdir -p "$(dirname "$prepared")"
	local install folder=$prepared.$$
	for install in with_micromamba with_venv; do
		if "$install" "$folder"; then
			ln -sfn "$folder" "$prepared"
			return
		fi
		rm -rf "$folder"
	done
	echo "clients/python: neither micromamba nor venv and pip could install the packages" >&2
	return 1
}

# has PYTHON MODULE...
has() {
	"$1" -c 'import importlib.util as u, sys; sys.exit(sys.version_info < (3, 10) or not all(map(u.find_spec, sys.argv[1:])))' "${@:2}" 2>/dev/null
}

# find_python WHAT MODULE... sets $python, or says that WHAT is skipped and fails.
find_python() {
	local candidates=("$prepared/bin/python" python3 /usr/bin/python3)
	[ -z "${TEST_PYTHON:-}" ] || candidates=("$TEST_PYTHON")
	for python in "${candidates[@]}"; do
		! has "$python" "${@:2}" || return 0
	done
	echo "clients/python: skipped $1, because a Python 3.10 or later with these modules (${*:2}) is not installed" >&2
	[ -z "${TEST_PYTHON:-}" ] || exit 1
	return 1
}

# tests ARGUMENT... runs pytest with $python. Most tests wait for processes, so several run at once.
tests() {
	cd "$here"
	if [ -z "${TEST_PROGRAMS:-}" ]; then # built here, because the workers share them
		export TEST_PROGRAMS=$here/../../bin/python-$action # two actions may run at once
		mkdir -p "$TEST_PROGRAMS"
		for program in server hapax; do # unlike go build, go run keeps the linked program in Go's cache
			go -C ../.. run -exec 'cp -f' ./cmd/$program "$TEST_PROGRAMS/$program"
		done
	fi
	unset PYTHONDONTWRITEBYTECODE # or each program that a test starts may compile all its libraries again
	local workers=
	! has "$python" xdist || workers='-n2 --dist=worksteal'
	"$python" -m pytest -q -rfEs $workers ${TEST_REPORT:+--junitxml="$TEST_REPORT"} "$@"
}

action=${1:-}
case $action in
prepare)
	prepare
	;;
which)
	if [ -n "${TEST_PYTHON:-}" ]; then
		echo "$TEST_PYTHON"
	elif [ -x "$prepared/bin/python" ]; then
		echo "$prepared/bin/python"
	fi
	;;
test)
	prepare || true # the system's Python may do for most tests
	if find_python "all tests" pytest redis; then tests "${@:2}"; fi
	;;
test-oldest) # Debian has the oldest redis-py that the package supports
	python=/usr/bin/python3
	if has "$python" pytest redis; then
		tests -k "not gevent and not memory" tests/test_{run,faults}.py
	else
		echo "clients/python: skipped the tests with the system's redis-py, because python3-redis or python3-pytest is not installed" >&2
	fi
	;;
lint)
	prepare || true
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
*)
	sed -n 2p "$0" >&2
	exit 2
	;;
esac
