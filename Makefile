# A short front for CMake. Targets install the packages that they need (Debian 12 and 13).
# `make help` prints the lines that begin with ##.
PRESET  ?= release
BUILD   ?= build/$(PRESET)
PREFIX  ?= /usr/local
SECONDS ?= 60
ROUNDS  ?= 1000
SEEDS   ?= 200
IMAGE   ?= torc
# WERROR=ON makes warnings errors. A build folder keeps its choice, because a change compiles everything again.
WERROR  ?= $(or $(shell sed -n 's/^TORC_WERROR:[A-Z]*=//p' $(BUILD)/CMakeCache.txt 2>/dev/null),OFF)
# The level of -g, which a build folder keeps too. 1 has only lines, and compiles faster. Packages have plain -g.
DEBUG_LEVEL ?= $(shell sed -n 's/^TORC_DEBUG_LEVEL:[A-Z]*=//p' $(BUILD)/CMakeCache.txt 2>/dev/null || echo 1)
ifneq ($(filter package,$(MAKECMDGOALS)),)
DEBUG_LEVEL =
endif

# A new build folder uses ccache where it is installed. CCACHE_DISABLE=1 turns it off.
ifneq ($(shell command -v ccache 2>/dev/null),)
export CMAKE_C_COMPILER_LAUNCHER ?= ccache
export CMAKE_CXX_COMPILER_LAUNCHER ?= ccache
# All clones share their objects, except where a debugger or gcov needs this clone's paths.
ifeq ($(DEBUG_LEVEL)$(filter debug coverage,$(PRESET) $(MAKECMDGOALS)),1)
export CCACHE_BASEDIR ?= $(CURDIR)
export CCACHE_NOHASHDIR ?= 1
endif
endif

## Build and run
.PHONY: build
build: configure ## torcd and torc, in build/release
	cmake --build $(BUILD) --target programs

.PHONY: configure
configure:
	tools/deps build
ifeq ($(PRESET),arm64)
	tools/deps arm64
	tools/sysroot build/arm64-sysroot
endif
	@cmake --preset $(PRESET) -B $(BUILD) -DCMAKE_INSTALL_PREFIX=$(PREFIX) -DTORC_WERROR=$(WERROR) \
	  -DTORC_DEBUG_LEVEL=$(DEBUG_LEVEL) --log-level=WARNING || \
	  { echo "docs/reference/server.md lists what the build needs. To run Torc in containers instead: make docker-run" >&2; exit 1; }

.PHONY: run
run: build ## three nodes as one cluster, until Ctrl-C (ARGS passes flags of torcd; CLUSTER_PORT=7500 chooses other ports)
	@echo
	@TORC_BUILD=$(BUILD) exec tools/cluster run $(ARGS)

.PHONY: dev-cluster
dev-cluster: build ## the same three nodes in the background; returns when they serve
	@echo
	@TORC_BUILD=$(BUILD) tools/cluster dev $(ARGS)

.PHONY: stop-cluster
stop-cluster: ## ends the three nodes, and keeps their data
	@tools/cluster down

.PHONY: run-one
run-one: build ## a single torcd, until Ctrl-C (ARGS="--port 7500")
	@echo
	@TORC_BUILD=$(BUILD) exec tools/cluster one $(ARGS)

## Test
# The tiers of a target. Suites that SUITES names run whole in `make test`, whatever their tiers.
tiers_of_suites = $(sort $(shell sed -sn '2s/^. tiers://p' $(wildcard $(SUITES:%=test/suites/%)) </dev/null))
test: TIERS = $(if $(SUITES),$(tiers_of_suites),quick)
test-faults test-core: TIERS = faults
test-core: SUITES = unit cluster_upgrade crash heal
test-core: export UNTIMED = 1
test-ecosystem: TIERS = ecosystem
test-all soak: TIERS = $(if $(SUITES),$(tiers_of_suites),quick faults ecosystem)
# The figure is stated once, in the README's line for `make test`.
test_duration = $(shell sed -n 's/^make test .*: //p' README.md)
# Only some suites run released or sanitized builds, or a current Redis or Valkey. The quick tier needs none of these.
suites_with = $(shell grep -lsE '$(1)' $(addprefix test/suites/,$(or $(SUITES),*)))

