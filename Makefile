# Hapax: `make run` and `make test` are all that most people need.

GO      ?= go
TOOL     = $(GO) tool -modfile=tools/go.mod
VERSION ?= $(shell tools/version.sh)
LDFLAGS  = -s -w -X main.version=$(VERSION)
BIN      = bin/hapax-server
PORT    ?= 6379
DATA    ?= data
FUZZTIME ?= 3s
MODULES  = . e2e bench conformance httpidem/frameworks
SYSTEMS  = linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# Everything is compiled with the same flags, so that tests, linters and builds share what is
# in the compiler's cache. Only the race detector needs C.
export CGO_ENABLED = 0
USER_FLAGS := $(shell $(GO) env GOFLAGS)
export GOFLAGS := $(filter-out -trimpath -pgo=%,$(USER_FLAGS)) -trimpath -pgo=off
race e2e-race: export CGO_ENABLED = 1

# With the profile (see `make profile`), every package is compiled a second time. So only the programs that
# people run use it. A make that a test starts inherits -pgo=off.
PGO   = $(or $(lastword $(filter -pgo=%,$(USER_FLAGS))),-pgo=auto)
BUILD = $(GO) build $(PGO) -ldflags '$(LDFLAGS)'
image image-try release: export GOFLAGS += $(PGO)

# Most unit tests have a small heap, which Go would collect all the time.
UNIT_TEST = GOGC=400 $(GO) test

# The tests of clients keep their servers' files in memory. Those of the server use the disk.
IN_MEMORY = TMPDIR='$(shell tools/memory-dir.sh)'

# With an empty cache, a test that compiles a program shares the processors with all other compilers.
# go test would also run a part of vet, which is in `make lint`.
PATIENT = -timeout 25m -vet=off

# The lines of the file as one pattern for -run and -skip.
SLOW = $(shell grep '^Test' tools/slow-tests.txt | sed 's,/,$$/^,g; s,.*,^&$$,' | paste -s -d '|' -)

# The beginning of a PATH. Redis is first, because Valkey installs a redis-server too.
SERVERS = $(if $(REDIS),$(abspath $(REDIS)):)$(if $(VALKEY),$(abspath $(VALKEY)):)

.DEFAULT_GOAL := build
.PHONY: build build-server run demo console pictures test test-slow test-units test-e2e test-python test-js test-conformance test-bench test-httpidem/frameworks long newer-redis race e2e-race kill sim prove fuzz lint fmt fmt-check vet tidy-check cross check bench profile bench-compare manifests image image-try release clean

build: build-server ## hapax-server and hapax, static, in bin/
	$(BUILD) -o bin/hapax ./cmd/hapax

build-server:
	$(BUILD) -o $(BIN) ./cmd/server

run: build-server ## build and serve on 6379, data in ./data
	@mkdir -p $(DATA)
	$(BIN) --port $(PORT) --dir $(DATA)

demo: build-server ## a payment, retries, a crash, and one charge
	$(BIN) demo
	@echo 'To see live traffic and a stuck payment in a browser: make console'

console: ## the console, with a payment that needs a person, and webhooks whose service goes down
	$(BUILD) -o bin/hapax ./cmd/hapax
	bin/hapax console --demo

pictures: ## every page of the console in bin/pictures, and the picture of the README; needs chromium, and 2 minutes
	@mkdir -p bin/pictures docs/img
	cd e2e && HAPAX_REQUIRE_CHROMIUM=1 HAPAX_PICTURES=$(CURDIR)/bin/pictures $(GO) test -count=1 -run TestConsolePictures .
	cp bin/pictures/overview-wide-light.png docs/img/console.png

# Some parts compute and others mostly wait, so three run at once, the longest first.
test: ## the tests of every module, but for those of test-slow
	$(MAKE) --no-print-directory -j3 test-e2e test-units test-python test-js test-conformance test-bench test-httpidem/frameworks

# The guides run make themselves, which must not inherit -j.
test-units: ## the tests of the main module
	MAKEFLAGS= $(UNIT_TEST) $(PATIENT) -p 3 -parallel 4 ./...

# The other modules build the server themselves, which go test's cache can't see.
test-e2e: ## the end-to-end tests
	cd e2e && $(GO) test $(PATIENT) -count=1 -parallel 8 -skip '$(SLOW)' ./...

test-conformance test-httpidem/frameworks:
	cd $(@:test-%=%) && $(IN_MEMORY) $(UNIT_TEST) $(PATIENT) -count=1 ./...

test-bench:
	cd bench && $(GO) test $(PATIENT) -count=1 -skip '$(SLOW)' ./...

test-slow: ## the tests in tools/slow-tests.txt, and the Python package with the oldest redis-py
	cd e2e && $(GO) test $(PATIENT) -count=1 -parallel 6 -run '$(SLOW)' .
	cd bench && $(GO) test $(PATIENT) -count=1 -run '$(SLOW)' .
	$(IN_MEMORY) clients/python/check.sh test-oldest

test-python: ## the tests of clients/python; it says what it skips
	$(IN_MEMORY) clients/python/check.sh test

test-js: ## the tests of clients/js, and of all languages on one store; it says what it skips
	$(IN_MEMORY) clients/js/check.sh test

# The packages whose tests ask for their size.
SHORTENED = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/ .*testsize/ { print $$1 }')

long: export HAPAX_LONG = 1
long: export HAPAX_SEED := $(or $(HAPAX_SEED),$(shell date +%s))
long: ## the tests that `make test` shortens, at their full size and with a new seed; LONG=PACKAGES for some
	$(UNIT_TEST) $(PATIENT) $(or $(LONG),$(SHORTENED))
	$(if $(LONG),,cd conformance && $(UNIT_TEST) $(PATIENT) -count=1 -run TestHTTPIdem .)
	$(if $(LONG),,cd e2e && $(GO) test $(PATIENT) -count=1 -parallel 8 .)

