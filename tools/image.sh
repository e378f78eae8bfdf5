#!/usr/bin/env bash
# Builds the final stage of the Dockerfile from static binaries compiled here,
# on an empty base: nothing is pulled. Uses docker where its daemon answers, and
# buildah otherwise or with BUILDER=buildah. IMAGE names the result (default hapax:VERSION and hapax:latest).
# SOURCE_DATE_EPOCH is the time of its files: with buildah, the same commit gives the same layer.
# tools/image.sh [VERSION [FLAG...]]. The flags are for the builder, such as --target backup, which pulls rclone.
set -euo pipefail
cd "$(dirname "$0")/.."
version=${1:-$(tools/version.sh)}
image=${IMAGE:-hapax:$version}
flags=(--build-arg "VERSION=$version" --tag "$image")
[ -n "${IMAGE:-}" ] || flags+=(--tag hapax:latest)

# What the Dockerfile's build stage would have made.
stage=bin/image
rm -rf "$stage"
tools/image-files.sh "$stage/image" "$version"

if [ "${BUILDER:-}" != buildah ] && docker version >/dev/null 2>&1 && docker buildx version >/dev/null 2>&1; then
	docker buildx build --load --build-context "build=$stage" "${flags[@]}" "${@:2}" .
elif command -v buildah >/dev/null; then
	# The docker format keeps HEALTHCHECK, which the OCI one has no place for.
	buildah --storage-driver "${STORAGE_DRIVER:-vfs}" build --isolation chroot --format docker \
		--timestamp "${SOURCE_DATE_EPOCH:-$(date +%s)}" --build-context "build=$stage" "${flags[@]}" "${@:2}" .
else
	echo "neither a docker daemon with buildx nor buildah is here" >&2
	exit 1
fi
echo "built $image"
