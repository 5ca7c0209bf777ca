# The thin front door. Every target does its own set-up (tools/setup); a second run does nothing twice.
#   make demo    an emulated site whose tasks are scheduled and split, beside two fixed placements
#   make test    the quick tier: unit, property, agreement and compatibility tests, and an end-to-end run of each main job
#   make test-all   both tiers;  make test-rest  only the second, which needs libtorch and a browser
#   make test-full  test-all, and the tests that need large downloads: accelerators, packages, the wheel, arm64, Kubernetes,
#                   Home Assistant, systemd
#   make docs    the manual as searchable HTML, in build/docs
#   make figures  the figures of docs/papers; FIGURES="profile live" records its measured times, on an idle machine
#   make package  Debian packages, relocatable archives and OCI images in build/packages, for ARCHITECTURES (this one and arm64)
#   make downloads  a release's files: those of `package`, the wheel and SHA256SUMS, in an emptied build/packages
#   make sources  adds the sources of the libraries that they bundle, which whoever distributes them needs
#   make test-downloads  tests them, and the real default detector;  make test-archive  only the archive, on this system
#   make check-tag TAG=v1.2.3  fails unless the tag names the version
#   make soak    SOAK_ROUNDS (300) rounds of the chaos test, then SOAK_HOURS (2000) simulated hours of a fleet; SEED repeats a run
#   make bench   runs the benchmarks and prints a report; bench/record writes docs/performance.md
#   make fuzz    every fuzz target for FUZZ_SECONDS (60) each
#   make dev     unit, chaos, reload and serve tests with AddressSanitizer and UBSan;  make tsan  with ThreadSanitizer
#   make no-unity  compiles each source alone, which finds a missing include
#   make test-previous  upgrades from the previous release, with its real program
#   make test-board  the commands of a camera site on an emulated small board; needs YOLOX_NANO and BOARD_SCENE
#   make check-release  all of RELEASE_CHECKS; skips those that have passed on the same files and options
#   make lint    clang-tidy, ruff, mypy and tsc over all new files; LINT_ARGS=--changed: those changed since the last release
#   make fmt     formats the sources;  make tidy  checks the rules of CONTRIBUTING.md
# Without training (and its libtorch): make test-all CMAKE_ARGS=-DTIDELINE_TRAIN=OFF
# A user's own ONNX Runtime: make build CMAKE_ARGS=-DONNXRUNTIME_ROOT=/opt/onnxruntime
.PHONY: build demo test test-board test-full package package-native package-cross soak bench fuzz dev tsan fmt lint tidy clean setup
.PHONY: sources
.PHONY: test-all test-rest no-unity test-previous check-release docs figures downloads test-downloads test-archive check-tag
.DEFAULT_GOAL := build

CMAKE_ARGS ?=
CTEST_ARGS ?=
FUZZ_SECONDS ?= 60
SOAK_ROUNDS ?= 300
SOAK_HOURS ?= 2000
RELEASE_CHECKS ?= lint test-previous test-full dev tsan fuzz no-unity test-board
JOBS ?= $(shell nproc 2>/dev/null || echo 1)
# A sixth of the tests' time is waiting, for nodes that are killed and links that are slow: one more than there are processors.
TEST_JOBS ?= $(shell expr $(JOBS) + 1)
NATIVE = $(shell dpkg --print-architecture)
ARCHITECTURES ?= $(sort $(NATIVE) arm64)
WITHOUT_TRAINING = $(if $(findstring TIDELINE_TRAIN=OFF,$(CMAKE_ARGS)),-without-training)
PACKAGE_OPTIONS = -DTIDELINE_TRAIN=ON -DTIDELINE_CAMERAS=ON
ifneq ($(filter-out %=,$(filter -DONNXRUNTIME_ROOT=%,$(CMAKE_ARGS))),)
export TIDELINE_ENGINE = own
endif
# What tools/setup makes: the Python of the tests, and the tools that the system lacks.
export PATH := $(CURDIR)/build/third_party/python/bin:$(CURDIR)/build/third_party/toolchain/bin:$(PATH)
# The downloads must run with a gateway's own C++ runtime, so Debian's compiler builds them.
package-native downloads: export CXX = /usr/bin/g++

