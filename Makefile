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
# in the compiler's cache. Only the race detector needs C. No program keeps its debug information, so the compiler
# need not make it. The tag leaves out Gin's MessagePack, which is half of Gin's code.
export CGO_ENABLED = 0
USER_FLAGS := $(shell $(GO) env GOFLAGS)
OWN_FLAGS   = -trimpath -gcflags=all=-dwarf=false -tags=nomsgpack
export GOFLAGS := $(OWN_FLAGS) $(filter-out $(OWN_FLAGS) -pgo=%,$(USER_FLAGS)) -pgo=off
race e2e-race: export CGO_ENABLED = 1

# With the profile (see `make profile`), every package is compiled a second time. So only the programs that
# people run use it. A make that a test starts inherits -pgo=off.
PGO   = $(or $(lastword $(filter -pgo=%,$(USER_FLAGS))),-pgo=auto)
BUILD = $(GO) build $(PGO) -ldflags '$(LDFLAGS)'
image image-try release: export GOFLAGS += $(PGO)

# What `make test-deps` installs.
CACHE := $(shell tools/test-cache.sh)
export PATH := $(CACHE)/node/bin:$(CACHE)/helm/bin:$(PATH):/usr/sbin:/sbin
WITH_PYTHON = TEST_PYTHON="$$($(CURDIR)/clients/python/check.sh which)"

# The compiler, the linker and most unit tests have a small heap, which Go would collect all the time.
FEWER_GCS = GOGC=400
UNIT_TEST = $(FEWER_GCS) $(GO) test

# The tests of clients keep their servers' files in memory. Those of the server use the disk.
IN_MEMORY = TMPDIR='$(shell tools/memory-dir.sh)'

# With an empty cache, a test that compiles a program shares the processors with all other compilers.
# go test would also run a part of vet, which is in `make lint`.
PATIENT = -timeout 25m -vet=off $(TEST_JSON)

# The lines of a file as one pattern for -run and -skip, and the packages that have a slow test.
PATTERN       = $(shell grep '^Test' tools/$(1) | sed 's,/,$$/^,g; s,.*,^&$$,' | paste -s -d '|' -)
SLOW          = $(call PATTERN,slow-tests.txt)
QUICK_E2E     = $(call PATTERN,quick-e2e.txt)
SLOW_PACKAGES = $$(names=$$(grep '^Test' tools/slow-tests.txt | cut -d / -f 1 | paste -s -d '|' -); \
	grep -lsE "^func ($$names)\(" $$($(GO) list -find -f '{{.Dir}}/*_test.go' ./...) | sed 's,/[^/]*$$,,' | uniq)

# The beginning of a PATH. Redis is first, because Valkey installs a redis-server too.
SERVERS = $(if $(REDIS),$(abspath $(REDIS)):)$(if $(VALKEY),$(abspath $(VALKEY)):)$(if $(KVROCKS),$(abspath $(KVROCKS)):)

.DEFAULT_GOAL := build
.PHONY: build build-server run demo console pictures test test-slow test-deps prepare-go prepare-modules prepare-python prepare-js test-kubernetes test-units test-e2e test-python test-python-oldest test-js test-conformance test-bench test-httpidem/frameworks long newer-redis race e2e-race kill sim prove fuzz lint fmt fmt-check vet tidy-check cross check bench profile bench-compare manifests image image-try release clean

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

# The parts start in this order, three at once. Conformance and the frameworks are far apart, because both compile Gin.
# A part that is in both suites runs its quick tests, or with ONLY_SLOW=1 the others.
# What fails to prepare fails again in its part, and is then in the summary.
SUITE = $(GO) run ./internal/testkit/suite $(MAKE)

test: ## the tests of the main module and of the packages, and some end-to-end tests; it ends with a summary
	-@$(MAKE) -s -k -j4 prepare-go prepare-modules prepare-python prepare-js
	@$(SUITE) test-units test-js test-e2e test-python

test-slow: ## all other tests, and the Python package with the oldest redis-py
	-@$(MAKE) -s prepare-python
	@ONLY_SLOW=1 $(SUITE) test-e2e test-units test-conformance test-bench test-python test-python-oldest test-httpidem/frameworks

test-deps: ## install the programs that some tests need, with apt-get and micromamba
	tools/test-deps.sh

