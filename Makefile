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
#   FOLDERS="types admin"          compile these folders apart from their batches; % is all of them
#   BATCH=12                       and only so many of their sources together; without FOLDERS, of all
#   COMPILER=/path/to/g++          instead of the GCC that utils/find-gcc finds

MODE ?= release
ARGS ?=
BUILD ?= build
FOLDERS ?= $(if $(BATCH),%)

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

# What `make toolchain` has installed comes first.
ifneq ($(wildcard .toolchain/bin),)
  export PATH := $(CURDIR)/.toolchain/bin:$(PATH)
endif
# g++ makes the release; the sanitizers and libFuzzer are clang's, whose runtimes see more. Both use
# GCC's standard library.
GIVEN_GCC := $(if $(findstring clang,$(COMPILER)),,$(COMPILER))
GCC := g++
ifneq ($(filter-out help clean toolchain manifest client-packages,$(or $(MAKECMDGOALS),build)),)
  GCC := $(shell utils/find-gcc $(GIVEN_GCC))
  ifneq ($(.SHELLSTATUS),0)
  $(error GCC 16 or later is required)
  endif
endif
COMPILER ?= $(if $(filter release,$(MODE)),$(GCC),clang++-22)
IS_GCC := $(if $(findstring clang,$(COMPILER)),,yes)
CLANG_WITH_GCC := --gcc-install-dir=$(realpath $(dir $(shell $(GCC) -print-libgcc-file-name 2>/dev/null)))
STANDARD_LIBRARY := $(if $(IS_GCC),,$(CLANG_WITH_GCC))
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

# On x86 g++ would clear each structure of over 80 bytes by `rep stos`, which is slow to start.
NO_REP := $(if $(and $(IS_GCC),$(filter x86_64-%,$(shell $(COMPILER) -dumpmachine 2>/dev/null))),-mstringop-strategy=libcall)
# Without optimization g++ would make a function of std::move and its like for each type.
UNOPTIMIZED := -O0 $(if $(IS_GCC),-ffold-simple-inlines)
OPTIMIZE := $(if $(QUICK),$(UNOPTIMIZED),$(if $(filter release,$(MODE)),-O2 -fno-plt $(NO_REP),-O1))
# In a batch g++ stops inlining before it has come to the smallest functions. To go on takes it a
# sixth longer, so only the loops over elements and records get that.
OPTIMIZE_loops := $(if $(IS_GCC),$(if $(QUICK),,--param=inline-unit-growth=200))
# With a sanitizer the cold batches aren't optimized, which takes under half the time.
OPTIMIZE_cold := $(if $(filter -O2,$(OPTIMIZE)),-Os,$(if $(SANITIZE_$(MODE)),-O0))
# g++ collects its garbage from a heap of 128 MB on, which takes a sixth of its time. With little memory it
# collects even more often, so that more compilers fit. The objects are the same, so flags.txt lacks this.
COLLECT_ample := --param=ggc-min-heapsize=1000000
COLLECT_short := --param=ggc-min-expand=30
COLLECT := $(if $(IS_GCC),$(COLLECT_$(shell utils/build-jobs --memory)))
WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Werror
# g++ warns that an empty table of Debian 12's Abseil frees its static placeholder, which that table's
# destructor rules out.
NOT_WARNED_gcc := -Wno-free-nonheap-object
# clang warns of the __COUNTER__ in doctest's macros, and of loops of GCC's library that it can't unroll as asked.
NOT_WARNED_clang := -Wno-c2y-extensions -Wno-pass-failed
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
CXXFLAGS := -std=c++23 $(STANDARD_LIBRARY) $(OPTIMIZE) $(CAUTION) $(TRIM_$(MODE)) $(DEBUG_FLAGS) $(WARNINGS) $(NOT_WARNED) -pthread \
            $(SANITIZE)$(PASS_$(TUNING_PASS))
