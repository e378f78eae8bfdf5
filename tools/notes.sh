#!/usr/bin/env bash
# notes.sh TAG prints the release's section of the changelog, for its page on GitHub. v0.11.0 and its candidates have
# the section v0.11, and v0.11.1 has one of its own. GH_REPO is the repository that the links lead to.
set -euo pipefail
cd "$(dirname "$0")/.."
tag=${1:-}
name=${tag%-rc.*}
name=${name%.0}

# GitHub shows each line break of release notes, so the lines of a paragraph or a list item are joined.
section=$(NAME=$name awk '
	/^ *```/ { fenced = !fenced }
	!fenced && /^## / { inside = $0 == "## " ENVIRON["NAME"]; next }
	!inside { next }
	{
		block = fenced || /^ *(```|\||#|$)/
		if (open && !block && !/^ *(-|[0-9]+\.) /) sub(/^ */, " ")
		else printf "\n"
		printf "%s", $0
		open = !block
	}' CHANGELOG.md)
if [[ $section != *[![:space:]]* ]]; then
	echo "CHANGELOG.md has no section \"## $name\" for the tag \"$tag\", so nothing is released." >&2
	exit 1
fi

source=https://github.com/${GH_REPO:-hapaxkv/hapax}/blob/$tag
preface='[The manual](docs/operating/install.md) says which file to take. If you skip a release, read [the steps for older releases](#older-releases).'
printf '%s\n' "$preface$section" | sed -E "s|]\(#|](CHANGELOG.md#|g; s|]\(([^):]+)\)|]($source/\1)|g"