# newer-redis runs all tests of its package, but for those without an oracle and those that expect Redis 7.
NO_ORACLE = ^Test(TCP|Memory|Crash|CrashBehindSnapshots|SnapshotsBetweenSteps|ScanWalk)$$
REDIS_7   = ^Test(Differential|EventsAsInRedis|IntegerSetsAsInRedis|RandomPrograms)$$|^TestWatchAsInRedis$$/^all$$

newer-redis: ## the comparisons that need Redis 8.8 and Valkey 9.1, with the servers in the directories REDIS and VALKEY
	PATH='$(SERVERS)'"$$PATH" HAPAX_REQUIRE_ORACLE=1 HAPAX_REQUIRE_NEWER=1 $(UNIT_TEST) -count=1 -parallel 4 ./internal/testkit/transcript \
		-skip '$(NO_ORACLE)|$(REDIS_7)'

race: ## the unit tests and scripts under the race detector, RACE=PACKAGES for some
	$(UNIT_TEST) -race $(or $(RACE),./...)

e2e-race: ## the end-to-end tests against a server built with the race detector, or those that match RUN
	cd e2e && HAPAX_E2E_RACE=1 $(GO) test -count=1 -parallel 6 -run '$(RUN)' ./...

kill: ## SIGKILL, power cuts and failing nodes under load, CYCLES times for each backend, number of loops and file system
	cd e2e && HAPAX_KILL_CYCLES=$(or $(CYCLES),50) $(GO) test -count=1 -run 'TestKill|TestPowerCut|TestCluster' -v -timeout 0 .

sim: ## the crash simulation: SEEDS random runs and every script; WHOLE=1 for every crash point; SEED=N again (RUN=TestRandomSecrets for that one)
	cd internal/testkit/sim && $(GO) test -count=1 -timeout 0 $(if $(SEED),-run '^$(or $(RUN),TestRandom)$$' -v -show -seed $(SEED),-seeds $(or $(SEEDS),1000) -first $(or $(FIRST),1) $(if $(WHOLE),-whole))

prove: ## break each promise in a copy of the tree and see its test fail, ONLY=text for some, COMMIT=HASH for that commit's part; minutes
	HAPAX_PROVE_COMMIT='$(COMMIT)' HAPAX_PROVE="$(or $(ONLY),1)" $(GO) test ./internal/testkit/lint -run 'TestMutationsApply|TestEveryBreakIsSeen' -v -timeout 60m

fuzz: ## each fuzz target for FUZZTIME, from its committed seeds
	tools/fuzz.sh $(FUZZTIME)

lint: vet ## staticcheck over every module, ruff and mypy over clients/python, prettier, eslint and tsc over clients/js
	clients/js/check.sh lint
	clients/python/check.sh lint
	@for m in $(MODULES); do echo "== staticcheck ($$m)"; (cd $$m && $(GO) tool -modfile=$(CURDIR)/tools/go.mod staticcheck ./...) || exit 1; done

vet:
	@for m in $(MODULES); do (cd $$m && $(GO) vet ./...) || exit 1; done

fmt: ## goimports over every Go file, and prettier over clients/js
	clients/js/check.sh format
	$(TOOL) goimports -local github.com/hapaxkv/hapax -w $$(git ls-files '*.go')

fmt-check:
	@out=$$($(TOOL) goimports -local github.com/hapaxkv/hapax -l $$(git ls-files '*.go')) || exit 1; \
	if [ -n "$$out" ]; then echo "not formatted (make fmt):"; echo "$$out"; exit 1; fi

tidy-check: ## go.mod and go.sum are what the code needs, no more
	@for m in $(MODULES); do (cd $$m && $(GO) mod tidy -diff) || exit 1; done

# vet compiles what is imported, and checks the rest and the tests.
cross: ## everything compiles for each system we name, its tests too, or for CROSS=SYSTEMS
	@for target in $(or $(CROSS),$(SYSTEMS)); do \
		echo "== $$target"; \
		GOOS=$${target%/*} GOARCH=$${target#*/} $(GO) vet ./... || exit 1; \
	done

check: fmt-check tidy-check lint build cross test-slow long race e2e-race fuzz ## everything beside `make test`; CI runs most of it

bench: build ## measure and rewrite docs/performance.md, with the servers in the directories REDIS and VALKEY; GROUP=Gateway for one group of it; BEFORE=BINARY beside another build; ONLY='GET P16' for other rows; ARGS for flags
	$(GO) -C bench build -o ../bin/bench .
	PATH='$(SERVERS)'"$$PATH" exec bin/bench -hapax $(BIN) -page . -before '$(BEFORE)' -only '$(ONLY)' -group '$(GROUP)' $(ARGS)

profile: ## renew default.pgo, by which Go optimizes both programs; some minutes
	tools/profile.sh

bench-compare: ## Go benchmarks of the working tree against REF: make bench-compare REF=main PKG=./internal/wal
	tools/bench-compare.sh $(or $(REF),HEAD) $(or $(PKG),./internal/...)

manifests: ## write deploy/kubernetes anew from the Helm chart; needs helm
	tools/manifests.sh deploy/kubernetes

image: ## a container image from the local static binary, no registry needed
	tools/image.sh $(VERSION)

image-try: ## build the image and run it with buildah: flags, a file, health check, user
	tools/image-try.sh

release: ## in bin/release: archives for every system, Debian packages, the Helm chart, the Python wheel, the npm archive, checksums, and the image if a builder is there
	tools/release.sh $(VERSION) $(SYSTEMS)

clean:
	rm -rf bin