# A program finds GCC's runtime in lib/holdfast beside its own folder, in $(BUILD) as where it is installed.
# The package's debug symbols need a build ID, which not every g++ asks for by itself.
LDFLAGS := $(STANDARD_LIBRARY) $(LINKER) $(HARDEN_LINK_$(MODE)) $(TRIM_LINK_$(MODE)) -pthread -Wl,--build-id \
           '-Wl,-rpath,$$ORIGIN/../lib/holdfast' $(SANITIZE)$(PASS_$(TUNING_PASS))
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

SOURCES := $(filter-out src/tools/main.cc,$(call walk,src))
# The twins of disks and stores that simulation and tests run on are no part of the server.
TWINS := src/storage/fs/sim_file_system.cc src/storage/store/mem_store.cc
LIBRARY := $(O)/libholdfast.a
RUNTIME := $(BUILD)/lib/holdfast/libstdc++.so.6 $(BUILD)/lib/holdfast/libgcc_s.so.1
IS_RELEASE := $(filter release,$(MODE))

# Much of the time of a compilation goes into headers and templates, which sources share, so they are
# compiled in batches: build/<mode>/batch/<name>.cc includes them one after the other.
# $(1): its name, $(2): its sources, $(3): commands that print what comes before them. Gives its object.
batch = $(O)/batch/$(1).o$(if $(filter $(1),$(BATCHES)),,$(eval $(batch_rule)))
define batch_rule
BATCHES += $(1)
$(O)/batch/$(1).cc: FORCE
	+@{ $(3) printf '#include "%s"\n' $(2:src/%=%); } | $$(write_if_changed)
endef
# The end of a recipe that writes its target. These recipes begin with +, so that `make -n` runs them
# and knows what is out of date.
write_if_changed = { mkdir -p $(@D); cat > $@.$$$$; cmp -s $@.$$$$ $@ && rm $@.$$$$ || mv $@.$$$$ $@; }

# The objects of the folder $(1): one, or one for each BATCH of its sources. $(2) and $(3): as for `batch`.
folder_objects = $(if $(and $(BATCH),$(filter $(FOLDERS),$(notdir $(1)))),$(pieces),$(batch))
first_piece = $(wordlist 1,$(BATCH),$(2))
pieces = $(if $(2),$(call batch,$(1)/$(notdir $(basename $(firstword $(2)))),$(first_piece),$(if $(word 2,$(first_piece)),$(3))) \
           $(call pieces,$(1),$(filter-out $(first_piece),$(2)),$(3)))

# The lines of utils/batches.txt, each as one word: usual+redis+script+http.
BATCH_LINES := $(shell sed '/^\#/d; s/  */+/g' utils/batches.txt)
folders_in = $(filter $(LAYERS),$(subst +, ,$(1)))
kind_in = $(firstword $(subst +, ,$(1)))
sources_of = $(foreach folder,$(1),$(filter-out $(TWINS),$(filter src/$(folder)/%,$(SOURCES))) $(GENERATED_IN_$(folder)))
GENERATED_IN_etcd := etcd/etcd.pb.cc
SPACE := $() $()
# The objects of the folders $(2), which share a line that begins with $(1).
shared_object = $(if $(2),$(call batch,$(1)/$(subst $(SPACE),+,$(2)),$(call sources_of,$(2)),))
line_objects = $(call shared_object,$(1),$(filter-out $(FOLDERS),$(2))) \
               $(foreach apart,$(filter $(FOLDERS),$(2)),$(call folder_objects,$(1)/$(apart),$(call sources_of,$(apart)),))
# The objects of the folders $(1), in the order of the lines.
objects_of = $(foreach line,$(BATCH_LINES),$(call line_objects,$(call kind_in,$(line)),$(filter $(1),$(call folders_in,$(line)))))
SERVER_OBJECTS := $(strip $(call objects_of,$(LAYERS)))

# --- Building ----------------------------------------------------------------------------------

.PHONY: build
build: $(BIN) ## build/holdfast; this is the default

# Of an inline function that several objects have, the linker takes the first copy: the best goes first.
FOR_SPEED := $(O)/batch/loops/% $(O)/batch/usual/%
FOR_SIZE := $(O)/batch/cold/%
best_first = $(filter $(FOR_SPEED),$^) $(filter $(FOR_SIZE),$^) $(filter-out $(FOR_SPEED) $(FOR_SIZE),$(filter %.o %.a,$^))
link = @echo "link $@"; $(COMPILER) $(LDFLAGS) -o $@ $(best_first) $(LIBS)

