#!/usr/bin/env bash
# Builds the image and runs it with buildah, where no container engine is at hand
# (chroot isolation, the host's network): as the right user, with flags, with a
# file, behind a name that command lines for Redis's image carry, with its health
# check. Needs root, buildah and redis-cli. Its arguments are for the builder, such as --target backup.
set -euo pipefail
cd "$(dirname "$0")/.."
image=hapax:try
port=${PORT:-7399}
b=(buildah --storage-driver "${STORAGE_DRIVER:-vfs}")
IMAGE=$image tools/image.sh try "$@"
container=$("${b[@]}" from "localhost/$image")
log=$(mktemp)
cleanup() {
	# A server that a failed check left behind; it takes the port of the next run.
	if [[ -n ${served:-} ]] && kill "$served" 2>/dev/null; then
		wait "$served" || true
	fi
	"${b[@]}" rm "$container" >/dev/null
	"${b[@]}" rmi "localhost/$image" >/dev/null
	rm -f "$log"
}
trap cleanup EXIT

# What a check expects of the running server, or fail with its log.
expect() {
	local want=$1
	shift
	local got
	got=$("$@" 2>&1) || true
	if [[ $got != *"$want"* ]]; then
		echo "$*: got '$got', want '$want'" >&2
		cat "$log" >&2
		exit 1
	fi
	echo "ok: $*"
}

# inside COMMAND is docker exec, as the image's user or as $user.
inside() {
	"${b[@]}" run --isolation chroot ${user:+--user "$user"} "$container" -- "$@"
}

# serve ARGUMENTS runs the entry point until stop.
serve() {
	"${b[@]}" run --isolation chroot ${user:+--user "$user"} "$container" -- /hapax-server "$@" >"$log" 2>&1 &
	served=$!
	for _ in $(seq 100); do
		grep -q "Ready to accept connections" "$log" && return
		sleep 0.1
	done
	echo "it never answered" >&2
	cat "$log" >&2
	exit 1
}

stop() {
	redis-cli -p "$port" "$@" shutdown
	wait || true
}

serve --port "$port" --maxmemory 100mb
expect PONG inside /hapax-server redis-cli -p "$port" ping
expect acquired inside redis-cli -p "$port" idem order:42 begin digest attempt 600000
expect order:42 inside hapax ops list --store "127.0.0.1:$port"
expect 104857600 redis-cli -p "$port" config get maxmemory
expect /data redis-cli -p "$port" config get dir
expect yes redis-cli -p "$port" config get protected-mode
expect PONG "${b[@]}" run --isolation chroot --env HAPAX_PORT="$port" "$container" -- /hapax-server --healthcheck
pid=$(redis-cli -p "$port" info server | tr -d '\r' | sed -n 's/^process_id://p')
expect 65532 awk '/^Uid:/{print $2}' "/proc/$pid/status"
stop

root=$("${b[@]}" mount "$container")
printf 'requirepass fromfile\nport %s\n' "$port" >"$root/redis.conf"
chmod 644 "$root/redis.conf"
serve /redis.conf
expect pending redis-cli -p "$port" -a fromfile --no-auth-warning idem order:42 begin digest another 600000
stop -a fromfile --no-auth-warning

serve redis-server --port "$port"
expect PONG redis-cli -p "$port" ping
stop

# The image makes a backup, restores it into another directory, and serves it.
# Not below /data: buildah keeps volumes where they can't be seen from here.
mkdir "$root/kept" "$root/fresh"
chown 65532 "$root/kept" "$root/fresh"
serve --port "$port" --dir /kept
expect acquired redis-cli -p "$port" idem order:43 begin digest attempt 600000
stop
expect "generation 1" inside /hapax-server backup /kept /backup
expect "restored generation 1" inside /hapax-server restore /backup --dir /fresh
serve --port "$port" --dir /fresh
expect pending redis-cli -p "$port" idem order:43 begin digest another 600000
stop

# Any user id can use a new volume, and its files stay private.
expect "777 777 " stat --printf '%a ' "$root/data" "$root/backup"
user=1234 serve --port "$port" --dir /backup/other
stop
expect "640 1234" stat -c '%a %u' "$root/backup/other/MANIFEST"
user=1234 expect "chown -R 1234 /kept" inside hapax-server --port "$port" --dir /kept
user=1234 expect "chown -R 1234 /new" inside hapax gateway --listen "127.0.0.1:$port" --upstream http://127.0.0.1:1 --scope shared --dir /new

install -m 644 deploy/hapax.conf "$root"
expect "add --dir /data" inside hapax-server /hapax.conf --port "$port"
serve /hapax.conf --port "$port" --dir /data
stop

if [[ -e $root/usr/local/bin/rclone ]]; then
	inside hapax-server backup /kept /tmp/local --mirror :local:/tmp/mirror
	expect "generation 1: intact" inside hapax-server check /tmp/mirror
fi
