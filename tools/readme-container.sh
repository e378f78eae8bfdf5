#!/usr/bin/env bash
# Runs the README's commands for a container, and its first example. The example's retry must still get the stored result
# after a restart, after a crash, and from a new container. Needs Docker, redis-cli and the port 6379.
set -euo pipefail
cd "$(dirname "$0")/.."
build=$(grep -m 1 '^docker build ' README.md)
run=$(grep -m 1 '^docker run ' README.md)
example=$(sed -n '/^\$ redis-cli /,${/^```/q;p;}' README.md)
: "${example:?README.md has no example with redis-cli}"
retry="\$ ${example##*\$ }"

if docker container inspect hapax &>/dev/null || docker volume inspect hapax &>/dev/null; then
	echo "A container or volume named hapax exists, and this test would delete it. Run the test on another machine." >&2
	exit 1
fi
cleanup() {
	docker logs hapax || true
	docker rm --force hapax
	docker volume rm hapax
}

# expect TRANSCRIPT waits for the server, runs the lines that begin with $, and compares the replies with the other lines.
expect() {
	for _ in $(seq 60); do
		docker exec hapax /hapax-server --healthcheck && break
		sleep 0.5
	done
	sed -n 's/^\$ redis-cli //p' <<<"$1" | xargs -L 1 redis-cli --no-raw | diff <(grep -v '^\$ ' <<<"$1") -
}

sh -xc "$build"
trap cleanup EXIT
sh -xc "$run"
expect "$example"
for restart in "docker restart hapax" "docker kill hapax && docker wait hapax && docker start hapax" "docker rm --force hapax && $run"; do
	sh -xc "$restart"
	expect "$retry"
done
