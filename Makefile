# Every target sets up what it needs. It creates a virtual environment in .venv from the locked versions. Targets that
# use a lab of network namespaces also install missing distribution packages, if the user is root.

PYTHON3 ?= $(shell sh tests/machines/python.sh)
BIN := .venv/bin
PYTHON := $(BIN)/python
# One worker per CPU runs the CPU-bound tests. The others run live clusters, which mostly wait (tests/sharing.py).
PARALLEL ?= $(shell expr $$(nproc) \* 3)
ENGINE ?= heartbeat
LOWEST = tests/contract/test_lock_interfaces.py tests/unit/host/agents/test_systemd.py $(patsubst %,tests/unit/%,model/cib console arbiter_servers model/settings tools/shell)
# These slow files test quorate's own texts and costs, and no other package.
LOWEST_LEFT_OUT = console/test_in_chinese console/test_sentences console/test_proving model/cib/test_cib_growth model/cib/test_derived_values tools/shell/test_growth
CHANGED = $(wildcard $(shell git ls-files --modified --others --exclude-standard))
RUNS := $(shell sed -n 's/^\[\([a-z0-9-]*\)\]$$/\1/p' tests/machines/long_runs/runs.toml)

# A line that begins with ## describes the target below it, for `make help-all`. Only the targets in .venv are files.
.PHONY: $(RUNS) $(shell sed -n 's/^\([a-z][a-z0-9 -]*\):.*/\1/p' Makefile)
.DEFAULT_GOAL := help

## the most common targets
help:
	@echo "make setup        install what quorate and its test clusters need"
	@echo "make demo         kill the active node of a three-node cluster, and watch the failover (KEEP=1, CONSOLE=1); needs root"
	@echo "make test         test every part, a live failover included; the cluster tests need root"
	@echo "make test-of      run the quick tests of FILE=src/..., or of the files that you changed"
	@echo "make test-all     also run the long tests"
	@echo "make lint         check style, formatting, types and imports"
	@echo "make format       format the code"
	@echo "make generate     write all generated files again"
	@echo "make manual       build the manual as a web site, in build/manual"
	@echo "make simulate     run SEEDS=2000 simulated clusters with random faults (ONLY=crossed: another campaign)"
	@echo "make soak         repeat the live tests many times (ONLY=nemesis: another long test); needs root"
	@echo "make bench        compare failover times and resource use with Corosync and Pacemaker (ONLY=scale: another benchmark)"
	@echo "make deb, rpm     build the packages, in dist/"
	@echo "make repository   sign them with your KEY=..., as repositories for apt and dnf"
	@echo "make help-all     list all targets: more demonstrations, soak tests, simulations and benchmarks (see docs/dev/testing.md)"

## this list
help-all: .venv/.ready
	@awk -F'[: ]' '/^## / { text = substr($$0, 4); next } text { printf "make %-23s %s\n", $$1, text; text = "" }' Makefile | LC_ALL=C sort
	@$(PYTHON) -m tests.machines.long_runs

# These are soak, simulate, bench and all other long runs.
$(RUNS): .venv/.ready
	@$(PYTHON) -m tests.machines.long_runs $@

.venv/.ready: pyproject.toml requirements-dev.lock $(filter-out %/__pycache__ %.pyc,$(wildcard scripts scripts/* agents/*/* agents/*/*/*))
	@test -n "$(PYTHON3)" || { echo "quorate needs Python 3.11 or later: install it (Debian, Ubuntu: apt-get install python3 python3-venv) or name it with PYTHON3=..." >&2; exit 1; }
	@test -x $(PYTHON) && $(PYTHON) -Pm pip --version >/dev/null 2>&1 || sh tests/machines/environment.sh $(PYTHON3) .venv
	@echo "Installing Python packages into .venv, which takes a minute or two"
	@sh tests/machines/install.sh $(PYTHON)
	@$(PYTHON) -Pm compileall -q src/quorate tests/campaigns tests/machines bench  # precompiled modules halve the start-up time
	@touch $@

# Compile the test modules once, in two processes, so that the workers of the first run do not each compile them.
# Later runs have little to recompile.
.venv/.compiled: .venv/.ready
	@env -u PYTHONDONTWRITEBYTECODE sh -c '$(BIN)/pytest --collect-only -qq tests/unit & $(BIN)/pytest --collect-only -qq tests/[!u]*; wait' >/dev/null 2>&1 || true
	@touch $@

## install the distribution's packages that the lab needs (ENGINE=corosync)
packages:
	@sh tests/machines/packages.sh $(ENGINE)

## install only what the demonstration and quorate lab need
setup: .venv/.ready packages
	@echo "quorate is in $(BIN). To use it in this shell, type: export PATH=\$$PWD/$(BIN):\$$PATH"

## three nodes in namespaces, a web server, the active node is killed (KEEP=1 leaves it up, CONSOLE=1 with a link to its console)
demo: .venv/.ready packages
	@$(BIN)/quorate demo --engine $(ENGINE) $(if $(KEEP),--keep) $(if $(CONSOLE),--console)

# Unit tests are CPU-bound, so more workers than CPUs would only add import time.
## the quick tests: tests/unit, without root
unit: .venv/.ready
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(shell nproc) --dist loadfile --no-loadscope-reorder tests/unit

## the quick tests of a file or directory, FILE=src/...; without FILE: of the files that you changed
test-of: .venv/.ready
	@tests=$$($(PYTHON) -m tests.find $(or $(FILE),$(CHANGED))) && env -u PYTHONDONTWRITEBYTECODE \
		$(BIN)/pytest -n $(shell nproc) --dist loadfile $(WITH) $$tests