# $(call compile,PRESET,CMAKE OPTIONS[,TARGET]). The compiler is chosen when a build folder is first configured.
define compile
@mkdir -p build && CXX="$$(tools/compiler)" cmake --preset $1 -Wno-author $2 $(CMAKE_ARGS) >build/configure.log || { cat build/configure.log; exit 1; }
@cmake --build --preset $1 -j $(JOBS) $(if $3,--target $3)
endef

setup:
	@tools/setup

# The programs alone: the tests are half of all that can be compiled, and `make test` turns them on.
build: setup
	$(call compile,release,-DTIDELINE_TESTS=OFF -DTIDELINE_CAMERAS=ON)

# `demo` and `test` keep the setting of an existing build, so each reuses the other's; all other targets restore the preset's.
# A first `demo` optimises only numeric loops, to save time.
OPTIMISE = $(shell sed -n 's/^TIDELINE_OPTIMISE:[A-Z]*=//p' build/release/CMakeCache.txt 2>/dev/null)
demo: setup
	$(call compile,release,-DTIDELINE_TESTS=OFF -DTIDELINE_CAMERAS=ON -DTIDELINE_OPTIMISE=$(or $(OPTIMISE),loops),tideline tideline-camera)
	@tools/demo

test:
	@tools/setup test
	$(call compile,release,-DTIDELINE_TESTS=ON -DTIDELINE_CAMERAS=ON $(OPTIMISE:%=-DTIDELINE_OPTIMISE=%),quick_tests)
	@tools/test-tier build/release quick -j $(TEST_JOBS) $(CTEST_ARGS)

test-rest:
	@tools/setup test-all$(WITHOUT_TRAINING)
	$(call compile,release,-DTIDELINE_TESTS=ON -DTIDELINE_TRAIN=ON -DTIDELINE_CAMERAS=ON)
	@tools/test-tier build/release rest -j $(TEST_JOBS) $(CTEST_ARGS)

test-all:
	@$(MAKE) --no-print-directory test OPTIMISE=requests
	@$(MAKE) --no-print-directory test-rest

test-full: test-all
	@cmake --build --preset release --target accelerator_test
	@tests/devices/run
	@python3 -B tests/hub/real_hub_test.py
	@tools/setup portrait
	@python3 -B tests/hub/default_detector_test.py
	@tools/setup torchvision
	@/usr/bin/python3 -B tests/zoo/torchvision_test.py
	@python3 -B tests/speech_language/trained_test.py
	@TIDELINE_BINARY=build/release/bin/tideline python3 -B bench/large/goals.py --only segment trained tight
	@tests/serve/run_kserve
	@tools/setup ntfy
	@python3 -B tests/alerts/ntfy_test.py
	@tools/setup home-assistant
	@tests/services/home_assistant_test.py
	@TIDELINE_THOROUGH=1 ctest --preset release -R "^nat_test[.]"
	@$(MAKE) --no-print-directory package
	@tests/packages/run
	@tools/setup guest
	@tests/services/systemd_test.py
	@tests/kubernetes/run
	@tests/kubernetes/real_kubelet_test.py

docs:
	@tools/setup docs
	@tools/manual/build
	@echo "Open build/docs/index.html in a browser."

figures: build
	@tools/figures $(FIGURES)

package:
	$(if $(filter-out $(NATIVE) arm64,$(ARCHITECTURES)),$(error this machine can build packages for $(sort $(NATIVE) arm64) only))
	@tools/setup package$(WITHOUT_TRAINING)
	@$(MAKE) --no-print-directory $(foreach one,$(ARCHITECTURES),$(if $(filter $(NATIVE),$(one)),package-native,package-cross))
	@for one in $(ARCHITECTURES); do for tool in archive.py image/build; do \
	  packaging/$$tool build/packages/tideline_*_$$one.deb build/unpacked-$$one || exit 1; done; done

package-native:
	$(call compile,package,$(PACKAGE_OPTIONS))
	@packaging/deb.py build/package build/packages

package-cross:
	@python3 tools/engine_libraries.py onnxruntime build/third_party/engine/aarch64 aarch64
	@packaging/arm64/sysroot build/arm64-sysroot $(if $(WITHOUT_TRAINING),,libtorch-dev)
	$(call compile,arm64,$(PACKAGE_OPTIONS))
	@packaging/deb.py build/arm64 build/packages

