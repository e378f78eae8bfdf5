#!/usr/bin/env bash
# publish.sh TAG PROVENANCE makes a release on GitHub from bin/release. PROVENANCE is the signed statement of how these
# files were built. gh keeps the release a draft until all files have arrived.
set -euo pipefail
tag=$1
provenance=${2:-}
provenance=$(realpath -e "${provenance:?is not set. Push a tag, and its workflow publishes the release}")
notes=$("$(dirname "$0")/notes.sh" "$tag")
cd "$(dirname "$0")/../bin/release"
sha256sum --check --quiet SHA256SUMS
cp "$provenance" "hapax-${tag#v}.sigstore.json"

flags=(--verify-tag --title "Hapax ${tag#v}")
[[ $tag != *-rc.* ]] || flags+=(--prerelease)
gh release create "$tag" "${flags[@]}" --notes-file - ./* <<<"$notes"
