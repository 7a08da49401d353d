# Holdfast. `make` builds build/holdfast, `make run` serves, `make test` runs the quick tests,
# `make help` lists everything else.
#
#   MODE=release|asan|ubsan|tsan   what to build; each has its own folder build/<mode>
#   QUICK=yes                      a slow server for a first try, build/quick/holdfast: for run, cluster
#   TUNED=yes                      a quicker server, build/tuned/holdfast: for run, install, bench
#   TUNED=no                       deb with the usual server, which is built in under half the time
#   ARGS=…                         handed to the program that a target runs
#   BUILD=folder                   instead of build/, for several builds at a time
#   DEBUG_FLAGS=-g                 variables for a debugger, not only lines for a backtrace
#   BATCH=12                       compile so many sources together, not a whole folder
#   FOLDERS="types admin"          the folders that BATCH applies to (all)

MODE ?= release
ARGS ?=
BUILD ?= build
BATCH ?= 1000
FOLDERS ?= %
PREFIX ?= /usr/local
SYSCONFDIR ?= /etc/holdfast
UNITDIR ?= $(PREFIX)/lib/systemd/system
ZSHDIR ?= $(PREFIX)/share/zsh/site-functions
# The service's user: one that systemd makes for it, or User=name.
SERVICE_USER ?= DynamicUser=yes
DESTDIR ?=

# The fuzzers are built with the other users of AddressSanitizer.
ifeq ($(MODE),fuzz)
  override MODE := asan
endif
MODES := release asan ubsan tsan
ifeq ($(filter $(MODE),$(MODES)),)
$(error MODE=$(MODE) is unknown; use one of: $(MODES))
endif

ifeq ($(QUICK),no)
  override QUICK :=
endif
ifneq ($(filter-out yes,$(QUICK)),)
$(error QUICK takes yes or no)
endif
ifeq ($(QUICK),yes)
  NOT_QUICK := $(filter-out build run cluster unit unit-% raft clean help $(BUILD)/quick/%,$(MAKECMDGOALS)) \
               $(filter-out MODE=release TUNED= TUNED=no,MODE=$(MODE) TUNED=$(TUNED))
  ifneq ($(strip $(NOT_QUICK)),)
  $(error QUICK=yes builds a server without optimization, which is unfit for $(strip $(NOT_QUICK)): leave QUICK out)
  endif
endif

MAKEFLAGS += --no-builtin-rules
# As many jobs as processors and memory allow, unless -j says otherwise or another make is in charge.
ifeq ($(MAKELEVEL)$(filter -j%,$(MAKEFLAGS)),0)
  MAKEFLAGS += -j$(shell utils/build-jobs)
endif
.DEFAULT_GOAL := build
.DELETE_ON_ERROR:
.SECONDARY:

# --- Compiler and flags ------------------------------------------------------------------------

# g++ makes the release; the sanitizers and libFuzzer are clang's, whose runtimes see more.
ifeq ($(MODE)-$(filter deb,$(MAKECMDGOALS)),release-deb)
  # A package runs with the system's libstdc++, which is too old for what a newer g++ in PATH makes.
  export COMPILER ?= /usr/bin/g++
else ifeq ($(MODE),release)
  COMPILER ?= g++
else
  COMPILER ?= clang++-19
endif
CCACHE := $(shell command -v ccache 2>/dev/null)
LINKER := $(if $(shell command -v ld.lld 2>/dev/null),-fuse-ld=lld,$(if $(shell command -v ld.gold 2>/dev/null),-fuse-ld=gold))

PACKAGES := libuv liburing hiredis libssl libcrypto zlib lua5.1 libxxhash yaml-cpp fmt libnghttp2 protobuf absl_flat_hash_map absl_flat_hash_set \
            absl_node_hash_map absl_inlined_vector absl_strings absl_synchronization absl_time libbrotlidec simdjson re2 libutf8proc
# Lua is linked statically, so that src/script/string_hash.cc and sandbox.cc can take the place of these.
LUA_WRAPS := $(patsubst %,-Xlinker --wrap=%,luaS_newlstr luaL_checknumber luaL_checkinteger)
PACKAGE_LIBS := $(patsubst -llua5.1,-l:liblua5.1.a $(LUA_WRAPS),$(shell pkg-config --libs $(PACKAGES) 2>/dev/null))

SANITIZE_release :=
SANITIZE_asan := -fsanitize=address,undefined,fuzzer-no-link
SANITIZE_ubsan := -fsanitize=undefined
SANITIZE_tsan := -fsanitize=thread
SANITIZE := $(SANITIZE_$(MODE)) $(if $(SANITIZE_$(MODE)),-fno-sanitize-recover=all -fno-omit-frame-pointer)