$(O)/holdfast: $(SERVER_OBJECTS) $(call objects,src/tools/main.cc) $(O)/sources.txt | $(RUNTIME)
	$(link)
$(BUILD)/holdfast: $(BUILD)/release/holdfast
	@ln -sf release/holdfast $@

$(RUNTIME): FORCE
	@mkdir -p $(@D)
	@library=$$(realpath -e "$$($(GCC) -print-file-name=$(@F))") && { test "$$library" -ef $@ || ln -sf "$$library" $@; }

# Both passes use one folder, since a profile knows functions by the paths of their objects. lld
# can't link what g++ makes with -flto.
tuning_options = TUNED= BUILD=$(@D)/passes CCACHE= LINKER= build
$(BUILD)/tuned/compiler.txt: FORCE
	+@echo '$(COMPILER)' | $(write_if_changed)
TUNED_INPUTS := $(shell find src deps/include -type f) tests/bench/train Makefile utils/batches.txt
$(BUILD)/tuned/holdfast: $(TUNED_INPUTS) $(BUILD)/tuned/compiler.txt | $(RUNTIME)
	@deps/install.sh tuned
	rm -rf $(@D)/passes
	$(MAKE) TUNING_PASS=counting $(tuning_options)
	HOLDFAST=$(@D)/passes/holdfast tests/bench/train
	$(MAKE) TUNING_PASS=tuned $(tuning_options)
	mv $(@D)/passes/release/holdfast $@

# Thin and always made afresh, so that a deleted source leaves no member behind.
$(LIBRARY): $(SERVER_OBJECTS) $(call objects,$(TWINS)) $(O)/sources.txt | $(RUNTIME)
	@rm -f $@ && ar rcsT $@ $(best_first)

define compile
@mkdir -p $(@D)
@echo "c++  $(subst +, ,$(patsubst $(O)/%,%,$(<:$(O)/batch/%.cc=%)))"
@$(CCACHE) $(COMPILER) $(CPPFLAGS) $(CXXFLAGS) $(COLLECT) $(USE_PRECOMPILED) -MMD -MP -c -o $@ $<
endef
$(O)/obj/%.o: %.cc $(O)/flags.txt | $(O)/tools.txt
	$(compile)
$(O)/batch/%.o: $(O)/batch/%.cc $(O)/flags.txt | $(O)/tools.txt
	$(compile)
$(O)/batch/loops/%.o: private CXXFLAGS += $(OPTIMIZE_loops)
$(O)/batch/cold/%.o: private CXXFLAGS += $(OPTIMIZE_cold)

# g++ parses utils/precompiled.h once for many objects. It takes the parameters of its optimization from
# the precompiled header, whatever the command says. So the tests have their own, and batches with other
# flags have none: too few would share it.
# $(1): the name of a precompiled header, $(2): the objects that begin with it
precompile = $(if $(IS_GCC),$(eval $(precompile_rule)))
define precompile_rule
$(2): $(O)/precompiled/$(1).h.gch
$(2): private USE_PRECOMPILED := -fpch-preprocess -include $(O)/precompiled/$(1).h
endef
# ccache would take no compilation with such a header.
export CCACHE_SLOPPINESS ?= pch_defines,time_macros
$(O)/precompiled/%.h:
	@mkdir -p $(@D)
	@echo '#include "utils/precompiled.h"' > $@
$(O)/precompiled/%.h.gch: $(O)/precompiled/%.h $(O)/flags.txt | $(O)/tools.txt
	$(compile)

# The classes of etcd's messages.
MESSAGES := $(GENERATED)/etcd/etcd.pb.h
$(MESSAGES): src/etcd/etcd.proto | $(O)/tools.txt
	@mkdir -p $(@D)
	@echo "protoc $<"
	@protoc -Isrc --cpp_out=$(GENERATED) $<

include utils/make/tests.mk utils/make/install.mk

