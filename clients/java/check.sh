#!/usr/bin/env bash
# check.sh test [ARGUMENT...] | test-at END | test-across | test-starter | test-example | test-kotlin | bench | lint | format
#
# The arguments of `test` go to Maven. END is that of tools/versions.sh. The formatter covers all Java in the repository.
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
	local version=2.0.0 cache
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

# version_at END PACKAGE prints a version of tools/versions.txt for Maven, whose word for the latest is RELEASE.
version_at() { tools/versions.sh "$1" maven "$2" | sed 's/^latest$/RELEASE/'; }

# run_at END [ARGUMENT...] runs tests with the JVM and the libraries of that end. The classes stay as a release compiles
# them, because users get those.
run_at() {
	local jdk package versions=()
	jdk=$(tools/runtime.sh "$1" openjdk)
	for package in $(tools/versions.sh "$1" maven | cut -d ' ' -f 1); do
		versions+=("-D$package.version=$(version_at "$1" "$package")")
	done
	maven surefire:test "$test_jvm" -Djvm="$jdk/java" "${versions[@]}" "${@:2}"
}

# test_starter PHASE [ARGUMENT...] builds the library and its starter up to that phase of Maven, with the starter's tests.
test_starter() {
	export HAPAX_SERVER=$here/target/example-server
	mkdir -p "$here/target"
	go run -exec 'cp -f' ./cmd/server "$HAPAX_SERVER"
	mvn --batch-mode --quiet --file "$here/all.xml" "$test_jvm" -Dtest=StarterTest -Dsurefire.failIfNoSpecifiedTests=false "$@"
}

case ${1:-} in
test)
	maven test "$test_jvm" "${@:2}"
	;;
test-at)
	maven test-compile
	if [ "$2" = oldest ]; then
		run_at oldest -DwithoutSpring
		run_at oldest -Dtest=SpringStoreTest,DeadConnectionsTest,FailoverTest \
			-Djedis.version="$(version_at oldest spring-jedis)" -Dlettuce.version="$(version_at oldest spring-lettuce)"
	else
		run_at "$2"
	fi
	jdk=$(tools/runtime.sh "$2" openjdk)
	test_starter test -Djvm="$jdk/java" -Dspring-boot.version="$(version_at "$2" spring-boot)"
	;;
test-across)
	maven test-compile
	data=$(mktemp -d)
	trap 'rm -rf "$data"' EXIT
	across=(-Dtest=AcrossVersions "-Dacross.dir=$data")
	run_at oldest "${across[@]}" -Dacross.store=oldest
	run_at newest "${across[@]}" -Dacross.store=newest -Dacross.replay=oldest
	run_at oldest "${across[@]}" -Dacross.replay=newest
	;;
test-kotlin)
	maven test "$test_jvm" -Pkotlin -Dtest=KotlinTest
	;;
test-starter | test-example) # the second goes on to examples/kafka, as a project outside the checkout that uses the installed starter
	test_starter install
	[ "$1" = test-example ] || exit 0
	project=$(mktemp -d)
	trap 'rm -rf "$project"' EXIT
	cp -r examples/kafka/{pom.xml,src} "$project"
	isolated_java "$project/bin/java"
	mvn --batch-mode --quiet --file "$project/pom.xml" test "$test_jvm" -Djvm="$project/bin/java"
	;;
bench) # with the optimizing compiler, as in a service
	maven test -Dtest=LargeCost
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
