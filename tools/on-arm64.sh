#!/usr/bin/env bash
# on-arm64.sh COMMAND... runs a command for which Go builds for linux/arm64, and in which such programs run under qemu.
#
# Tests start programs that they have built, so `go test -exec` would not do: the kernel must know qemu. It learns that
# in a private user namespace, which needs Linux 6.7 and changes nothing outside. The command is not root there.
# QEMU_PAGESIZE=16384 or 65536 gives the programs larger pages.
set -euo pipefail
export GOARCH=arm64
# The processor of AWS Graviton 2 and Ampere Altra. qemu's default has features that are slow to emulate.
export QEMU_CPU=${QEMU_CPU:-neoverse-n1}

# shellcheck disable=SC2016 # the inner shell expands "$@"
exec unshare --user --map-root-user --mount sh -ec '
	if ! mount -t binfmt_misc none /proc/sys/fs/binfmt_misc; then
		echo "tools/on-arm64.sh needs Linux 6.7 or later, with binfmt_misc and user namespaces" >&2
		exit 1
	fi
	cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
	exec unshare --map-user=1000 --map-group=1000 "$@"' sh "$@"
