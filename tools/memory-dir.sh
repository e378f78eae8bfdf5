#!/usr/bin/env bash
# Prints a directory for the temporary files of tests that are not about the disk. In memory, a server's synced write
# takes a sixth of the processor time, and a busy disk delays nothing. In a container /dev/shm is often too small.
dir=/dev/shm
free_kb=$(df -Pk $dir 2>/dev/null | awk 'NR == 2 { print $4 }')
if [ "${free_kb:-0}" -lt $((4 << 20)) ] || [ ! -w $dir ] || grep -qs " $dir .*noexec" /proc/mounts; then
	dir=${TMPDIR:-/tmp}
fi
echo "$dir"
