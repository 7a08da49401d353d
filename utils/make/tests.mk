# The test programs, and the targets that run tests and benchmarks. A part of the Makefile.

# --- Programs ----------------------------------------------------------------------------------

RAFT_SOURCES := $(call walk,tests/raft)
LINEAR_SOURCES := $(filter-out tests/linear/linear.cc,$(call walk,tests/linear))
CHECKER_SOURCES := $(addprefix tests/linear/,checker.cc cycles.cc history.cc list_order.cc models.cc transactions.cc)
FUZZ_SOURCES := $(wildcard tests/fuzz/*_fuzz.cc)
FUZZERS := $(patsubst tests/fuzz/%_fuzz.cc,%,$(FUZZ_SOURCES))

UNIT := $(O)/unit
RAFT := $(O)/raft-scripts
SIM := $(O)/sim
LINEAR := $(O)/linear $(O)/linear-tests
# Explores the protocol of transactions over partitions; needs nothing of the server.
MODEL_SOURCES := $(wildcard tests/model/*.cc)
MODEL := $(O)/model
# Preloaded into servers by tests, also into those built for a sanitizer.
C_COMPILER := $(subst g++,gcc,$(GCC))
SHIM := build/release/shim.so
REPLAYS := $(FUZZERS:%=$(O)/replay-%)

# In a batch of tests, headers come first, because doctest's CHECK replaces that of base/check.h.
headers_first = cat $(1)/*.h $(1)/*.cc 2>/dev/null | sed -n '/^\#include "[a-z]*\//p' | sort -u; \
                grep -sL doctest/doctest.h $(1)/*.h | sed 's/.*/\#include "&"/';
test_objects = $(call folder_objects,$(1),$(call walk,$(1)),$(headers_first))
UNIT_FOLDERS := $(patsubst %/,%,$(wildcard tests/unit/*/))
$(foreach folder,$(UNIT_FOLDERS),$(eval OBJECTS_$(folder) := $(call test_objects,$(folder))))
UNIT_OBJECTS := $(foreach folder,$(UNIT_FOLDERS),$(OBJECTS_$(folder)))
SIM_OBJECTS := $(call test_objects,tests/sim)

# Compiling these takes far longer than running them.
TEST_CXXFLAGS := $(filter-out $(FORTIFY),$(CXXFLAGS)) $(UNOPTIMIZED)
REPLAY_OBJECTS := $(if $(IS_RELEASE),$(call objects,$(FUZZ_SOURCES) tests/fuzz/replay_main.cc))
$(UNIT_OBJECTS) $(REPLAY_OBJECTS) $(O)/precompiled/tests.h.gch: private CXXFLAGS := $(TEST_CXXFLAGS)
$(call precompile,tests,$(UNIT_OBJECTS) $(REPLAY_OBJECTS))
$(call precompile,usual,$(SIM_OBJECTS) $(call objects,$(RAFT_SOURCES) $(LINEAR_SOURCES)))

.PHONY: all-tests
# Everything that the tests of this mode run.
all-tests: build $(UNIT) $(RAFT) $(SIM) $(if $(IS_RELEASE),$(LINEAR) $(MODEL) $(O)/load) $(SHIM) $(REPLAYS) $(if $(filter asan,$(MODE)),$(FUZZERS:%=$(O)/fuzz-%))

$(UNIT): $(SERVER_OBJECTS) $(UNIT_OBJECTS) $(call objects,tests/unit/main.cc $(TWINS)) | $(RUNTIME)
	$(link)

$(O)/raft-scripts: $(call objects,$(RAFT_SOURCES) tests/unit/main.cc) $(LIBRARY)
	$(link)

$(O)/sim: $(SIM_OBJECTS) $(call objects,$(CHECKER_SOURCES)) $(LIBRARY)
	$(link)

# The checker of histories, and its own tests.
$(O)/linear: $(call objects,tests/linear/linear.cc $(filter-out %_test.cc,$(LINEAR_SOURCES))) $(LIBRARY)
	$(link)
$(O)/linear-tests: $(call objects,$(LINEAR_SOURCES) tests/unit/main.cc) $(LIBRARY)
	$(link)

$(O)/model: $(call objects,$(MODEL_SOURCES)) $(LIBRARY)
	$(link)

# The load generator of tests/bench/cluster.
$(O)/load: $(call objects,tests/bench/load.cc) $(LIBRARY)
	$(link)

$(SHIM): tests/torture/shim.c | $(O)/tools.txt
	@mkdir -p $(@D)
	@echo "cc   $<"
	@$(C_COMPILER) -std=gnu2x -O2 -g -Wall -Wextra -Werror -shared -fPIC -pthread -o $@ $< -ldl

$(O)/replay-%: $(O)/obj/tests/fuzz/%_fuzz.o $(O)/obj/tests/fuzz/replay_main.o $(LIBRARY)
	$(link)

$(O)/fuzz-%: $(O)/obj/tests/fuzz/%_fuzz.o $(LIBRARY)
	@echo "link $@"; $(COMPILER) $(LDFLAGS) -fsanitize=fuzzer -o $@ $(best_first) $(LIBS)

# --- Tests of one folder -----------------------------------------------------------------------

# The folders that may be linked into a test of folder $(1): those above its line, and itself.
at_or_below = $(shell awk '/^\#/ { next } { for (i = 1; i <= NF; i++) if ($$i == "$(1)") { print $$i; exit } print }' utils/layers.txt)

# `make unit-storage`: only the objects of src/storage and of the layers below it, and only the
# tests in tests/unit/storage. `make build/release/unit-storage` builds without running.
# $(1): the folder, $(2): those that it may link
define folder_unit
$(O)/unit-$(1): $(call objects_of,$(2)) $(OBJECTS_tests/unit/$(1)) \
    $(call objects,tests/unit/main.cc $(filter $(foreach folder,$(2),src/$(folder)/%),$(TWINS))) | $(RUNTIME)
	$$(link)
.PHONY: unit-$(1)
unit-$(1): $(O)/unit-$(1)
	$(O)/unit-$(1) $$(ARGS)
endef
$(foreach layer,$(LAYERS),$(eval $(call folder_unit,$(layer),$(call at_or_below,$(layer)))))

# --- Tests -------------------------------------------------------------------------------------

LONG_TARGETS := test-faults test-memory test-threads test-compat
.PHONY: unit raft sim sim-soak linear model torture torture-soak test test-full test-long $(LONG_TARGETS) lint \
        asan ubsan tsan fuzz integration clients compat sequences bench bench-cluster
unit: $(UNIT) ## unit tests; unit-<folder> only those of a folder of src
	$(UNIT) $(ARGS)
raft: $(O)/raft-scripts ## scripted raft scenarios
	$(O)/raft-scripts $(ARGS)

model: $(MODEL) ## explores the protocol of transactions over partitions, and versions of it that are wrong
	$(O)/model $(ARGS)

linear: $(LINEAR) ## build/<mode>/linear, which checks histories, and its tests
	$(O)/linear-tests $(ARGS)

# `make sim SEED=7` replays one seed, `make sim SEED=7 SEEDS=1000` runs as many from there on,
# `make sim SECONDS=300` runs new ones for a time.
sim: $(O)/sim ## simulation of nodes and of groups; SEED=n replays one, SEEDS=n, SECONDS=n
	$(O)/sim $(if $(SEED),--seed $(SEED)) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(SECONDS),--seconds $(SECONDS)) $(ARGS)
sim-soak: $(O)/sim ## groups only, new seeds, on two cores, for SECONDS=n
	$(O)/sim --groups --no-mutants --jobs 2 --seed $$(date +%s) --seconds $(or $(SECONDS),3600) $(ARGS)

# The last line of the output is `N passed, N failed, N skipped`.
test: ## install what is missing, build, run the quick tests
	@deps/install.sh test
	@utils/test-all $(ARGS)

test-full: ## the rest of what CI runs, with many more packages
	@deps/install.sh test-full
	@utils/test-all --full $(ARGS)

# tests/README.md says which target a change needs. Each goes on where it stopped, unless the sources have
# changed or ARGS=--anew.
test-faults: ## long, with new seeds: after a change of Raft, storage, transactions, splits, placement
test-memory: ## the same for parsers, ownership, lifetimes
test-threads: ## the same for cores, core locks, background threads
test-compat: ## the same for formats, protocols, replies, packaging
test-long: ## these four; each goes on where it stopped
test-long $(LONG_TARGETS):
	@deps/install.sh test-full
	@utils/test-all --long $(filter $(LONG_TARGETS),$@) $(ARGS)

lint: ## formatting, include direction, banned calls, linters on new files, clang++
	@deps/install.sh test-full
	@utils/lint

asan tsan: ## the tests under that sanitizer
	@deps/install.sh test-full
	@utils/test-all $@ $@-scripts
ubsan fuzz: ## the same, and the fuzzers; FUZZ_SECONDS=n, FUZZ_SEED=n
	@deps/install.sh test-full
	@utils/test-all $@

integration clients: ## tests with real processes; with real client libraries
	@utils/test-all $@

# `make torture ARGS='--nodes 5 --rounds 10'`.
torture: build $(LINEAR) $(SHIM) ## nodes under load with faults; their histories must be linearizable
	tests/torture/run $(ARGS)

ROUNDS ?= 60
torture-soak: build $(LINEAR) $(SHIM) ## the same for hours, with three nodes and with five; ROUNDS=60
	tests/torture/run --nodes 3 --rounds $(ROUNDS) --seconds 60 $(ARGS)
	tests/torture/run --nodes 5 --rounds $(ROUNDS) --seconds 60 $(ARGS)

compat: build ## Redis's own test suite
	redis-tests/run $(ARGS)

sequences: build ## new random commands, compared with redis-server, for SECONDS=n
	tests/fuzz/sequences --seconds $(or $(SECONDS),600) $(ARGS)

bench: build $(O)/load ## side by side with redis-server
	tests/bench/run $(ARGS)

# `make bench-cluster ARGS='--only sustained --seconds 600'`.
bench-cluster: build $(O)/load ## three nodes beside three of Redis and of etcd
	@deps/install.sh bench
	tests/bench/cluster $(ARGS)
	$(if $(ARGS),,tests/bench/etcd)