IS_GCC := $(findstring g++,$(COMPILER:clang%=))
# On x86 g++ would clear each structure of over 80 bytes by `rep stos`, which is slow to start.
NO_REP := $(if $(and $(IS_GCC),$(filter x86_64-%,$(shell $(COMPILER) -dumpmachine 2>/dev/null))),-mstringop-strategy=libcall)
# Without optimization g++ would make a function of std::move and its like for each type.
UNOPTIMIZED := -O0 $(if $(IS_GCC),-ffold-simple-inlines)
OPTIMIZE := $(if $(QUICK),$(UNOPTIMIZED),$(if $(filter release,$(MODE)),-O2 -fno-plt $(NO_REP),-O1))
# In a batch g++ stops inlining before it has come to the smallest functions. To go on takes it a
# sixth longer, so only the loops over elements and records get that.
DATA_FOLDERS := data json search
OPTIMIZE_DATA := $(if $(IS_GCC),$(if $(QUICK),,--param=inline-unit-growth=200))
# Folders in which requests spend next to no time are optimized for size. With a
# sanitizer they aren't optimized, which takes under half the time.
COLD_FOLDERS := admin backup cluster config offline tools
OPTIMIZE_COLD := $(if $(filter -O2,$(OPTIMIZE)),-Os,$(if $(SANITIZE_$(MODE)),-O0))
# g++ collects its garbage from a heap of 128 MB on, which takes a sixth of its time. With little memory it
# collects even more often, so that more compilers fit. The objects are the same, so flags.txt lacks this.
COLLECT_ample := --param=ggc-min-heapsize=1000000
COLLECT_short := --param=ggc-min-expand=30
COLLECT := $(if $(IS_GCC),$(COLLECT_$(shell utils/build-jobs --memory)))
WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Werror
# g++ 12 warns of impossible overlaps inside `"text" + std::string` (gcc bug 105651), and g++ 16 that an
# empty table of Debian 12's Abseil frees its static placeholder, which that table's destructor rules out.
NOT_WARNED_gcc := -Wno-restrict -Wno-free-nonheap-object
# clang 19 warns of a deprecated function that libstdc++ 12's std::stable_sort calls.
NOT_WARNED_clang := -Wno-deprecated-declarations
NOT_WARNED := $(NOT_WARNED_$(if $(IS_GCC),gcc,clang))
GENERATED := $(BUILD)/generated
CPPFLAGS := -Isrc -iquote . -isystem deps/include -isystem $(GENERATED)$(if $(QUICK), -DHOLDFAST_QUICK)
# Line tables: enough for a backtrace and a profile, and a fifth less time to build.
DEBUG_FLAGS ?= $(if $(QUICK),-g0,-g1)
# Of the two builds that make a tuned server. Counters of several threads don't quite add up, and
# g++ sees dangers in what it has inlined by a profile that aren't in the source.
PASS_counting := -fprofile-generate -w
PASS_tuned := -fprofile-use -fprofile-correction -fprofile-partial-training -flto=auto -w
# Debian's hardening (dpkg-buildflags with hardening=+all). _FORTIFY_SOURCE needs optimization, and a
# compiler that defines it by itself, as Ubuntu's does, keeps its own level.
PREDEFINED := $(shell $(COMPILER) $(OPTIMIZE) -dM -E -xc++ /dev/null 2>/dev/null | grep -ow -e __OPTIMIZE__ -e _FORTIFY_SOURCE)
FORTIFY := $(if $(filter _FORTIFY_SOURCE,$(PREDEFINED)),,$(if $(PREDEFINED),-D_FORTIFY_SOURCE=2))
HARDEN_release := $(FORTIFY) -fstack-protector-strong -Wformat -Werror=format-security -Wdate-time
HARDEN_LINK_release := -Wl,-z,relro,-z,now
# Warnings and hardening would take a tenth of a quick build's time.
CAUTION := $(if $(QUICK),-w,$(HARDEN_$(MODE)))
# The linker drops the functions that are inlined wherever they are called, and the libraries that aren't used.
TRIM_release := $(if $(QUICK),,-ffunction-sections -fdata-sections)
TRIM_LINK_release := -Wl,--gc-sections,--as-needed
CXXFLAGS := -std=c++23 $(OPTIMIZE) $(CAUTION) $(TRIM_$(MODE)) $(DEBUG_FLAGS) $(WARNINGS) $(NOT_WARNED) -pthread \
            $(SANITIZE)$(PASS_$(TUNING_PASS))
