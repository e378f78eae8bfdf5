#!/usr/bin/env bash
# lint-scripts.sh [--fix] [PATH...]
#
# Lints the Python, JavaScript, TypeScript, Ruby, PHP, Rust and shell files of every folder, also those that git does not
# track yet. --fix formats them, and corrects what the linters can. A PATH is from the root of the checkout.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(tools/test-cache.sh)/bin:$PWD/clients/js/node_modules/.bin:$PATH

fix='' check=--check
if [ "${1:-}" = --fix ]; then
	fix=--fix check=''
	shift
fi

# with_language FILE prints "LANGUAGE ./FILE", or nothing if the file is no script.
with_language() {
	local language='' first=''
	case $1 in
	clients/python/*.py | clients/python/*.pyi | clients/js/*[jt]s) ;; # `make lint-clients` has them, with their types
	*.py | *.pyi) language=python ;;
	*.[jt]s | *.[cm][jt]s) language=node ;;
	*.rb | *.ru) language=ruby ;;
	*.php) language=php ;;
	*.rs) language=rust ;;
	*.sh) language=shell ;;
	*)
		read -r -n 80 first <"$1" || true
		case $first in
		'#!'*python*) language=python ;;
		'#!'*[/\ ]sh* | '#!'*bash*) language=shell ;;
		esac
		;;
	esac
	[ -z "$language" ] || echo "$language ./$1"
}

failed=0
run() { "$@" || failed=1; }

lint_python() {
	local python options=(--quiet --no-cache --config clients/python/pyproject.toml)
	python=$(clients/python/check.sh which)
	run "$python" -m ruff format "${options[@]}" $check "$@"
	run "$python" -m ruff check "${options[@]}" $fix "$@"
}

lint_node() {
	[ -d clients/js/node_modules ] || make clients/js/node_modules
	run prettier --config clients/js/package.json --log-level warn "${check:---write}" "$@"
	run eslint --config clients/js/eslint.scripts.mjs --max-warnings 0 $fix "$@"
}

lint_php() {
	local rules=(--standard=PSR12 '--exclude=PSR1.Files.SideEffects,PSR1.Classes.ClassDeclaration')
	[ -z "$fix" ] || phpcbf -q "${rules[@]}" "$@" || true # it also fails if it has corrected everything
	run phpcs "${rules[@]}" "$@"
}

lint_ruby() { run rubocop --disable-pending-cops --format emacs ${fix:+--autocorrect} "$@"; }
lint_rust() { run rustfmt --edition 2024 $check "$@"; }
lint_shell() { run shellcheck --severity=warning "$@"; }

paths=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard --error-unmatch -- "${@:-.}")
scripts=$(while read -r file; do [ ! -f "$file" ] || with_language "$file"; done < <(grep -vxFf tools/unlinted.txt <<<"$paths"))

for language in python node ruby php rust shell; do
	files=()
	while read -r its_language file; do
		[ "$its_language" != $language ] || files+=("$file")
	done <<<"$scripts"
	((${#files[@]} == 0)) || "lint_$language" "${files[@]}"
done
((failed == 0)) || echo "Some scripts fail their linters. tools/lint-scripts.sh --fix corrects what it can." >&2
exit $failed
