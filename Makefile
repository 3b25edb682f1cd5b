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
JOBS ?= 2
PYTEST = pytest -q -n $(JOBS) --dist worksteal --durations 10
# Runs targets in parallel, continues after a failure, and groups the output by target.
TOGETHER = --no-print-directory --keep-going --jobs $(JOBS) --output-sync=target
# Linters write caches and logs to the home directory.
LINTER := HOME=$(CURDIR)/$(BUILD)/home PATH="$(CURDIR)/$(VENV)/bin:$$PATH"

CLUSTER_TESTS := tests/real/kubernetes tests/real/slurm
SHORT_PARTS := sanity galaxy-import docs demo oldest-python oldest-core
# The tests that CI repeats on the oldest versions. `make test-matrix` runs the others too.
OLDEST_CORE_TESTS := oldest_core
OLDEST_PYTHON_TESTS := quick and first_case and not hypothesis
OLDEST_PYTHON_PATHS := $(addprefix tests/unit/,formats engine trust health hosts app/cli app/helper app/run)
# Tests of the code that runs on managed hosts, where Ansible is not installed.
HOST_TESTS := $(addprefix tests/unit/,formats engine system nvidia tenants trust units health holds app hosts)
# These also drive the controller's code, which imports Ansible.
HOST_TESTS += $(addprefix --ignore=tests/unit/,tenants/test_guards.py tenants/test_table.py units/test_null_settings.py \
  tenants/test_device_rules.py tenants/test_gpu_containers.py app/passes/test_rollout_views.py)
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

# --- environments ---------------------------------------------------------------------------------------------------

.PHONY: venv
venv: $(VENV)/.develop  ## Create the development environment in .venv

$(COLLECTION):
	@mkdir -p $(dir $@) $(BUILD)/home
	@ln -sfn ../../.. $@

$(VENV)/.controller: $(REQUIREMENTS)/controller.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py best)"; $(PYTHON) $(TOOLS)/make_venv.py $(VENV) "$$python" $<
	@touch $@

$(VENV)/.develop: $(REQUIREMENTS)/develop.txt $(VENV)/.controller
	@python="$$($(PYTHON) $(TOOLS)/pythons.py best)"; \
	$(PYTHON) $(TOOLS)/make_venv.py $(VENV) "$$python" $(REQUIREMENTS)/controller.txt $<
	@touch $@

$(BUILD)/old-core/.ready: $(REQUIREMENTS)/oldest.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py old-core)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

$(BUILD)/host-oldest/.ready: $(REQUIREMENTS)/host.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py $(notdir $(@D)))"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

# --- demo -----------------------------------------------------------------------------------------------------------

.PHONY: demo
demo: $(VENV)/.controller  ## Converge a small simulated fleet twice and print its report
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) tests.sim.demo

# --- tests ----------------------------------------------------------------------------------------------------------

.PHONY: test
test: venv  ## Run the quick checks, without root: linters, types, unit tests and some playbook tests
	@$(MAKE) $(TOGETHER) quick lint

.PHONY: test-real
test-real: venv  ## As root: test with real Kubernetes, systemd, nvidia-smi, package managers, a browser and a kernel
	@$(MAKE) $(TOGETHER) lab clusters real

.PHONY: test-slow
test-slow: venv  ## As root: run the other simulator tests, upgrades, ansible-core 2.16, Python 3.9, sanity and packaging
	@$(MAKE) $(TOGETHER) remainder $(SHORT_PARTS)

# The lab and the real programs often wait, so another part always runs beside them. The longest parts start first.
.PHONY: test-long
test-long: venv $(BUILD)/old-core/.ready $(BUILD)/host-oldest/.ready  ## As root: test-real and test-slow together, which is faster than one after the other
	@$(MAKE) $(TOGETHER) lab real remainder clusters $(SHORT_PARTS)

.PHONY: test-matrix
test-matrix: venv  ## As root: the whole version matrix: ansible-core 2.16, Python 3.8 to 3.14, further tools, pylint and whole sweeps
	@$(MAKE) --no-print-directory oldest-core oldest-python OLDEST_CORE_TESTS="not newest_core" \
	  OLDEST_PYTHON_TESTS=quick OLDEST_PYTHON_PATHS="$(HOST_TESTS)"
	@$(RUN) tests.tools.run_sanity --python 3.9 --test import --exclude tests/ --exclude extensions/
	@$(RUN) tests.tools.run_sanity --test pylint --exclude tests/ --exclude extensions/
	@BCD_TEST_PYTHONS="3.10 3.11 3.12 3.13" $(RUN) pytest -q tests/real/python/test_supported.py
	@$(RUN) $(PYTEST) --dist loadfile -m matrix tests/real tests/compat tests/sim tests/unit

.PHONY: quick
quick: venv  ## Part of test: the tests without the linters
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) -m quick tests/sim tests/compat tests/unit

.PHONY: lint lint-ansible lint-docs lint-python lint-yaml
lint: lint-ansible lint-python lint-docs lint-yaml  ## Part of test: the linters and the type checker

lint-python: venv
	@$(VENV)/bin/ruff check --quiet .
	@$(VENV)/bin/ruff format --quiet --check .
	@$(VENV)/bin/lint-imports --no-cache
	@$(VENV)/bin/mypy $(COLLECTION)/plugins

lint-ansible: venv
	@$(LINTER) ansible-lint --offline --profile production --strict < /dev/null

lint-docs: venv
	@$(LINTER) antsibull-changelog lint
	@$(LINTER) antsibull-docs lint-collection-docs --plugin-docs --skip-rstcheck --validate-collection-refs=all .