CHECKSUMS = cd build/packages && sha256sum tideline* | tee SHA256SUMS
downloads:
	$(if $(filter $(NATIVE),$(ARCHITECTURES)),,$(error the wheel needs $(NATIVE) in ARCHITECTURES; `make package` builds without it))
	@rm -rf build/packages
	@$(MAKE) --no-print-directory package
	@python3 -m venv --clear build/wheel-tools
	@build/wheel-tools/bin/pip wheel -q --disable-pip-version-check --no-deps --config-settings build-dir=build/wheel \
	  --config-settings cmake.define.TIDELINE_SYSTEM_COMPILER=ON --wheel-dir build/packages .
	@packaging/portable_wheel.py build/packages/*.whl build/packages/tideline_*_$(NATIVE).deb build/unpacked-$(NATIVE)
	@$(CHECKSUMS)

sources:
	@packaging/sources.py build/packages build/sources
	@$(CHECKSUMS)

# The tests compare the packages with the programs of `make build`.
test-downloads: build
	@cd build/packages && sha256sum --check --quiet SHA256SUMS
	@tools/setup portrait
	@TIDELINE_REQUIRE_DETECTOR=1 TIDELINE_BINARY=build/package/bin/tideline python3 -B tests/hub/default_detector_test.py
	@WHEEL_SOURCE=$$(echo build/packages/*.whl) tests/packages/run
	@tests/packages/run downloads

test-archive:
	@$(or $(PYTHON),python3) -B tests/packages/archive_test.py ThisSystem

check-tag:
	@[ "$$TAG" = "v$$(cat VERSION)" ] || { echo "check-tag: the tag is '$$TAG', but VERSION needs v$$(cat VERSION)" >&2; exit 1; }

soak: build
	@tools/setup test
	@tests/chaos/chaos.py --rounds $(SOAK_ROUNDS) --longest 40 --log build/soak.log $(if $(SEED),--seed $(SEED))
	$(call compile,release,-DTIDELINE_TESTS=ON,recovery_test)
	@TIDELINE_SOAK_HOURS=$(SOAK_HOURS) $(if $(SEED),TIDELINE_SEED=$(SEED)) build/release/bin/recovery_test --gtest_filter='SickServer.No*'

bench:
	@tools/setup bench
	$(call compile,bench,)
	@bench/run

fuzz:
	@tools/setup fuzz
	$(call compile,fuzz,,fuzzers)
	@fuzz/run $(FUZZ_SECONDS)

dev tsan:
	@tools/setup test
	@tools/setup fuzz
	$(call compile,$@,)
	@tools/sanitize build/$@ -j $(JOBS)

no-unity:
	@tools/setup bench
	$(call compile,no-unity,)

test-previous: build
	@tools/setup test
	@previous=$$(JOBS=$(JOBS) tools/released-program) && TIDELINE_PREVIOUS=$$previous/tideline \
	  TIDELINE_BINARY=$(CURDIR)/build/release/bin/tideline TIDELINE_SOURCE_DIR=$(CURDIR) \
	  TIDELINE_THIRD_PARTY=$(CURDIR)/build/third_party python3 -B -u tests/releases/previous_release_test.py

test-board: build
	@tools/setup cases
	@TIDELINE_BINARY=$(CURDIR)/build/release/bin/tideline build/cases-venv/bin/python -B bench/site/board.py \
	  --model "$${YOLOX_NANO:?name its ONNX file}" --scene "$${BOARD_SCENE:?name a video; see bench/README.md}" \
	  --trace "$${BOARD_TRACE:-fading}"

check-release:
	@MAKE="$(MAKE)" tools/check-release $(RELEASE_CHECKS)

fmt:
	@tools/setup format
	@tools/tidy --unformatted | xargs -r build/format/bin/clang-format -i

lint:
	@tools/setup lint$(WITHOUT_TRAINING)
	@tools/tidy
	@tools/lint_scripts $(LINT_ARGS)
	@tools/lint $(LINT_ARGS)

tidy:
	@tools/setup format
	@tools/tidy
	@tools/locks

clean:
	rm -rf build/release build/package build/dev build/tsan build/bench build/fuzz build/arm64 build/wheel build/packages
	rm -rf build/no-unity build/released build/check-release build/docs build/guests build/wheel-tools build/sources
