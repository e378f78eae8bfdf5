#!/usr/bin/env bash
# check.sh test [ARGUMENT...] | test-oldest | test-starter | test-example | test-kotlin | lint | format
#
# The arguments of `test` go to Maven. The formatter covers all Java in the repository.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../.."

# These JVMs end before the optimizing compiler would pay off.
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
export MAVEN_OPTS="${quick[*]} ${MAVEN_OPTS:-}"

# Java ignores TMPDIR, by which the Makefile keeps the files of tests in memory.
test_jvm="-DargLine=${quick[*]} -Djava.io.tmpdir=${TMPDIR:-/tmp}"

maven() { mvn --batch-mode --quiet --file "$here/pom.xml" "$@"; }

formatter() {
	local version=1.28.0 cache # later versions do not run on Java 17
	cache=$(tools/test-cache.sh)
	local jar=$cache/google-java-format-$version-all-deps.jar
	[ -e "$jar" ] || maven org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy -DoutputDirectory="$cache" \
		-Dartifact=com.google.googlejavaformat:google-java-format:$version:jar:all-deps
	git ls-files -z --cached --others --exclude-standard '*.java' | xargs -0 java "${quick[@]}" -jar "$jar" "$@"
}

# isolated_java PATH writes a java that runs in a network namespace of its own, where the system allows that.
# Kafka's test broker listens on all addresses, and has no setting against it.
isolated_java() {
	local command='java "$@"'
	if unshare -rn ip link set lo up 2>/dev/null; then
		command="unshare -rn sh -c 'ip link set lo up && exec $command' $command"
	fi
	mkdir -p "$(dirname "$1")"
	printf '#!/bin/sh\nexec %s\n' "$command" >"$1"
	chmod +x "$1"
}

case ${1:-} in
test)
	maven test "$test_jvm" "${@:2}"
	;;
test-oldest) # compiles as for a release, and runs with the Redis clients of Spring Boot 3.2
	maven test-compile
	maven surefire:test "$test_jvm" -Djedis.version=5.0.2 -Dlettuce.version=6.3.2.RELEASE \
		-Dtest='FaultsTest#aLostReply*+aLongWrite*,FailoverTest#operationsFollow*'
	;;
test-kotlin)
	maven test "$test_jvm" -Pkotlin -Dtest=KotlinTest
	;;
test-starter | test-example) # the second goes on to examples/kafka, as a project outside the checkout that uses the installed starter
	export HAPAX_SERVER=$here/target/example-server
	mkdir -p "$here/target"
	go run -exec 'cp -f' ./cmd/server "$HAPAX_SERVER"
	mvn --batch-mode --quiet --file "$here/all.xml" install "$test_jvm" -Dtest=StarterTest -Dsurefire.failIfNoSpecifiedTests=false
	[ "$1" = test-example ] || exit 0
	project=$(mktemp -d)
	trap 'rm -rf "$project"' EXIT
	cp -r examples/kafka/{pom.xml,src} "$project"
	isolated_java "$project/bin/java"
	mvn --batch-mode --quiet --file "$project/pom.xml" test "$test_jvm" -Djvm="$project/bin/java"
	;;
lint)
	if ! formatter --dry-run --set-exit-if-changed; then
		echo 'These files are not formatted. Run make fmt.' >&2
		exit 1
	fi
	# Error Prone uses the internals of the compiler.
	for package in api code comp file main model parser processing tree util; do
		MAVEN_OPTS+=" --add-opens=jdk.compiler/com.sun.tools.javac.$package=ALL-UNNAMED"
	done
	# With --quiet, Maven would fail without showing the warnings.
	mvn --batch-mode --file "$here/pom.xml" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -Plint test-compile
	;;
format)
	formatter --replace
	;;
*)
	sed -n 2p "$here/check.sh" >&2
	exit 2
	;;
esac