# By now all batches are known, also those that only a test of one folder links.
BATCH_OBJECTS := $(BATCHES:%=$(O)/batch/%.o)
USUAL_KINDS := usual $(foreach kind,loops cold,$(if $(OPTIMIZE_$(kind)),,$(kind)))
$(call precompile,usual,$(filter $(foreach kind,$(USUAL_KINDS),$(O)/batch/$(kind)/%),$(BATCH_OBJECTS)) $(call objects,$(TWINS)))
# The batches that have sources of the folder $(1).
batches_with = $(foreach name,$(BATCHES),$(if $(filter $(1),$(subst /, ,$(subst +, ,$(name)))),$(O)/batch/$(name).o))
$(call batches_with,etcd) $(call batches_with,tools): $(MESSAGES)
# src/http/console.cc has them in it.
$(call batches_with,http): $(wildcard src/http/console/*)

# Other flags or another set of sources rebuild what depends on them. The first line of flags.txt is the
# compiler's command, the second what some batches add to it.
.PHONY: FORCE
FORCE:
$(O)/flags.txt: FORCE
	+@printf '%s\n' '$(COMPILER) $(CPPFLAGS) $(CXXFLAGS)' '$(OPTIMIZE_loops) $(OPTIMIZE_cold) $(UNOPTIMIZED)' | $(write_if_changed)
$(O)/sources.txt: FORCE
	+@echo '$(SOURCES) $(SERVER_OBJECTS)' | $(write_if_changed)

$(O)/tools.txt:
	@mkdir -p $(@D)
	@command -v $(COMPILER) >/dev/null && pkg-config --exists $(PACKAGES) || \
	  { echo 'Packages are missing: run deps/install.sh $(if $(IS_RELEASE),run,test-full)' >&2; exit 1; }
	@touch $@

-include $(shell find $(O) -name '*.d' 2>/dev/null)

# --- Running -----------------------------------------------------------------------------------

.PHONY: toolchain run cluster docs conf manifest clean help print-flags
toolchain: ## install GCC 16 and Python 3.15 into .toolchain; needs micromamba
	deps/toolchain.sh .toolchain

# A make of its own builds, because only then the libraries are there to be found.
run: ## install what is missing, build, serve on 127.0.0.1:6379 from ./data
	@deps/install.sh run
	@$(MAKE) build
	exec $(BIN) --bind 127.0.0.1 --port 6379 --dir ./data $(ARGS)

# `make cluster ARGS='--nodes 5'`, `utils/cluster stop --dir ./cluster`.
cluster: ## the same with three nodes, on ports 7001 to 7003 with data in ./cluster
	@deps/install.sh cluster
	@$(MAKE) build
	utils/cluster start --binary $(BIN) --port 7001 --dir ./cluster $(ARGS)

docs conf: build ## write conf/holdfast.yaml and docs/reference from the tables of options and commands
	env -i $(BIN) --print-config > $(O)/holdfast.yaml
	$(BIN) --print-manual options.md > $(O)/options.md
	$(BIN) --print-manual commands.md > $(O)/commands.md
	mv $(O)/holdfast.yaml conf
	mv $(O)/options.md $(O)/commands.md docs/reference

manifest: ## write conf/kubernetes.yaml from the Helm chart; needs helm
	{ echo '# The default of the chart in conf/helm, written by `make manifest`. See docs/kubernetes.md.'; \
	  helm template holdfast conf/helm --no-hooks; } > conf/kubernetes.yaml.new
	mv conf/kubernetes.yaml.new conf/kubernetes.yaml

clean: ## remove build/
	rm -rf $(BUILD)

# For utils/lint and editors.
print-flags:
	@$(MAKE) -s $(MESSAGES) >&2
	@echo '$(CPPFLAGS) -std=c++23 $(CLANG_WITH_GCC) $(WARNINGS) $(NOT_WARNED_clang) -pthread'

help:
	@awk -F ':.* ## ' '/^[a-z][^\t]*:.* ## / { printf "make %-20s %s\n", $$1, $$2 }' Makefile utils/make/*.mk
	@echo
	@sed -n 's/^#   \([A-Z_]*=\)/\1/p' Makefile
