# Every target sets up what it needs. It creates a virtual environment in .venv from the locked versions. Targets that
# use a lab of network namespaces also install missing distribution packages, if the user is root.

PYTHON3 ?= $(shell sh tests/machines/python.sh)
BIN := .venv/bin
PYTHON := $(BIN)/python
ENGINE ?= heartbeat
CHANGED = $(wildcard $(shell git ls-files --modified --others --exclude-standard))
RUN := $(PYTHON) -m tests.runs

# A line that begins with ## describes the target below it, for `make help-all`. Only the targets in .venv are files.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9 -]*\):.*/\1/p' Makefile)
.DEFAULT_GOAL := help

## the most common targets
help:
	@echo "make setup        install what quorate and its test clusters need"
	@echo "make demo         kill the active node of a three-node cluster, and watch the failover (KEEP=1, CONSOLE=1); needs root"
	@echo "make test         test every part, a live failover included; the cluster tests need root (ONLY=unit: the quick tests)"
	@echo "make test-of      run the quick tests of FILE=src/..., or of the files that you changed"
	@echo "make test-all     also run the long tests"
	@echo "make lint         check style, formatting, types and imports"
	@echo "make format       format the code"
	@echo "make generate     write all generated files again"
	@echo "make manual       build the manual as a web site, in build/manual"
	@echo "make simulate     run SEEDS=2000 simulated clusters with random faults (ONLY=crossed: another campaign)"
	@echo "make grid         play a table of cases under quorate and under Pacemaker, such as ONLY=fence; needs root"
	@echo "make soak         repeat the live tests many times (ONLY=nemesis: another long test); needs root"
	@echo "make bench        compare failover times and resource use with Corosync and Pacemaker (ONLY=scale: another benchmark)"
	@echo "make deb, rpm     build the packages, in dist/"
	@echo "make repository   sign them with your KEY=..., as repositories for apt and dnf"
	@echo "make help-all     list all targets, and all runs that ONLY= can choose (see docs/dev/testing.md)"

## this list
help-all: .venv/.ready
	@awk -F'[: ]' '/^## / { text = substr($$0, 4); next } text { printf "make %-14s %s\n", $$1, text; text = "" }' Makefile | LC_ALL=C sort
	@$(RUN)

# ONLY= chooses runs from the target's table in tests/runs, and PART= chooses parts of one run.
bench demo generate grid simulate soak test: .venv/.ready
	@$(RUN) $@

## make test ONLY=all
test-all: .venv/.ready
	@ONLY=all $(RUN) test

## make soak ONLY=tutorial
tutorial: .venv/.ready
	@ONLY=tutorial $(RUN) soak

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

## install only what the demonstration and quorate lab need (ENGINE=corosync)
setup: .venv/.ready
	@sh tests/machines/packages.sh $(ENGINE)
	@echo "quorate is in $(BIN). To use it in this shell, type: export PATH=\$$PWD/$(BIN):\$$PATH"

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

## build the manual as a web site, in build/manual
manual: .venv/.ready
	@$(BIN)/mkdocs build --strict
	@echo "The manual is in build/manual/index.html"