LDFLAGS := $(LINKER) $(HARDEN_LINK_$(MODE)) $(TRIM_LINK_$(MODE)) -pthread $(SANITIZE)$(PASS_$(TUNING_PASS))
# LevelDB is linked statically, too, for src/storage/store/level_checksum.h and level_table.h.
LEVELDB_LIBS := -l:libleveldb.a -lsnappy -Xlinker --wrap=_ZN7leveldb6crc32c6ExtendEjPKcm
# With a LevelDB that lacks this internal function, all batches go through its log.
BUILD_TABLE := _ZN7leveldb10BuildTableERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEEPNS_3EnvERKNS_7OptionsEPNS_10TableCacheEPNS_8IteratorEPNS_12FileMetaDataE
ifneq ($(shell nm "$$($(COMPILER) -print-file-name=libleveldb.a 2>/dev/null)" 2>/dev/null | grep ' T $(BUILD_TABLE)$$'),)
  LEVELDB_LIBS += -Xlinker --wrap=$(BUILD_TABLE)
else
  CPPFLAGS += -DHOLDFAST_NO_BUILD_TABLE
endif
# A sanitizer brings its own allocator.
LIBS := $(LEVELDB_LIBS) -lhttp_parser -lroaring -lstemmer $(PACKAGE_LIBS) $(if $(filter release,$(MODE)),-ljemalloc)

# --- Sources and objects -----------------------------------------------------------------------

O := $(BUILD)/$(if $(QUICK),quick,$(MODE))
BIN := $(if $(filter $(BUILD)/release,$(O)),$(BUILD)/holdfast,$(O)/holdfast)
TUNED_GOALS := build run cluster install deb bench bench-cluster torture torture-soak
ifeq ($(MAKECMDGOALS)-$(MODE),deb-release)
  TUNED ?= yes
endif
ifeq ($(TUNED),no)
  override TUNED :=
endif
ifeq ($(TUNED)-$(MODE)$(filter-out $(TUNED_GOALS),$(MAKECMDGOALS)),yes-release)
  BIN := $(BUILD)/tuned/holdfast
  export HOLDFAST := $(abspath $(BIN))
else ifneq ($(TUNED),)
$(error TUNED takes no, or yes with MODE=release and these targets: $(TUNED_GOALS))
endif
LAYERS := $(shell sed '/^\#/d' utils/layers.txt)

walk = $(sort $(shell find $(1) -name '*.cc' 2>/dev/null))
objects = $(patsubst %.cc,$(O)/obj/%.o,$(1))