lint-yaml: venv
	@$(VENV)/bin/yamllint --strict .

.PHONY: format
format: venv  ## Format the Python files and apply ruff's fixes
	@$(VENV)/bin/ruff check --fix .
	@$(VENV)/bin/ruff format .

# Apart from `real`, so that the control planes stop when their tests end.
.PHONY: clusters
clusters: venv  ## Part of test-real: real Kubernetes and Slurm in namespaces
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) --dist loadfile -m "not matrix" $(CLUSTER_TESTS)

.PHONY: real
real: venv $(BUILD)/old-core/.ready $(BUILD)/host-oldest/.ready  ## Part of test-real: the other real programs in namespaces, and the report in Chromium
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) tests.browser.chromium
	@$(RUN) $(PYTEST) --dist loadfile -m "not matrix" $(addprefix --ignore=,$(CLUSTER_TESTS)) tests/real tests/browser

.PHONY: lab
lab: venv  ## Part of test-real: a Debian guest with its own kernel, in QEMU
	@$(RUN) pytest -q --durations 10 tests/lab

.PHONY: remainder
remainder: venv  ## Part of test-slow: the unit, playbook and compatibility tests that `make test` leaves out
	@$(RUN) $(COMPILE_SIMULATOR)
	@$(RUN) $(PYTEST) -m "not quick and not matrix" tests/compat tests/sim tests/unit

.PHONY: oldest-core
oldest-core: $(BUILD)/old-core/.ready  ## Part of test-slow: a few playbook tests on ansible-core 2.16
	@$(BUILD)/old-core/bin/python -m $(COMPILE_SIMULATOR)
	@$(BUILD)/old-core/bin/python -m $(PYTEST) -m "$(OLDEST_CORE_TESTS)" tests/sim

.PHONY: oldest-python
oldest-python: $(BUILD)/host-oldest/.ready  ## Part of test-slow: the engine and whole passes on Python 3.9, without Ansible
	@$(BUILD)/host-oldest/bin/python -m $(PYTEST) -m "$(OLDEST_PYTHON_TESTS) and not needs_ansible" $(OLDEST_PYTHON_PATHS)

.PHONY: sanity
sanity: venv  ## Part of test-slow: ansible-test sanity
	@$(RUN) tests.tools.run_sanity

BENCH_ROUNDS ?= 3
PEERS := $(BUILD)/bench-peers

$(PEERS)/.ready: $(REQUIREMENTS)/peers.txt
	@python="$$($(PYTHON) $(TOOLS)/pythons.py best)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

.PHONY: bench
bench: $(VENV)/.develop $(PEERS)/.ready  ## As root: benchmark one host over ssh and sudo, and 50 simulated hosts, against the goals
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.run --rounds $(BENCH_ROUNDS)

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
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.holds

.PHONY: bench-tenants
bench-tenants: $(VENV)/.develop  ## As root: measure reading the tenants of a host with 5,000 processes and 250 pods
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.tenants

.PHONY: bench-inputs
bench-inputs: $(VENV)/.develop  ## Measure CPU time and memory at ten times the usual size of each input
	@PYTHONPATH=$(BUILD) $(RUN) tests.bench.inputs

FUZZ_SECONDS ?= 10
FUZZ_TARGETS ?=
FUZZ := $(BUILD)/fuzz

$(FUZZ)/.ready: $(REQUIREMENTS)/fuzz.txt | $(COLLECTION)
	@python="$$($(PYTHON) $(TOOLS)/pythons.py best)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

.PHONY: fuzz
fuzz: $(FUZZ)/.ready  ## Fuzz each parser, or those in FUZZ_TARGETS, for FUZZ_SECONDS (10) with atheris
	@PYTHONPATH=$(BUILD) $(FUZZ)/bin/python -m tests.fuzz.run $(FUZZ_SECONDS) $(FUZZ_TARGETS)

# --- release artifacts ----------------------------------------------------------------------------------------------

.PHONY: build
build: $(VENV)/.develop  ## Build and check the Galaxy tarball and the bcd program in .build/dist
	@$(RUN) tests.tools.check_build

IMPORTER := $(CURDIR)/$(BUILD)/importer

$(IMPORTER)/.ready: $(REQUIREMENTS)/importer.txt
	@python="$$($(PYTHON) $(TOOLS)/pythons.py best)"; $(PYTHON) $(TOOLS)/make_venv.py $(@D) "$$python" $<
	@touch $@

# The importer exits with 0 after a warning, and Galaxy shows warnings to users. `make lint` runs its ansible-lint profile.
.PHONY: galaxy-import
galaxy-import: build $(IMPORTER)/.ready  ## Part of test-slow: run Galaxy's importer on the tarball
	@cd $(IMPORTER); env -u ANSIBLE_COLLECTIONS_PATH HOME=$(IMPORTER) PATH="$(IMPORTER)/bin:$$PATH" \
	  GALAXY_IMPORTER_RUN_ANSIBLE_LINT=false python -m galaxy_importer.main ../dist/*.tar.gz \
	  > import.log 2>&1 < /dev/null || { cat import.log; exit 1; }
	@! grep -E '^(WARNING|ERROR)' $(IMPORTER)/import.log

.PHONY: execution-environment
execution-environment: build  ## Write the podman build context of the AWX image to .build/execution-environment
	@$(RUN) tests.tools.execution_environment

.PHONY: docs
docs: $(VENV)/.develop  ## Build the documentation pages in .build/docs
	@$(RUN) tests.tools.build_docs

.PHONY: clean
clean:  ## Remove .venv and .build
	@rm -rf $(VENV) $(BUILD)
