# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Everything is installed into .venv and .build, except that `make test-real` installs Debian packages and caches real
# programs and disk images in ~/.cache.

SHELL := /bin/bash
.SHELLFLAGS := -e -o pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

PYTHON ?= python3
VENV := .venv
BUILD := .build
COLLECTION := $(BUILD)/ansible_collections/bettercompute/bcd
TOOLS := tests/tools
REQUIREMENTS := tests/requirements
RUN := $(VENV)/bin/python -m
ifndef JOBS
JOBS := $(shell $(PYTHON) $(TOOLS)/jobs.py)
endif
# Real programs share the kernel's limits and have timeouts, so their tests do not grow with the cores.
REAL_JOBS ?= 2
PYTEST = pytest -q -n $(JOBS) --dist worksteal --durations 10
# By default, files with few tests come last. Those are the slowest, so one worker would finish alone.
BY_FILE := --dist loadfile --no-loadscope-reorder
REAL_PYTEST = pytest -q -n $(REAL_JOBS) $(BY_FILE) --durations 10
# Runs two parts at a time, groups the output by part, and starts no further part after a failure.
TOGETHER = --no-print-directory --jobs $(if $(filter 1,$(JOBS)),1,2) --output-sync=recurse
timed = $(addprefix timed-,$(1))
# Linters write caches and logs to the home directory.
LINTER := HOME="$(CURDIR)/$(BUILD)/home" PATH="$(CURDIR)/$(VENV)/bin:$$PATH"