MAIN_SOURCE := $(wildcard src/tools/main.cc)
SOURCES := $(filter-out src/tools/main.cc,$(call walk,src))
# The twins of disks and stores that simulation and tests run on are no part of the server.
TWINS := src/storage/fs/sim_file_system.cc src/storage/store/mem_store.cc
UNIT_SOURCES := $(call walk,tests/unit)
RAFT_SOURCES := $(call walk,tests/raft)
SIM_SOURCES := $(call walk,tests/sim)
LINEAR_SOURCES := $(filter-out tests/linear/linear.cc,$(call walk,tests/linear))
CHECKER_SOURCES := $(addprefix tests/linear/,checker.cc cycles.cc history.cc list_order.cc models.cc transactions.cc)
FUZZ_SOURCES := $(wildcard tests/fuzz/*_fuzz.cc)
FUZZERS := $(patsubst tests/fuzz/%_fuzz.cc,%,$(FUZZ_SOURCES))

LIBRARY := $(O)/libholdfast.a
UNIT := $(O)/unit
RAFT := $(if $(RAFT_SOURCES),$(O)/raft-scripts)
SIM := $(if $(SIM_SOURCES),$(O)/sim)
LINEAR := $(O)/linear $(O)/linear-tests
# Explores the protocol of transactions over partitions; needs nothing of the server.
MODEL_SOURCES := $(wildcard tests/model/*.cc)
MODEL := $(O)/model
# Preloaded into servers by tests, also into those built for a sanitizer.
CC_OF_RELEASE := $(subst g++,gcc,$(subst clang++,clang,$(COMPILER)))
SHIM := build/release/shim.so
IS_RELEASE := $(filter release,$(MODE))
REPLAYS := $(FUZZERS:%=$(O)/replay-%)

# Much of the time of a compilation goes into headers and templates, which the sources of a folder
# share, so they are compiled together: build/<mode>/batch/<folder>/<first of them>.cc includes them
# one after the other. Names in anonymous namespaces are therefore unique in a folder of src, with its
# sub-folders. In tests, headers come first, because doctest's CHECK replaces that of base/check.h.
define batch
$(O)/batch/$(1)/$(notdir $(firstword $(2))): FORCE
	+@{ $(if $(filter tests/%,$(1)),$(if $(word 2,$(2)),$(headers_first))) printf '#include "%s"\n' $(2:src/%=%); } | $$(write_if_changed)
BATCHES_$(1) += $(O)/batch/$(1)/$(notdir $(basename $(firstword $(2)))).o
endef
# The end of a recipe that writes its target. These recipes begin with +, so that `make -n` runs them
# and knows what is out of date.
write_if_changed = { mkdir -p $(@D); cat > $@.$$$$; cmp -s $@.$$$$ $@ && rm $@.$$$$ || mv $@.$$$$ $@; }
headers_first = cat $(1)/*.h $(1)/*.cc 2>/dev/null | sed -n '/^\#include "[a-z]*\//p' | sort -u; \
                grep -sL doctest/doctest.h $(1)/*.h | sed 's/.*/\#include "&"/';
# $(1): folder, $(2): its sources
batch_first = $(if $(filter $(FOLDERS),$(notdir $(1))),$(wordlist 1,$(BATCH),$(2)),$(2))
make_batches = $(if $(2),$(eval $(call batch,$(1),$(batch_first)))$(call make_batches,$(1),$(filter-out $(batch_first),$(2))))
$(foreach layer,$(LAYERS),$(call make_batches,src/$(layer),$(filter-out $(TWINS),$(filter src/$(layer)/%,$(SOURCES)))))
BATCHES_src/etcd += $(O)/obj/etcd.pb.o
# Of an inline function that several objects have, the linker takes the first copy: the best goes first.
COLD_OBJECTS := $(foreach layer,$(COLD_FOLDERS),$(BATCHES_src/$(layer)))
SERVER_OBJECTS := $(foreach layer,$(filter-out $(COLD_FOLDERS),$(LAYERS)),$(BATCHES_src/$(layer))) $(COLD_OBJECTS)
UNIT_FOLDERS := $(patsubst %/,%,$(wildcard tests/unit/*/))
$(foreach folder,$(UNIT_FOLDERS),$(call make_batches,$(folder),$(filter $(folder)/%,$(UNIT_SOURCES))))
UNIT_OBJECTS := $(foreach folder,$(UNIT_FOLDERS),$(BATCHES_$(folder)))
$(call make_batches,tests/sim,$(SIM_SOURCES))

BATCHES := $(SERVER_OBJECTS) $(UNIT_OBJECTS) $(BATCHES_tests/sim)

DEPENDENCIES := $(patsubst %.o,%.d,$(BATCHES) $(call objects,$(TWINS) $(MAIN_SOURCE) tests/unit/main.cc $(RAFT_SOURCES) \
                  $(LINEAR_SOURCES) tests/linear/linear.cc $(MODEL_SOURCES) tests/bench/load.cc $(FUZZ_SOURCES) tests/fuzz/replay_main.cc))

# The folders that may be linked into a test of folder $(1): those above its line, and itself.
at_or_below = $(shell awk '/^\#/ { next } { for (i = 1; i <= NF; i++) if ($$i == "$(1)") { print $$i; exit } print }' utils/layers.txt)

# --- Building ----------------------------------------------------------------------------------

.PHONY: build all-tests
build: $(if $(MAIN_SOURCE),$(BIN),$(LIBRARY))
# Everything that the tests of this mode run.
all-tests: build $(UNIT) $(RAFT) $(SIM) $(if $(IS_RELEASE),$(LINEAR) $(MODEL) $(O)/load) $(SHIM) $(REPLAYS) $(if $(filter asan,$(MODE)),$(FUZZERS:%=$(O)/fuzz-%))

link = @echo "link $@"; $(COMPILER) $(LDFLAGS) -o $@ $(filter %.o %.a,$^) $(LIBS)

ifeq ($(TUNED),)
$(BIN): $(call objects,src/tools/main.cc) $(SERVER_OBJECTS) $(O)/sources.txt
	$(link)
else
# Both passes use one folder, since a profile knows functions by the paths of their objects. lld
# can't link what g++ makes with -flto.
tuning_options = TUNED= BUILD=$(@D)/passes CCACHE= LINKER= build
$(BUILD)/tuned/compiler.txt: FORCE
	+@echo '$(COMPILER)' | $(write_if_changed)
$(BIN): $(shell find src deps/include -type f) tests/bench/train Makefile $(BUILD)/tuned/compiler.txt
	@deps/install.sh tuned
	rm -rf $(@D)/passes
	$(MAKE) TUNING_PASS=counting $(tuning_options)
	HOLDFAST=$(@D)/passes/holdfast tests/bench/train
	$(MAKE) TUNING_PASS=tuned $(tuning_options)
	mv $(@D)/passes/holdfast $@
endif

# Thin and always made afresh, so that a deleted source leaves no member behind.
$(LIBRARY): $(SERVER_OBJECTS) $(call objects,$(TWINS)) $(O)/sources.txt
	@rm -f $@ && ar rcsT $@ $(filter %.o,$^)

# The server's objects come first, since they are optimized.
$(UNIT): $(SERVER_OBJECTS) $(UNIT_OBJECTS) $(call objects,tests/unit/main.cc $(TWINS))
	$(link)

$(O)/raft-scripts: $(call objects,$(RAFT_SOURCES) tests/unit/main.cc) $(LIBRARY)
	$(link)

$(O)/sim: $(BATCHES_tests/sim) $(call objects,$(CHECKER_SOURCES)) $(LIBRARY)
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
	@$(CC_OF_RELEASE) -std=gnu2x -O2 -g -Wall -Wextra -Werror -shared -fPIC -pthread -o $@ $< -ldl

$(O)/replay-%: $(O)/obj/tests/fuzz/%_fuzz.o $(O)/obj/tests/fuzz/replay_main.o $(LIBRARY)
	$(link)

$(O)/fuzz-%: $(O)/obj/tests/fuzz/%_fuzz.o $(LIBRARY)
	@echo "link $@"; $(COMPILER) $(LDFLAGS) -fsanitize=fuzzer -o $@ $(filter %.o %.a,$^) $(LIBS)

# "12 of 40". A dry run counts the compilations when the first one begins.
dry_run = $(MAKE) -n $(if $(findstring B,$(firstword -$(MAKEFLAGS))),-B) $(MAKEOVERRIDES) COUNTING=yes $(MAKECMDGOALS) 2>/dev/null | grep -c 'compiles $(O)/'
count_one = $(if $(TO_COMPILE),,$(eval TO_COMPILE := $(shell $(dry_run))))$(eval COMPILED += x)
progress = $(if $(COUNTING),compiles $@,$(count_one)$(words $(COMPILED)) of $(TO_COMPILE))

define compile
@mkdir -p $(@D)
@echo "c++  $(progress): $(if $(filter $(O)/batch/%,$<),$(<D:$(O)/batch/%=%),$(<:$(O)/%=%))"
@$(CCACHE) $(COMPILER) $(CPPFLAGS) $(CXXFLAGS) $(COLLECT) $(USE_PRECOMPILED) -MMD -MP -c -o $@ $<
endef
$(O)/obj/%.o: %.cc $(O)/flags.txt | $(O)/tools.txt
	$(compile)
$(O)/batch/%.o: $(O)/batch/%.cc $(O)/flags.txt | $(O)/tools.txt
	$(compile)
$(foreach layer,$(DATA_FOLDERS),$(BATCHES_src/$(layer))): private CXXFLAGS += $(OPTIMIZE_DATA)
$(COLD_OBJECTS): private CXXFLAGS += $(OPTIMIZE_COLD)
# Compiling these takes far longer than running them.
TEST_CXXFLAGS := $(filter-out $(FORTIFY),$(CXXFLAGS)) $(UNOPTIMIZED)
REPLAY_OBJECTS := $(if $(IS_RELEASE),$(call objects,$(FUZZ_SOURCES) tests/fuzz/replay_main.cc))
$(UNIT_OBJECTS) $(REPLAY_OBJECTS) $(O)/precompiled/tests/%.gch: private CXXFLAGS := $(TEST_CXXFLAGS)

# g++ parses the headers of utils/precompiled once for many objects. It takes the parameters of its
# optimization from the precompiled header, whatever the command says. So the tests have their own, and
# folders with other flags have none: too few would share it.
PRECOMPILED := usual/libraries.h usual/engine.h tests/libraries.h
OTHER_FLAGS := $(if $(OPTIMIZE_DATA),$(DATA_FOLDERS)) $(if $(OPTIMIZE_COLD),$(COLD_FOLDERS))
# $(1): one of PRECOMPILED, $(2): the objects that begin with it
define precompiled
$(2): $(O)/precompiled/$(1).gch
$(2): private USE_PRECOMPILED := -fpch-preprocess -include $(O)/precompiled/$(1)
endef
batches_of = $(filter $(O)/batch/%,$(foreach layer,$(filter-out $(OTHER_FLAGS),$(1)),$(BATCHES_src/$(layer))))
BELOW_ENGINE := $(call at_or_below,partition) types json bloom
ifneq ($(IS_GCC),)
$(eval $(call precompiled,usual/libraries.h,$(call batches_of,$(BELOW_ENGINE)) $(call objects,$(TWINS) $(RAFT_SOURCES) $(LINEAR_SOURCES))))
$(eval $(call precompiled,usual/engine.h,$(call batches_of,$(filter-out $(BELOW_ENGINE),$(LAYERS))) $(BATCHES_tests/sim)))
$(eval $(call precompiled,tests/libraries.h,$(UNIT_OBJECTS) $(REPLAY_OBJECTS)))
endif
# ccache would take no compilation with such a header.
export CCACHE_SLOPPINESS ?= pch_defines,time_macros
$(O)/precompiled/%.h:
	@mkdir -p $(@D)
	@echo '#include "utils/precompiled/$(@F)"' > $@
$(O)/precompiled/%.h.gch: $(O)/precompiled/%.h $(O)/flags.txt | $(O)/tools.txt
	$(compile)

# The classes of etcd's messages.
MESSAGES := $(GENERATED)/etcd/etcd.pb.h
$(MESSAGES): src/etcd/etcd.proto | $(O)/tools.txt
	@mkdir -p $(@D)
	@echo "protoc $<"
	@protoc -Isrc --cpp_out=$(GENERATED) $<
$(O)/obj/etcd.pb.o: $(O)/flags.txt
	@mkdir -p $(@D)
	@echo "c++  $(progress): $(MESSAGES:.h=.cc)"
	@$(CCACHE) $(COMPILER) $(CPPFLAGS) $(CXXFLAGS) $(COLLECT) -w -c -o $@ $(MESSAGES:.h=.cc)
$(BATCHES_src/etcd) $(BATCHES_src/tools) $(BATCHES_tests/unit/etcd): $(MESSAGES)

# src/http/console.cc has them in it.
$(BATCHES_src/http): $(wildcard src/http/console/*)

# Other flags or another set of sources rebuild what depends on them. The first line of flags.txt is the
# compiler's command, the second what some folders add to it.
.PHONY: FORCE
FORCE:
$(O)/flags.txt: FORCE
	+@printf '%s\n' '$(COMPILER) $(CPPFLAGS) $(CXXFLAGS)' '$(OPTIMIZE_DATA) $(DATA_FOLDERS) $(OPTIMIZE_COLD) $(COLD_FOLDERS) $(UNOPTIMIZED)' | $(write_if_changed)
$(O)/sources.txt: FORCE
	+@echo '$(SOURCES) $(SERVER_OBJECTS)' | $(write_if_changed)

$(O)/tools.txt:
	@mkdir -p $(@D)
	@command -v $(COMPILER) >/dev/null && pkg-config --exists $(PACKAGES) || \
	  { echo 'Packages are missing: run deps/install.sh $(if $(IS_RELEASE),run,test-full)' >&2; exit 1; }
	@touch $@

-include $(DEPENDENCIES) $(PRECOMPILED:%=$(O)/precompiled/%.d)

# --- Tests of one folder -----------------------------------------------------------------------

# `make unit-storage`: only the objects of src/storage and of the layers below it, and only the
# tests in tests/unit/storage. `make build/release/unit-storage` builds without running.
define folder_unit
$(O)/unit-$(1): $$(foreach f,$$(call at_or_below,$(1)),$$(BATCHES_src/$$(f))) $$(BATCHES_tests/unit/$(1)) \
    $$(call objects,tests/unit/main.cc $$(filter $$(foreach f,$$(call at_or_below,$(1)),src/$$(f)/%),$(TWINS)))
	$$(link)
.PHONY: unit-$(1)
unit-$(1): $(O)/unit-$(1)
	$(O)/unit-$(1) $$(ARGS)
endef
$(foreach layer,$(LAYERS),$(eval $(call folder_unit,$(layer))))

# --- Tests -------------------------------------------------------------------------------------

LONG_TARGETS := test-faults test-memory test-threads test-compat
.PHONY: unit raft sim sim-soak linear model torture torture-soak test test-full test-long $(LONG_TARGETS) lint \
        asan ubsan tsan fuzz integration clients compat sequences bench bench-cluster
unit: $(UNIT)
	$(UNIT) $(ARGS)
raft: $(O)/raft-scripts
	$(O)/raft-scripts $(ARGS)

model: $(MODEL)
	$(O)/model $(ARGS)

linear: $(LINEAR)
	$(O)/linear-tests $(ARGS)

# `make sim SEED=7` replays one seed, `make sim SEED=7 SEEDS=1000` runs as many from there on,
# `make sim SECONDS=300` runs new ones for a time.
sim: $(O)/sim
	$(O)/sim $(if $(SEED),--seed $(SEED)) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(SECONDS),--seconds $(SECONDS)) $(ARGS)
# Groups only, seeds that never ran before, on two cores.
sim-soak: $(O)/sim
	$(O)/sim --groups --no-mutants --jobs 2 --seed $$(date +%s) --seconds $(or $(SECONDS),3600) $(ARGS)

# For every commit. The last line of the output is `N passed, N failed, N skipped`.
test:
	@deps/install.sh test
	@utils/test-all $(ARGS)

# The rest of what CI runs.
test-full:
	@deps/install.sh test-full
	@utils/test-all --full $(ARGS)

# With new seeds; tests/README.md says which target a change needs. Each goes on where it stopped, unless
# the sources have changed or ARGS=--anew. test-long is all four.
test-long $(LONG_TARGETS):
	@deps/install.sh test-full
	@utils/test-all --long $(filter $(LONG_TARGETS),$@) $(ARGS)

lint:
	@deps/install.sh test-full
	@utils/lint

asan tsan:
	@deps/install.sh test-full
	@utils/test-all $@ $@-scripts
ubsan fuzz:
	@deps/install.sh test-full
	@utils/test-all $@

integration clients:
	@utils/test-all $@

# Faults under load; `make torture ARGS='--nodes 5 --rounds 10'`.
torture: build $(LINEAR) $(SHIM)
	tests/torture/run $(ARGS)

# The same for as long as one likes; `make torture-soak ROUNDS=100`.
ROUNDS ?= 60
torture-soak: build $(LINEAR) $(SHIM)
	tests/torture/run --nodes 3 --rounds $(ROUNDS) --seconds 60 $(ARGS)
	tests/torture/run --nodes 5 --rounds $(ROUNDS) --seconds 60 $(ARGS)

compat: build
	redis-tests/run $(ARGS)

# New sequences of commands, beside redis-server, for SECONDS=n.
sequences: build
	tests/fuzz/sequences --seconds $(or $(SECONDS),600) $(ARGS)

bench: build $(O)/load
	tests/bench/run $(ARGS)

# Three nodes beside three of Redis and three of etcd; ARGS='--only sustained --seconds 600'.
bench-cluster: build $(O)/load
	@deps/install.sh bench
	tests/bench/cluster $(ARGS)
	$(if $(ARGS),,tests/bench/etcd)

# --- Running and installing --------------------------------------------------------------------

.PHONY: run cluster install deb client-packages docs conf manifest clean help print-flags
# A make of its own builds, because only then the libraries are there to be found.
run:
	@deps/install.sh run
	@$(MAKE) build
	exec $(BIN) --bind 127.0.0.1 --port 6379 --dir ./data $(ARGS)

# Three nodes on 127.0.0.1:7001 to 7003; `make cluster ARGS='--nodes 5'`, `utils/cluster stop --dir
# ./cluster`.
cluster:
	@deps/install.sh cluster
	@$(MAKE) build
	utils/cluster start --binary $(BIN) --port 7001 --dir ./cluster $(ARGS)

# An existing configuration stays.
install: build
	install -D -m 755 $(BIN) $(DESTDIR)$(PREFIX)/bin/holdfast
	test -e $(DESTDIR)$(SYSCONFDIR)/holdfast.yaml || \
	  install -D -m 640 conf/holdfast.yaml $(DESTDIR)$(SYSCONFDIR)/holdfast.yaml
	install -d -m 700 $(DESTDIR)$(SYSCONFDIR)/private
	install -D -m 755 utils/service-files $(DESTDIR)$(PREFIX)/lib/holdfast/service-files
	install -d $(DESTDIR)$(UNITDIR)
	for unit in holdfast.service holdfast@.service; do \
	  sed -e 's|@BINDIR@|$(PREFIX)/bin|' -e 's|@SYSCONFDIR@|$(SYSCONFDIR)|' \
	    -e 's|@LIBDIR@|$(PREFIX)/lib/holdfast|' -e 's|@SERVICE_USER@|$(SERVICE_USER)|' utils/$$unit \
	    > $(DESTDIR)$(UNITDIR)/$$unit || exit 1; \
	done
	for page in holdfast.1 holdfast.yaml.5 holdfast-commands.7; do \
	  folder=$(DESTDIR)$(PREFIX)/share/man/man$${page##*.}; \
	  install -d $$folder && $(BIN) --print-manual $$page > $$folder/$$page || exit 1; \
	done
	install -d $(DESTDIR)$(PREFIX)/share/bash-completion/completions $(DESTDIR)$(ZSHDIR)
	$(BIN) --print-completion bash > $(DESTDIR)$(PREFIX)/share/bash-completion/completions/holdfast
	$(BIN) --print-completion zsh > $(DESTDIR)$(ZSHDIR)/_holdfast

# build/deb/holdfast_….deb and holdfast-tools_….deb, for the release of Debian that this runs on.
deb:
	@deps/install.sh deb
	@$(MAKE) TUNED=$(TUNED) build
	TUNED=$(TUNED) utils/debian/build $(BIN) $(BUILD)/deb

client-packages:
	utils/clients/build-packages $(BUILD)/client-packages

# Writes the shipped configuration file and the reference anew from the tables of options and commands.
docs conf: build
	env -i $(BIN) --print-config > $(O)/holdfast.yaml
	$(BIN) --print-manual options.md > $(O)/options.md
	$(BIN) --print-manual commands.md > $(O)/commands.md
	mv $(O)/holdfast.yaml conf
	mv $(O)/options.md $(O)/commands.md docs/reference

# Writes conf/kubernetes.yaml anew from the chart; needs helm.
manifest:
	{ echo '# The default of the chart in conf/helm, written by `make manifest`. See docs/kubernetes.md.'; \
	  helm template holdfast conf/helm --no-hooks; } > conf/kubernetes.yaml.new
	mv conf/kubernetes.yaml.new conf/kubernetes.yaml

clean:
	rm -rf $(BUILD)

# For utils/lint and editors.
print-flags:
	@$(MAKE) -s $(MESSAGES) >&2
	@echo '$(CPPFLAGS) -std=c++23 $(WARNINGS) $(NOT_WARNED_clang) -pthread'

help:
	@echo 'make              build/holdfast'
	@echo 'make TUNED=yes    build/tuned/holdfast, optimized by a profile; also with run, install, bench'
	@echo 'make run          install what is missing, build, serve on 127.0.0.1:6379 from ./data'
	@echo 'make run QUICK=yes  the same sooner, with a slow server; also with cluster'
	@echo 'make cluster      the same as run, three nodes on ports 7001 to 7003 with data in ./cluster'
	@echo 'make test         install what is missing, build, run the quick tests'
	@echo 'make test-full    the rest of what CI runs, with many more packages'
	@echo 'make test-faults  long, with new seeds: after a change of Raft, storage, transactions, splits, placement'
	@echo 'make test-memory  the same for parsers, ownership, lifetimes'
	@echo 'make test-threads the same for cores, core locks, background threads'
	@echo 'make test-compat  the same for formats, protocols, replies, packaging'
	@echo 'make test-long    these four; each goes on where it stopped'
	@echo 'make unit         unit tests; unit-<folder> only those of a folder of src'
	@echo 'make raft         scripted raft scenarios'
	@echo 'make model        explores the protocol of transactions over partitions, and versions of it that are wrong'
	@echo 'make linear       build/<mode>/linear, which checks histories, and its tests'
	@echo 'make sim          simulation of nodes and of groups; SEED=n replays one, SEEDS=n, SECONDS=n'
	@echo 'make sim-soak     groups only, new seeds, for SECONDS=n'
	@echo 'make lint         formatting, include direction, banned calls, linters on new files, clang++'
	@echo 'make asan ubsan tsan fuzz    the tests under that sanitizer; FUZZ_SECONDS=n, FUZZ_SEED=n'
	@echo 'make integration clients     tests with real processes; with real client libraries'
	@echo 'make torture      nodes under load with faults; their histories must be linearizable'
	@echo 'make torture-soak the same for hours, with three nodes and with five; ROUNDS=60'
	@echo 'make compat       Redis'"'"'s own test suite'
	@echo 'make sequences    new random commands, compared with redis-server, for SECONDS=n'
	@echo 'make bench        side by side with redis-server'
	@echo 'make bench-cluster three nodes beside three of Redis and of etcd'
	@echo 'make install      PREFIX=/usr/local SYSCONFDIR=/etc/holdfast DESTDIR='
	@echo 'make deb          Debian packages of the tuned server and of its tools, in build/deb; or TUNED=no'
	@echo 'make client-packages  the libraries for Python, Node.js, Go and Java, in build/client-packages'
	@echo 'make docs         write conf/holdfast.yaml and docs/reference from the tables of options and commands'
	@echo 'make manifest     write conf/kubernetes.yaml from the Helm chart'
	@echo 'make clean        remove build/'