# Without the packages of the other two tiers, their tests are skipped and say why.
define prepare_tiers
	@echo "make $@: installs what is missing of: $$(tools/deps --names test $(TIERS) | sort -u | xargs)"
	@tools/deps test
	@tools/deps test $(TIERS) || echo "make $@: tests that need what is missing will be skipped"
	$(if $(filter ecosystem,$(TIERS)),-test/fetch)
	$(if $(and $(filter faults,$(TIERS)),$(call suites_with,^import releases|OLD_TORC)),test/build-releases)
	$(if $(and $(filter-out quick,$(TIERS)),$(call suites_with,^import current|valkey-)),test/fetch-peers)
	$(if $(and $(filter faults,$(TIERS)),$(call suites_with,ASAN_BUILD)),@$(MAKE) --no-print-directory build PRESET=asan BUILD=build/asan)
	@$(MAKE) --no-print-directory all $(if $(filter-out quick,$(TIERS)),,TARGETS=quick_programs)
	$(if $(and $(filter faults,$(TIERS)),$(call suites_with,torc-sim-planted)),cmake --build $(BUILD) --target torc-sim-planted)
endef

.PHONY: all
all: TARGETS =
all: configure
	tools/deps test
	cmake --build $(BUILD)$(TARGETS:%= --target %)

.PHONY: test test-core test-faults test-ecosystem test-all
test: ## unit tests, the simulator, real servers and clusters; no root (SUITES="unit cli" picks some)
test-core: ## the part of the faults tier that CI runs: upgrades, crashes, healing
test-faults: ## real processes under faults, what is timed, and upgrades from the last release; much of it needs root
test-ecosystem: ## other projects' libraries and tools, the browser, packages, pods; installs 2 GB
test-all: ## the three tiers
test test-core test-faults test-ecosystem test-all:
	$(if $(SUITES),,$(if $(filter test,$@),@echo "make test: takes $(test_duration)"))
	$(prepare_tiers)
	TORC_BUILD=$(BUILD) test/run $(TIERS:%=--tier %) $(SUITES)

.PHONY: test-changed
test-changed: configure ## the quick tests of the folders that differ from main (SINCE=HEAD~3 names another commit)
	tools/deps test
	TORC_BUILD=$(BUILD) test/changed $(SINCE)

.PHONY: test-arm
test-arm: build ## an arm64 build under qemu-user: unit tests, released data, a cluster of both architectures (SUITES="released mixed")
	tools/deps test
	@$(MAKE) --no-print-directory build PRESET=arm64 BUILD=build/arm64
	$(if $(filter unit,$(or $(SUITES),unit)),cmake --build build/arm64 --target units)
	NATIVE_TORCD=$(abspath $(BUILD))/torcd TORC_BUILD=build/arm64/emulated TORC_TEST_SUITES=$(CURDIR)/test/arm/suites \
	  SUITE_JOBS=1 SUITE_SECONDS_MAX=10800 test/run $(SUITES)

.PHONY: check
check: configure ## format, include rules, headers, core symbols, generated files, linters
	tools/deps check
	cmake --build $(BUILD) --target libraries
	TORC_BUILD=$(BUILD) tools/check

.PHONY: lint
lint: configure ## the linters alone: clang-tidy, shellcheck, pyflakes, mypy
	tools/deps check
	TORC_BUILD=$(BUILD) tools/check-new

.PHONY: asan tsan
tsan: export THREADED ?= 1
asan tsan: SUITES ?= unit
asan tsan: TIERS ?= $(if $(filter all,$(SUITES)),quick)
asan tsan: ## unit tests under sanitizers; real servers with SUITES="budget cli" or SUITES=all (TIERS=quick leaves out what is long or timed)
	tools/deps build test $(if $(filter-out unit,$(SUITES)),$(or $(TIERS),$(tiers_of_suites)))
	cmake --preset $@ --log-level=WARNING
	cmake --build --preset $@ --target suite_programs $(if $(filter unit harness all,$(SUITES)),units)
	TORC_BUILD=build/$@ ASAN_BUILD=build/$@ test/run $(TIERS:%=--tier %) $(filter-out all,$(SUITES))

.PHONY: coverage
coverage: TIERS = $(if $(SUITES),$(tiers_of_suites),quick)
coverage: ## lines of src that `make test` runs, by folder (SUITES="unit cli" picks some)
	tools/deps build test $(TIERS)
	cmake --preset coverage --log-level=WARNING
	cmake --build --preset coverage
	tools/coverage build/coverage test/run $(TIERS:%=--tier %) $(SUITES)