## the Debian packages, in dist/: one for Debian 12 and 13 and Ubuntu 24.04
deb: .venv/.ready
	@$(PYTHON) -m packages.debian.build

## the packages for RHEL and its clones, Fedora and SUSE
rpm: .venv/.ready
	@sh tests/machines/packages.sh rpm
	@$(PYTHON) -m packages.rpm.build

## signed apt and dnf repositories of the packages in dist/, in dist/repository (KEY=your OpenPGP key, FROM=another directory)
repository: .venv/.ready
	@$(PYTHON) -m packages.repository --key="$$KEY" --from="$${FROM:-dist}"

## deb and rpm that use the distribution's Python libraries, in dist/system (FORMATS=deb)
system-packages:
	@sh packages/system.sh build $(FORMATS)

## check the system packages with lintian and rpmlint (docs/dev/packaging.md)
lint-packages:
	@sh packages/system.sh lint

## tests of every part; the cluster tests need root (docs/dev/testing.md: which directory tests what)
test: CHOSEN := -m "not soak and not long"
test: PARALLEL = $(shell expr $$(nproc) + 2)  # few live clusters run, and each worker must import the tests
## the long tests, which make test leaves out
test-long: CHOSEN := -m "long and not extended and not soak"
## further cases of the long tests, which CI leaves out
test-extended: CHOSEN := -m "long and extended and not soak"
## test, test-long and test-extended in one run
test-all test test-long test-extended: .venv/.ready .venv/.compiled
	@sh tests/machines/packages.sh --optional $(if $(filter test-extended test-all,$@),booth)
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(PARALLEL) --dist loadfile $(CHOSEN) $(WITH) tests

# The processes that a test starts are not measured.
## the branch coverage of make test, in build/coverage (ONLY=tests/unit/core)
coverage: .venv/.ready
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(shell nproc) --dist loadfile -m "not soak and not long" \
		--cov --cov-report=term:skip-covered --cov-report=html $(WITH) $(or $(ONLY),tests)

# Rerun the failed tests alone. One that fails only in a parallel run hits a race or a limit, in itself or in quorate.
## repeat the failed tests, one at a time
test-again: .venv/.ready
	@$(BIN)/pytest -p tests.again $(WITH) tests

# Test with the lowest allowed dependency versions, in a separate environment. The tests outside LOWEST would add
# nothing, because they use the dependencies only through the same modules. The stored API description is not checked:
# it was generated with the locked msgspec, and other versions order it differently.
## test the code that uses dependencies, with the lowest versions that pyproject.toml allows
lowest: .venv/.ready
	@sh tests/machines/lowest.sh $(PYTHON) .venv-lowest
	@env -u PYTHONDONTWRITEBYTECODE .venv-lowest/bin/python -Pm pytest -p no:cacheprovider -n $(shell nproc) --dist loadfile $(WITH) $(LOWEST) \
		$(patsubst %,--ignore tests/unit/%.py,$(LOWEST_LEFT_OUT)) \
		--deselect tests/unit/console/test_description.py::test_the_stored_description_is_current

## check style, formatting, types and imports
lint: .venv/.ready
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check --quiet .
	@$(BIN)/mypy
	@$(BIN)/lint-imports --no-logo

## format the code
format: .venv/.ready
	@$(BIN)/ruff check --quiet --select I --fix .
	@$(BIN)/ruff format --quiet .

## lint, types, imports, and all tests whose programs are installed; .ci/run installs them all
check: lint test-all

## every long campaign at a short length, with one table; it resumes (ONLY=seeds,nemesis JOBS=4 SEED=1 OLDER=keep TABLE=1)
release-check: .venv/.ready
	@$(PYTHON) -m tests.machines.release $(if $(ONLY),--only "$(ONLY)") $(if $(JOBS),--jobs $(JOBS)) $(if $(SEED),--seed $(SEED)) \
		$(if $(OLDER),--older $(OLDER)) $(if $(TABLE),--table)

# Run in one process, so that the figures are printed. Tests whose data is missing are skipped and listed at the end.
## compares with recorded answers of Pacemaker and crmsh, which are not published: needs ../shared or SHARED=DIR
conformance: .venv/.ready
	@$(if $(SHARED),QUORATE_SHARED=$(abspath $(SHARED))) $(BIN)/pytest -rs tests/conformance

## prints what each status view says first in many cluster states, for review
matrix: .venv/.ready
	@$(PYTHON) -m tests.matrix

## build the manual as a web site, in build/manual
manual: .venv/.ready
	@$(BIN)/mkdocs build --strict
	@echo "The manual is in build/manual/index.html"

## the reference pages, man pages and completions that are generated from the tables
docs: .venv/.ready
	@$(PYTHON) -m generators
	@$(PYTHON) -m tests.surface

## write all generated files again: those of make docs, the golden results, and costs that are out of bounds; read the diff
generate: docs
	@QUORATE_GOLDEN=write $(BIN)/pytest tests/golden
	@$(PYTHON) -m tests.costs >/dev/null || $(PYTHON) -m tests.costs --store

## the manual's pictures of the console, taken with Chromium
pictures: .venv/.ready
	@$(PYTHON) -m tests.console.pictures docs/pictures

# Install the newest versions that pyproject.toml allows into a fresh environment, and freeze them in the lock file.
## lock the newest versions of the dependencies
lock:
	@sh tests/machines/lock.sh $$(sh tests/machines/python.sh --oldest)

## remove the virtual environments and the caches
clean:
	rm -rf .venv .venv-lowest .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis
