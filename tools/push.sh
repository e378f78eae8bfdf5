#!/usr/bin/env bash
# push.sh REGISTRY VERSION pushes the images in bin/release as REGISTRY/hapax:VERSION, one name for all architectures,
# and the chart as REGISTRY/charts/hapax, with that image as its default. It compiles nothing.
# buildah and helm both use the credentials of `docker login`. test-deps.sh installs their pinned versions.
# It prints the names and digests as KEY=VALUE, from which the workflow makes the provenance.
set -euo pipefail
if [[ ! ${1:-} =~ ^[^/]+[.:][^/]+(/[^/]+)*$ ]]; then
	echo "REGISTRY is \"${1:-}\", so nothing is pushed. Give a host and a path, as in: make push REGISTRY=ghcr.io/OWNER" >&2
	exit 2
fi
registry=${1,,} # an owner on GitHub may have capitals, but an image may not
version=$2
cd "$(dirname "$0")/../bin/release"
sha256sum --check --quiet SHA256SUMS >&2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
manifest() { buildah-1.43.0 --storage-driver vfs --root "$work/root" --runroot "$work/run" manifest "$@" >&2; }

manifest create hapax
for file in "hapax-image-$version"-*.tar; do
	manifest add hapax "docker-archive:$file"
done
# v2s2 is Docker's format. The OCI format would lose the health check.
manifest push --all --format v2s2 --digestfile "$work/image" hapax "docker://$registry/hapax:$version"

# The chart in bin/release keeps the name that `docker load` gives the image.
tar -xzf hapax-chart-*.tgz -C "$work"
sed -i "s|^  repository: hapax .*|  repository: $registry/hapax|" "$work/hapax/values.yaml"
# With the time of an unchanged file, a repeated push sends the same bytes.
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="$work/hapax/Chart.yaml" -c hapax | gzip -9n >"$work/chart.tgz"
helm-4.2.0 push "$work/chart.tgz" "oci://$registry/charts" 2>&1 | tee "$work/chart" >&2
chart_digest=$(grep '^Digest: ' "$work/chart")

echo "image=$registry/hapax"
echo "image-digest=$(<"$work/image")"
echo "chart=$registry/charts/hapax"
echo "chart-digest=${chart_digest#* }"