.PHONY: fuzz
fuzz: ## each fuzz target for SECONDS=60
	tools/deps fuzz
	cmake --preset fuzz --log-level=WARNING
	cmake --build --preset fuzz --target fuzzers
	TORC_BUILD=build/fuzz tools/fuzz $(SECONDS)

.PHONY: crash
crash: all ## kill -9 under load, ROUNDS=1000 times
	TORC_BUILD=$(BUILD) test/crash $(ROUNDS)

.PHONY: sim
sim: configure ## SEEDS=200 seeds in the simulator (WORKLOAD=toy picks one)
	cmake --build $(BUILD) --target torc-sim
	$(BUILD)/torc-sim $(if $(WORKLOAD),--workload $(WORKLOAD)) --seeds $(SEEDS) --shrink $(ARGS)

.PHONY: sim-bugs
sim-bugs: ## planted bugs that the simulator must find (ARGS="--recorded")
	tools/deps build
	cmake --preset planted --log-level=WARNING
	cmake --build --preset planted --target torc-sim
	tools/sim-bugs $(ARGS)

.PHONY: simulate
simulate: configure ## the canary, and some seeds of each workload (LONG=1: ten times as many)
	cmake --build $(BUILD) --target torc-sim
	TORC_BUILD=$(BUILD) test/simulate

.PHONY: soak
# The simulator has no I/O backend, so it alone needs no second pass.
soak: does_io = $(filter-out simulator,$(or $(SUITES),all))
soak: ## all unit tests under ASan; all tiers with LONG=1 (more rounds, longer faults), then with epoll; hours
	$(prepare_tiers)
	$(if $(SUITES),,$(MAKE) asan)
	seed=$${SIM_FIRST_SEED:-$$(shuf -i 10000-2000000000 -n 1)}; echo "make $@: SIM_FIRST_SEED=$$seed"; \
	SIM_FIRST_SEED=$$seed TORC_BUILD=$(BUILD) LONG=1 SUITE_SECONDS_MAX=10800 test/run $(SUITES); long=$$?; \
	$(if $(does_io),TORC_BUILD=$(BUILD) TORC_IO_BACKEND=epoll test/run $(SUITES) &&) exit $$long

.PHONY: cluster-faults
cluster-faults: all ## clusters of real processes under faults, for half an hour
	tools/deps faults
	TORC_BUILD=$(BUILD) LONG=1 test/suites/cluster_faults
	TORC_BUILD=$(BUILD) LONG=1 test/suites/cluster_hostile

## Measure and ship
.PHONY: bench
bench: build ## measure beside Redis, Valkey, Kvrocks and etcd, and write the pages of results (ARGS=--short: a trial)
	tools/deps bench
	TORC_BUILD=$(BUILD) bench/run $(ARGS)

.PHONY: bench-growth
bench-growth: build ## list the commands whose CPU time grows faster than the catalog says (ARGS="lrem keys" picks some)
	bench/growth.py $(BUILD)/torcd $(ARGS)

.PHONY: install
install: build ## PREFIX=/usr/local DESTDIR=
	cmake --install $(BUILD)

.PHONY: package
# Programs and package have one name, and the same commit gives the same files.
package: export SOURCE_DATE_EPOCH := $(or $(SOURCE_DATE_EPOCH),$(shell git log -1 --format=%ct 2>/dev/null || date +%s))
package: build ## a .deb and a tarball, in build/release/package (PRESET=arm64: for arm64, in build/arm64/package)
	tools/deps package
	cmake --build $(BUILD) --target portable
	TORC_BUILD=$(BUILD) tools/package

.PHONY: docker-build
docker-build: ## the image of deploy/Dockerfile, with docker or podman (IMAGE=torc names it; ARGS passes flags)
	@tools/docker-build $(IMAGE) $(ARGS)

.PHONY: docker-run
docker-run: ## the three nodes of deploy/compose.yaml, until Ctrl-C (ARGS=--detach: in the background)
	@exec tools/docker-run $(ARGS)

## Housekeeping
.PHONY: format fmt
format fmt: ## applies .clang-format
	tools/check-format --fix

.PHONY: clean
clean: ## removes build/
	rm -rf build

.PHONY: help
help: ## this list
	@awk '/^## / { print "\n" substr($$0, 4) } \
	  /^[a-z][a-z -]*:.* ## / { text = $$0; sub(/.* ## /, "", text); sub(/:.*/, ""); sub(/ /, ", "); printf "  make %-16s %s\n", $$0, text }' Makefile