QUICK_PLAYBOOK_TESTS = $(shell grep -l mark.quick tests/sim/test_*.py)
CLUSTER_TESTS := tests/real/kubernetes tests/real/slurm
PACKAGE_MANAGER_TESTS := tests/real/packages
OLDEST := $(BUILD)/old-core/.ready $(BUILD)/host-oldest/.ready
REAL_SUBJECTS := $(patsubst tests/real/%/,%,$(sort $(dir $(wildcard tests/real/*/test_*.py))))
ALL_SUBJECTS := unit sim compat oldest-core oldest-python portable sanity galaxy $(REAL_SUBJECTS) browser lab
SUBJECTS ?= $(ALL_SUBJECTS)
# The tests that CI repeats on the oldest versions. `make test-matrix` runs the others too.
OLDEST_CORE_TESTS := oldest_core
OLDEST_PYTHON_TESTS := first_case and not hypothesis
OLDEST_PYTHON_PATHS := $(addprefix tests/unit/,formats engine trust health hosts entry/cli entry/helper converge)
# The tests of `make test-latest-core`: Ansible's private interfaces, and the playbooks that depend on them most.
LATEST_CORE_TESTS := $(patsubst %,tests/sim/test_%.py,ansible_internals fleet_units output rollout secrets)
LATEST_CORE := $(BUILD)/latest-core
# Tests of the code that runs on managed hosts, where Ansible is not installed.
HOST_TESTS := $(addprefix tests/unit/,formats engine system nvidia tenants trust units health holds converge operations \
  maintenance/host entry hosts)
# These also drive the controller's code, which imports Ansible.
CONTROLLER_TESTS := $(addprefix tests/unit/,tenants/test_guards.py tenants/test_table.py units/test_null_settings.py \
  tenants/test_device_rules.py tenants/test_gpu_containers.py operations/passes/test_rollout_views.py \
  entry/uninstall/test_uninstalled_files.py maintenance/host/test_rollback_driver.py \
  units/container_toolkit/test_skip.py converge/node_spec/test_settling.py converge/test_policy_table.py \
  converge/test_units_disabled.py nvidia/test_boot_order.py)
# A simulated host cannot write bytecode next to the simulator's code, so it would recompile that code on every call.
COMPILE_SIMULATOR := compileall -q -x /test_ tests/sim tests/gpu tests/cluster

# Python is much slower without its bytecode cache, and reads a pipelined module byte by byte when unbuffered.
unexport PYTHONDONTWRITEBYTECODE PYTHONUNBUFFERED
# Use this checkout as bettercompute.bcd, even if another copy is installed.
export ANSIBLE_COLLECTIONS_PATH := $(CURDIR)/$(BUILD)
export ANSIBLE_HOME := $(CURDIR)/$(BUILD)/home

.PHONY: help
help:  ## List the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 24
	@echo; echo "Subjects of test-matrix: $(ALL_SUBJECTS)"

# --- environments ---------------------------------------------------------------------------------------------------

.PHONY: venv
venv: $(VENV)/.develop  ## Create the development environment in .venv

$(COLLECTION):
	@mkdir -p $(dir $@) $(BUILD)/home
	@ln -sfn ../../.. $@

$(VENV)/.controller: $(REQUIREMENTS)/controller.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; $(PYTHON) $(TOOLS)/make_venv.py $(VENV) "$$python" $<
	@touch $@

$(VENV)/.quick: $(REQUIREMENTS)/quick.txt $(VENV)/.controller
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; \
	$(PYTHON) $(TOOLS)/make_venv.py $(VENV) "$$python" $(REQUIREMENTS)/controller.txt $<
	@touch $@

$(VENV)/.develop: $(REQUIREMENTS)/develop.txt $(VENV)/.quick
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; \
	$(PYTHON) $(TOOLS)/make_venv.py $(VENV) "$$python" $(REQUIREMENTS)/controller.txt $(REQUIREMENTS)/quick.txt $<
	@touch $@

$(BUILD)/old-core/.ready: $(REQUIREMENTS)/oldest.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py old-core)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

$(BUILD)/host-oldest/.ready: $(REQUIREMENTS)/host.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py $(notdir $(@D)))"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

$(LATEST_CORE)/.ready: $(REQUIREMENTS)/quick.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

# --- demo -----------------------------------------------------------------------------------------------------------

.PHONY: demo
demo: $(VENV)/.controller  ## Plan, converge, hold a GPU and stop a bad driver on three simulated hosts
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) tests.sim.demo

# --- tests ----------------------------------------------------------------------------------------------------------

.PHONY: check
check: $(VENV)/.quick  ## Run the checks that take seconds: ruff, yamllint, the import rules and the searches of the source
	@$(VENV)/bin/ruff check --quiet .
	@$(VENV)/bin/ruff format --quiet --check .
	@$(VENV)/bin/yamllint --strict .
	@report="$$($(VENV)/bin/lint-imports --no-cache)" || { echo "$$report"; exit 1; }
	@$(RUN) pytest -q tests/source

.PHONY: test
test: timed-check  ## Run check, mypy, the quick unit tests and a playbook test, without root
	@$(MAKE) --no-print-directory --jobs $(JOBS) $(call timed,quick types)

.PHONY: test-package
test-package: venv  ## Check what is shipped: ansible-lint, sanity tests, the documentation and the tarball
	@$(MAKE) $(TOGETHER) $(call timed,sanity lint-ansible build lint-docs lint-workflow)

.PHONY: test-slow
test-slow: venv  ## As root: run the other unit and playbook tests, upgrades, ansible-core 2.16 and Python 3.9
	@$(MAKE) $(TOGETHER) $(call timed,remainder oldest-python oldest-core portable)

# Clusters and containers often wait, so a part with one busy process runs beside them: first the lab, then the managers.
.PHONY: test-real
test-real: venv $(OLDEST)  ## As root: test with real Docker, Kubernetes, systemd, nvidia-smi, package managers, a browser and a kernel
	@$(MAKE) $(TOGETHER) $(call timed,lab clusters real package-managers)

.PHONY: test-matrix
test-matrix: venv  ## As root: run every version, distribution and variant, or only those of SUBJECTS="docker slurm"
	@$(MAKE) --no-print-directory --keep-going $(call timed,$(addprefix matrix-,$(SUBJECTS)))

# The scenario reads its variables from the environment, where make also puts those of its command line.
.PHONY: check-gpu
check-gpu: $(VENV)/.quick  ## As root: check bcd on this machine's GPUs, and change nothing
	@PYTHONPATH=$(BUILD) $(RUN) tests.hardware.read_only

.PHONY: check-kernels
check-kernels: $(VENV)/.quick  ## Run the CUDA test's kernels on this machine's first GPU, and record that
	@PYTHONPATH=$(BUILD) $(RUN) tests.hardware.kernels > $(BUILD)/kernels.json
	@mv $(BUILD)/kernels.json tests/captures/real_cuda_test.json

.PHONY: test-hardware
test-hardware: venv  ## Change and reboot a spare GPU host: BCD_HARDWARE_HOST=NAME BCD_HARDWARE_CONFIRM=NAME
	@PATH="$(CURDIR)/$(VENV)/bin:$$PATH" molecule test --scenario-name hardware --destroy never

# If the newest release needs a newer Python, the run must fail. By default, pip would take an older release.
.PHONY: upgrade-latest-core
upgrade-latest-core: $(LATEST_CORE)/.ready
	@$(LATEST_CORE)/bin/pip install --quiet --disable-pip-version-check --upgrade --ignore-requires-python ansible-core
	@$(LATEST_CORE)/bin/pip freeze | grep ^ansible-core

.PHONY: test-latest-core
test-latest-core: upgrade-latest-core  ## Run a few playbook tests on the newest ansible-core in the package index
	@$(LATEST_CORE)/bin/python -m $(COMPILE_SIMULATOR)
	@$(LATEST_CORE)/bin/python -m $(PYTEST) $(BY_FILE) -m "not matrix" $(LATEST_CORE_TESTS)

timed-%:
	@trap 'echo "make $* took $$SECONDS s"' EXIT; $(MAKE) --no-print-directory $*

.PHONY: quick
quick: $(VENV)/.quick  ## Part of test: the quick unit tests, with fewer generated examples, and a playbook test
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) --hypothesis-profile quick -m quick $(QUICK_PLAYBOOK_TESTS) tests/unit

.PHONY: types
types: $(VENV)/.quick  ## Part of test: mypy
	@$(VENV)/bin/mypy $(COLLECTION)/plugins

# It starts ansible-playbook for each playbook, role and example, and the tests' hook halves the time of a start.
.PHONY: lint-ansible
lint-ansible: venv  ## Part of test-package: ansible-lint
	@$(LINTER) PYTHONPATH="$(CURDIR)/tests/sim/controller_hook" \
	  ansible-lint --offline --profile production --strict < /dev/null

.PHONY: lint-docs
lint-docs: venv  ## Part of test-package: the changelog and the plugins' documentation
	@$(LINTER) antsibull-changelog lint
	@$(LINTER) antsibull-docs lint-collection-docs --plugin-docs --skip-rstcheck --validate-collection-refs=all .

$(BUILD)/actionlint/bin/actionlint:
	@micromamba create --quiet --yes --prefix ./$(BUILD)/actionlint --override-channels --channel conda-forge actionlint=1.7.12

.PHONY: lint-workflow
lint-workflow: $(BUILD)/actionlint/bin/actionlint  ## Part of test-package: actionlint
	@$< .github/workflows/*.yml

.PHONY: format
format: $(VENV)/.quick  ## Format the Python files and apply ruff's fixes
	@$(VENV)/bin/ruff check --fix .
	@$(VENV)/bin/ruff format .

.PHONY: schema
schema: $(VENV)/.quick  ## Generate the units' part of docs/fleet-config.schema.json
	@PYTHONPATH=$(BUILD) $(RUN) tests.tools.fleet_schema

# Apart from `real`, so that the control planes stop when their tests end.
.PHONY: clusters
clusters: venv  ## Part of test-real: real Kubernetes and Slurm in namespaces
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(REAL_PYTEST) -m "not matrix" $(CLUSTER_TESTS)

.PHONY: real
real: venv $(OLDEST)  ## Part of test-real: the other real programs in namespaces, and the report in Chromium
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) tests.browser.chromium
	@$(RUN) $(REAL_PYTEST) -m "not matrix" $(addprefix --ignore=,$(CLUSTER_TESTS) $(PACKAGE_MANAGER_TESTS)) \
	  tests/real tests/browser

.PHONY: package-managers
package-managers: venv  ## Part of test-real: real apt, dnf and zypper in chroots
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) pytest -q --durations 10 -m "not matrix" $(PACKAGE_MANAGER_TESTS)

.PHONY: lab
lab: venv  ## Part of test-real: a Debian guest with its own kernel, in QEMU
	@$(RUN) pytest -q --durations 10 -m "not matrix" tests/lab

.PHONY: remainder
remainder: venv  ## Part of test-slow: the unit, playbook and compatibility tests that `make test` leaves out
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) $(BY_FILE) -m "(not quick or hypothesis) and not matrix" tests/compat tests/sim tests/unit

.PHONY: oldest-core
oldest-core: $(BUILD)/old-core/.ready  ## Part of test-slow: a few playbook tests on ansible-core 2.16
	@$(BUILD)/old-core/bin/python -m $(COMPILE_SIMULATOR)
	@$(BUILD)/old-core/bin/python -m $(PYTEST) $(BY_FILE) -m "$(OLDEST_CORE_TESTS)" tests/sim

.PHONY: oldest-python
oldest-python: $(BUILD)/host-oldest/.ready  ## Part of test-slow: the engine and whole passes on Python 3.9, without Ansible
	@$(BUILD)/host-oldest/bin/python -m $(PYTEST) -m "$(OLDEST_PYTHON_TESTS) and not needs_ansible" \
	  $(addprefix --ignore=,$(CONTROLLER_TESTS)) $(OLDEST_PYTHON_PATHS)

.PHONY: portable
portable: venv  ## Part of test-slow: the demo as an ordinary user, without namespaces or git, in a path with a space
	@$(RUN) tests.tools.portable demo

# pylint, pep8 and import take minutes, and mostly repeat ruff, mypy and test_imports.py. The last line fails if
# ansible-test 2.16 takes the modules for Python 2 code.
.PHONY: sanity
sanity: venv $(BUILD)/old-core/.ready  ## Part of test-package: the quick tests of ansible-test sanity, on the tarball
	@$(RUN) tests.tools.run_sanity --skip-test import --skip-test pylint --skip-test pep8
	@$(BUILD)/old-core/bin/python -m tests.tools.run_sanity --test metaclass-boilerplate

.PHONY: sanity-oldest-core
sanity-oldest-core: $(BUILD)/old-core/.ready  ## Run all of ansible-test sanity on the tarball, with ansible-core 2.16
	@$(BUILD)/old-core/bin/python -m tests.tools.run_sanity

.PHONY: sanity-latest-core
sanity-latest-core: upgrade-latest-core  ## The same with the newest ansible-core in the package index
	@$(LATEST_CORE)/bin/python -m tests.tools.run_sanity

# --- the matrix -----------------------------------------------------------------------------------------------------

# A subject runs whole, because a variant may continue on the host that the main scenario has set up.
$(addprefix matrix-,$(REAL_SUBJECTS)): matrix-%: venv $(OLDEST)
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(REAL_PYTEST) tests/real/$*

matrix-unit matrix-sim matrix-compat: matrix-%: venv
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) $(BY_FILE) tests/$*

matrix-browser: venv
	@$(RUN) tests.browser.chromium
	@$(RUN) $(REAL_PYTEST) tests/browser

matrix-lab: venv
	@$(RUN) pytest -q --durations 10 tests/lab

matrix-oldest-core:
	@$(MAKE) --no-print-directory oldest-core OLDEST_CORE_TESTS="not newest_core"

matrix-oldest-python:
	@$(MAKE) --no-print-directory oldest-python OLDEST_PYTHON_TESTS="(first_case or not slow)" OLDEST_PYTHON_PATHS="$(HOST_TESTS)"

matrix-portable: demo venv
	@$(RUN) tests.tools.portable demo test

matrix-sanity: sanity-oldest-core sanity-latest-core ;

matrix-galaxy: galaxy-import docs ;

matrix-%:
	@echo "Unknown subject '$*': use one of $(ALL_SUBJECTS)." >&2; exit 64

# --- benchmarks and fuzzing -----------------------------------------------------------------------------------------

BENCH_ROUNDS ?= 3
PEERS := $(BUILD)/bench-peers

$(PEERS)/.ready: $(REQUIREMENTS)/peers.txt
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

.PHONY: bench
bench: $(VENV)/.develop $(PEERS)/.ready  ## As root: benchmark a first converge, a patch, a converged host over ssh, and 50 simulated hosts; fails on a regression
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --rounds $(BENCH_ROUNDS)

.PHONY: bench-first
bench-first: $(VENV)/.develop $(PEERS)/.ready  ## As root: only the first part of bench: a first converge beside ordinary tasks
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --first --rounds $(BENCH_ROUNDS)

.PHONY: bench-patch
bench-patch: $(VENV)/.develop  ## As root: only the second part of bench: a patch and its outage beside a plain playbook; BENCH_OUTAGES='local slow kernel dkms driver rollout' selects rows
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --patch --rounds $(BENCH_ROUNDS) $(if $(BENCH_OUTAGES),--outages $(BENCH_OUTAGES))

.PHONY: bench-release
bench-release: $(VENV)/.develop  ## As root: only the last part of bench, with more rounds: CPU time beside the newest release
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --release --rounds 5

.PHONY: bench-scale
bench-scale: $(VENV)/.develop  ## As root: measure the controller's memory and time for 1,000 simulated hosts
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --scale

ROLLOUT_OPTIONS ?= --hosts 200 --budget 20

.PHONY: bench-rollout
bench-rollout: $(VENV)/.develop  ## As root: measure the tasks, output and controller time of a driver rollout
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.rollout

.PHONY: rollout-scale
rollout-scale: $(VENV)/.develop  ## As root: roll a bad and a good driver out to 200 simulated hosts, with a kill; slow, so CI does not
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.rollout --scale $(ROLLOUT_OPTIONS)

.PHONY: bench-holds
bench-holds: $(VENV)/.develop  ## Measure passes over 96, 384 and 1,000 assignments, and check that the cost grows linearly
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.side_by_side holds

.PHONY: bench-additions
bench-additions: $(VENV)/.develop  ## As root: measure tasks that each add a sysctl or a hold, beside few and many others, and a choice over ssh
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.additions
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.choice

.PHONY: bench-tenants
bench-tenants: $(VENV)/.develop  ## As root: measure reading the tenants of a host with 5,000 processes and 250 pods
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.side_by_side tenants

.PHONY: bench-inputs
bench-inputs: $(VENV)/.develop  ## Measure CPU time and memory at ten times the usual size of each input
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.side_by_side inputs

WALKS ?= 300

.PHONY: walks
walks: $(VENV)/.quick  ## Chain jobs at random on in-memory hosts: WALKS (300) from SEED (a new one) on JOBS cores, or replay WALK
	@PYTHONPATH=$(BUILD) $(RUN) tests.unit.life.cli --walks $(WALKS) --jobs $(JOBS) \
	  $(if $(SEED),--seed $(SEED)) $(if $(KINDS),--kinds $(KINDS)) $(if $(WALK),--replay '$(WALK)')

POOLS ?= slurm kubernetes docker trio head
SEEDS ?= 1 2 3 4 5

.PHONY: year
year: $(VENV)/.quick  ## Run the manual's timers for a simulated year, for each of POOLS and SEEDS (five), on JOBS cores
	@PYTHONPATH=$(BUILD) $(RUN) tests.unit.year.cli --pools $(POOLS) --seeds $(SEEDS) --jobs $(JOBS) --logs $(BUILD)/year

FUZZ_SECONDS ?= 10
FUZZ_TARGETS ?=
FUZZ := $(BUILD)/fuzz

$(FUZZ)/.ready: $(REQUIREMENTS)/fuzz.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py 3.14)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

.PHONY: fuzz
fuzz: $(FUZZ)/.ready  ## Fuzz each parser, or those in FUZZ_TARGETS, for FUZZ_SECONDS (10) with atheris
	@PYTHONPATH=$(BUILD) $(FUZZ)/bin/python -m tests.fuzz.run $(FUZZ_SECONDS) $(FUZZ_TARGETS)

# --- release artifacts ----------------------------------------------------------------------------------------------

.PHONY: build
build: $(VENV)/.develop  ## Build and check the Galaxy tarball and the bcd program in .build/dist
	@$(RUN) tests.tools.check_build

IMPORTER := $(BUILD)/importer

$(IMPORTER)/.ready: $(REQUIREMENTS)/importer.txt
	@python="$$($(PYTHON) $(TOOLS)/pythons.py default)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

# The importer exits with 0 after a warning, and Galaxy shows warnings to users. `make lint-ansible` runs its lint profile.
# One warning is expected: ansible-core 2.16 needs an ignore file for the names of private plugins.
.PHONY: galaxy-import
galaxy-import: build $(IMPORTER)/.ready  ## Run Galaxy's importer on the tarball
	@cd $(IMPORTER); env -u ANSIBLE_COLLECTIONS_PATH HOME="$$PWD" PATH="$$PWD/bin:$$PATH" \
	  GALAXY_IMPORTER_RUN_ANSIBLE_LINT=false python -m galaxy_importer.main ../dist/*.tar.gz \
	  > import.log 2>&1 < /dev/null || { cat import.log; exit 1; }
	@! grep -E '^(WARNING|ERROR)' $(IMPORTER)/import.log | grep -v 'found ignore-2.16.txt'

.PHONY: execution-environment
execution-environment: build  ## Write the podman build context of the AWX image to .build/execution-environment
	@$(RUN) tests.tools.execution_environment

.PHONY: docs
docs: $(VENV)/.develop  ## Build the documentation pages in .build/docs
	@$(RUN) tests.tools.build_docs

.PHONY: clean
clean:  ## Remove .venv and .build
	@rm -rf $(VENV) $(BUILD)