# A go command does not wait for another one that compiles the same package. So with an empty cache,
# each part would compile the standard library and the server, if this had not done it. go run keeps a linked program
# in the cache, and the tests copy it from there.
prepare-go:
	@echo 'Compiling what the tests share'
	$(FEWER_GCS) $(GO) list -export ./cmd/... ./internal/testkit/... net/http/httptest testing/synctest testing/internal/testdeps \
		github.com/stretchr/testify/require >/dev/null
	for program in ./cmd/server ./cmd/hapax ./internal/testkit/pace/paced; do $(FEWER_GCS) $(GO) run -exec true $$program || exit 1; done

# Listing the packages downloads the modules that they are in, while prepare-go compiles.
prepare-modules:
	for m in . e2e; do $(GO) -C $$m list -deps -test ./... >/dev/null || exit 1; done

prepare-python prepare-js:
	clients/$(@:prepare-%=%)/check.sh prepare

# The guides run make themselves, which must not inherit its flags.
test-units: ## the tests of the main module
	MAKEFLAGS= $(UNIT_TEST) $(PATIENT) -p 3 -parallel 4 $(if $(ONLY_SLOW),-run '$(SLOW)' $(SLOW_PACKAGES),-skip '$(SLOW)' ./...)

# The other modules build the server themselves, which go test's cache can't see.
test-e2e: ## the end-to-end tests
	cd e2e && $(WITH_PYTHON) $(GO) test $(PATIENT) -count=1 -parallel 6 $(if $(ONLY_SLOW),-skip '$(QUICK_E2E)|^TestKubernetes',-run '$(QUICK_E2E)') .

test-conformance test-httpidem/frameworks:
	cd $(@:test-%=%) && $(IN_MEMORY) $(UNIT_TEST) $(PATIENT) -count=1 ./...

test-bench:
	cd bench && $(GO) test $(PATIENT) -count=1 ./...

test-python: ## the tests of clients/python; it installs their packages
	$(IN_MEMORY) clients/python/check.sh test -m '$(if $(ONLY_SLOW),,not )slow'

test-python-oldest:
	$(IN_MEMORY) clients/python/check.sh test-oldest

test-js: ## the tests of clients/js, and of all languages on one store; it installs their packages
	$(IN_MEMORY) $(WITH_PYTHON) clients/js/check.sh test

test-kubernetes: ## the Helm chart in a real API server, which `make test-deps` installs
	cd e2e && PATH='$(CACHE)/kubernetes/bin':"$$PATH" HAPAX_REQUIRE_KUBERNETES=1 $(GO) test $(PATIENT) -count=1 -parallel 6 -run '^TestKubernetes' .

# The packages whose tests ask for their size.
SHORTENED = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/ .*testsize/ { print $$1 }')

long: export HAPAX_LONG = 1
long: export HAPAX_SEED := $(or $(HAPAX_SEED),$(shell date +%s))
long: ## the tests that `make test` shortens, at their full size and with a new seed; LONG=PACKAGES for some
	$(UNIT_TEST) $(PATIENT) $(or $(LONG),$(SHORTENED))
	$(if $(LONG),,cd conformance && $(UNIT_TEST) $(PATIENT) -count=1 -run TestHTTPIdem .)
	$(if $(LONG),,cd e2e && $(WITH_PYTHON) $(GO) test $(PATIENT) -count=1 -parallel 8 .)

# newer-redis runs all tests of its package, but for those without an oracle and those that expect Redis 7.
NO_ORACLE = ^Test(TCP|Memory|Crash|CrashBehindSnapshots|SnapshotsBetweenSteps|ScanWalk)$$
REDIS_7   = ^Test(Differential|EventsAsInRedis|IntegerSetsAsInRedis|RandomPrograms)$$|^TestWatchAsInRedis$$/^all$$

newer-redis: REDIS ?= $(CACHE)/redis/bin
newer-redis: VALKEY ?= $(CACHE)/valkey/bin
newer-redis: ## the comparisons with Redis 8.8 and Valkey 9.1, from `make test-deps` or in the directories REDIS and VALKEY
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

bench: build ## measure and rewrite docs/performance.md, with the servers in the directories REDIS, VALKEY and KVROCKS; GROUP=Gateway for one group of it; BEFORE=BINARY beside another build; ONLY='GET P16' for other rows; ARGS for flags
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
