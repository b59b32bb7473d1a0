# Every target sets up what it needs. It creates a virtual environment in .venv from the locked versions. Targets that
# use a lab of network namespaces also install missing distribution packages, if the user is root.

PYTHON3 ?= $(shell sh tests/machines/python.sh)
BIN := .venv/bin
PYTHON := $(BIN)/python
# One worker per CPU runs the CPU-bound tests. The others run live clusters, which mostly wait (tests/sharing.py).
PARALLEL ?= $(shell expr $$(nproc) \* 3)
SEEDS ?= 2000
ENGINE ?= heartbeat
LOWEST = tests/contract/test_lock_interfaces.py tests/unit/host/agents/test_systemd.py $(patsubst %,tests/unit/%,model/cib console arbiter_servers model/settings tools/shell)
# These slow files test quorate's own texts and costs, and no other package.
LOWEST_LEFT_OUT = console/test_in_chinese console/test_sentences console/test_proving model/cib/test_cib_growth model/cib/test_derived_values tools/shell/test_growth
CHANGED = $(wildcard $(shell git ls-files --modified --others --exclude-standard))

# A line that begins with ## describes the target below it, for `make help-all`. Only the targets in .venv are files.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9 -]*\):.*/\1/p' Makefile)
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
	@echo "make docs         generate the reference pages, man pages and completions"
	@echo "make manual       build the manual as a web site, in build/manual"
	@echo "make simulate     run SEEDS=2000 simulated clusters with random faults"
	@echo "make bench        compare failover times and resource use with Corosync and Pacemaker"
	@echo "make deb, rpm     build the packages, in dist/"
	@echo "make help-all     list all targets: more demonstrations, soak tests, simulations and benchmarks (see docs/dev/testing.md)"

## this list
help-all:
	@awk -F'[: ]' '/^## / { text = substr($$0, 4); next } text { printf "make %-23s %s\n", $$1, text; text = "" }' Makefile | LC_ALL=C sort

.venv/.ready: pyproject.toml requirements-dev.lock $(filter-out %/__pycache__ %.pyc,$(wildcard scripts scripts/* agents/*/* agents/*/*/*))
	@test -n "$(PYTHON3)" || { echo "quorate needs Python 3.11 or later: install it (Debian, Ubuntu: apt-get install python3 python3-venv) or name it with PYTHON3=..." >&2; exit 1; }
	@test -x $(PYTHON) && $(PYTHON) -Pm pip --version >/dev/null 2>&1 || sh tests/machines/environment.sh $(PYTHON3) .venv
	@echo "Installing Python packages into .venv, which takes a minute or two"
	@sh tests/machines/install.sh $(PYTHON)
	@$(PYTHON) -Pm compileall -q src/quorate tests/machines bench  # precompiled modules halve the start-up time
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

# These use the virtual machines of tests/machines/vms. KEEP=1 leaves them running.
demo-storage soak-storage soak-watchdog: export KEEP := $(KEEP)
demo-storage soak-storage: export RATE := $(RATE)
## two machines with systemd are set up by docs/start/tutorial.md; then what a client notices when they are upgraded, rebooted or lost
demo-machines: deb
	@$(PYTHON) -m tests.machines.installation

## runs every command of docs/start/tutorial.md and docs/recipes/systemd-service.md on two machines with systemd, and compares the output
tutorial: deb
	@$(PYTHON) -m tests.machines.installation.tutorial

## three machines with systemd go from Debian's Pacemaker with diskless SBD to quorate, and back; needs root
demo-migration: deb
	@$(PYTHON) -m tests.machines.installation.migration

## a libvirt guest on two machines with systemd: live migration, fencing and a power cut; needs root
demo-libvirt: deb
	@$(PYTHON) -m tests.machines.libvirt

## an Ansible play takes three empty nodes to a served address; needs root (ALL=1: also bad input, a new node and lost ones; ANSIBLE=newest)
demo-ansible: .venv/.ready packages
	@$(PYTHON) -m tests.machines.plays --ansible $(or $(ANSIBLE),debian) $(if $(ALL),--all)

## clusters of f90bde2e and cea87e147 are upgraded from their Debian packages under a client (ONLY=f90bde2e)
soak-upgrade: deb
	@$(PYTHON) -m tests.machines.installation.upgrade $(ONLY)

## quorate update on three machines with systemd: a reboot, a broken package, power cuts in each step (ONLY="reboot broken")
soak-update: deb
	@$(PYTHON) -m tests.machines.installation.update $(ONLY)

## two machines with systemd go from keepalived to quorate and back; then a new pair is set up in three commands
demo-pair: export KEEP := $(KEEP)
demo-pair: deb
	@$(PYTHON) -m tests.machines.pair

## virtual IPs on a bond and a VLAN and an IPVS director fail over, and nginx fails, on virtual machines (ONLY="bond vlan director nginx")
pair-vms: export KEEP := $(KEEP)
pair-vms: deb
	@$(PYTHON) -m tests.machines.pair_faults $(ONLY)

## a DRBD pair as virtual machines: a cut replication link, a split brain and two power cuts
demo-drbd: export KEEP := $(KEEP)
demo-drbd: deb
	@$(PYTHON) -m tests.machines.drbd

fencing-iscsi recipes-vms soak-drbd soak-gfs2 soak-migration: export KEEP := $(KEEP)
## FAULTS=50 random faults on a DRBD pair under quorate, and the same under Pacemaker (SEED=1 ONLY=quorate)
soak-drbd: deb
	@$(PYTHON) -m tests.machines.drbd.campaign --faults $(or $(FAULTS),50) --seed $(or $(SEED),1) $(if $(ONLY),--only $(ONLY))

## run the commands of the recipes from their pages, on virtual machines (ONLY="drbd nfs gfs2 storage")
recipes-vms: deb
	@$(PYTHON) -m tests.machines.disk_recipes $(ONLY)

## fence_scsi and fence_mpath on an iSCSI target in virtual machines, beside Pacemaker (ONLY="quorate mpath split" JOBS=2)
fencing-iscsi: deb
	@$(PYTHON) -m tests.machines.iscsi $(ONLY) $(if $(JOBS),--jobs $(JOBS))

## FAULTS=20 random faults on GFS2 with two writers (SEED=1)
soak-gfs2: deb
	@$(PYTHON) -m tests.machines.gfs2 --faults $(or $(FAULTS),20) --seed $(or $(SEED),1)

## virtual machines go from Pacemaker to quorate and back (ONLY="postgres nfs diskless disk three-disks")
soak-migration: deb
	@$(PYTHON) -m tests.machines.replacement $(ONLY)

## two storage controllers and a client as virtual machines: a port fails, then the power
demo-storage: .venv/.ready
	@$(PYTHON) -m tests.machines.storage demo

## the takeovers of demo-storage ROUNDS=20 times, also with NFS and lost disks, and an hour of changes among faults (CASES=aged: one case)
soak-storage: .venv/.ready
	@$(PYTHON) -m tests.machines.storage soak $(or $(ROUNDS),20) $(CASES)

## run that recipe and its two variants from the manual, in namespaces
recipe-no-fence-device: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_protection_documented.py

## no fence device, virtual machines with softdog: ROUNDS=20 power cuts and cable cuts, then MINUTES=60 of load (ONLY="three lock disk")
soak-watchdog: .venv/.ready
	@$(PYTHON) -m tests.machines.watchdog --rounds $(or $(ROUNDS),20) --busy-minutes $(or $(MINUTES),60) $(ONLY)

ARM64 = tests/contract/stored_formats tests/property/test_disk_format.py tests/property/test_network_packets.py $(patsubst %,tests/unit/%.py, \
	base/test_frames base/test_handshake model/encoding/test_blake2 model/encoding/test_decoding model/files/test_authkey store/test_files store/test_disk_contents \
	host/linux/test_ioctl host/test_old_files host/shared_memory/test_shared_record host/engine/test_cobs host/engine/test_seal core/messaging/test_wire \
	host/manager/test_storage host/manager/test_history host/manager/test_old_state core/recording/test_reading core/recording/test_old_recordings)
## test codecs and stored formats on arm64, under qemu-user (ONLY=FILE)
arm64: .venv/.ready
	@sh tests/machines/arm64.sh $(PYTHON) $(or $(ONLY),$(ARM64)) $(WITH)

## every earlier release reads the lock store, quorum disk and restart facts of the working tree
soak-formats: .venv/.ready packages
	@$(BIN)/pytest -m "soak or not soak" tests/contract/stored_formats

## a pair with watchdogs and a lock service is upgraded under a client, and goes back
soak-watchdog-upgrade: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_promises.py tests/cluster/test_inherited_token.py

## CUTS=5 cuts of a QEMU machine with each emulated watchdog: its reset must come first (ONLY="i6300esb tco ipmi" JOBS=3)
watchdog-drivers: .venv/.ready packages
	@sh tests/machines/packages.sh qemu
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m tests.machines.watchdog_drivers $(if $(ONLY),--only $(ONLY)) $(if $(CUTS),--cuts $(CUTS)) $(if $(JOBS),--jobs $(JOBS))

## test services inside bundles with real podman, in a locally built image
bundles-podman: deb packages
	@mkdir -p build && sh tests/machines/bundle_image.sh "$$(ls -t dist/quorate_*.deb | head -1)" build/bundle-image.tar
	@QUORATE_BUNDLE_IMAGE=$(CURDIR)/build/bundle-image.tar $(BIN)/pytest tests/cluster/test_bundles.py

## booth between two clusters: a site is lost and comes back, with both loss policies
booth: .venv/.ready
	@sh tests/machines/packages.sh booth
	@$(BIN)/pytest -s tests/cluster/test_booth.py

## PostgreSQL with Patroni on two nodes: ROUNDS=5 power cuts and as many cable cuts, with the store and with etcd (WITH="--modes sync")
soak-store: .venv/.ready packages
	@$(PYTHON) -m tests.machines.patroni --rounds $(or $(ROUNDS),5) $(WITH)

## the store on live nodes: 10,000 claims at once, long histories under faults, each refusal, an upgrade and the way back
soak-claims: .venv/.ready packages
	@$(BIN)/pytest -s -m "soak or not soak" tests/contract/test_store_history.py $(wildcard tests/cluster/test_store*.py)

# Unit tests are CPU-bound, so more workers than CPUs would only add import time.
## the quick tests: tests/unit, without root
unit: .venv/.ready
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(shell nproc) --dist loadfile --no-loadscope-reorder tests/unit

## the quick tests of a file or directory, FILE=src/...; without FILE: of the files that you changed
test-of: .venv/.ready
	@tests=$$($(PYTHON) -m tests.find $(or $(FILE),$(CHANGED))) && env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest $$tests

## the Debian packages, in dist/: one for Debian 12 and 13 and Ubuntu 24.04
deb: .venv/.ready
	@$(PYTHON) -m packages.debian.build

## the packages for RHEL and its clones, Fedora and SUSE
rpm: .venv/.ready
	@sh tests/machines/packages.sh rpm
	@$(PYTHON) -m packages.rpm.build

## deb and rpm that use the distribution's Python libraries, in dist/system (FORMATS=deb)
system-packages:
	@sh packages/system.sh build $(FORMATS)

## check the system packages with lintian and rpmlint (docs/dev/packaging.md)
lint-packages:
	@sh packages/system.sh lint

## installs the rpm packages into a directory with rpm, and runs the demonstration from there; needs root
demo-rpm: packages rpm
	@sh packages/rpm/try.sh

## the Debian packages in two virtual machines that enforce SELinux and AppArmor; needs root
demo-confinement: deb
	@sh tests/machines/packages.sh machines
	@$(PYTHON) -m tests.machines.confinement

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

# Rerun the failed tests alone. One that fails only in a parallel run hits a race or a limit, in itself or in quorate.
## repeat the failed tests, one at a time
test-again: .venv/.ready
	@$(BIN)/pytest -p tests.again tests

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

## SEEDS=2000 drawn scheduler inputs must pass the plan checker, and differ from Pacemaker 3 only as listed (SEED=1 JOBS=2 REPLAY=FILE)
plans: .venv/.ready
	@sh tests/machines/pacemaker3.sh
	@$(PYTHON) -m tests.property.drawn.campaign --seeds $(SEEDS) --first $(or $(SEED),1) $(if $(JOBS),--jobs $(JOBS)) $(REPLAY)

# CI leaves this out, because its result changes whenever Debian gets a new release of a peer.
## fails if Debian unstable has a newer Pacemaker, Corosync, crmsh or pcs than was tried
newest-peers: .venv/.ready
	@$(BIN)/pytest -rs -m "soak or not soak" tests/conformance/test_newest_peers.py

# Both benchmarks compile the modules first, as an installation does. Otherwise each start of Python may compile some.
## quorate beside Corosync and Pacemaker, in turns; fails if a target is missed (REPEAT=7 ONLY=killed,cib)
bench: .venv/.ready packages
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m bench both $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY)) $(if $(OUTPUT),--output $(OUTPUT))

## 2 to 16 complete nodes on both engines and beside Pacemaker (SIZES=2,32); with OTHER=DIR also 1,000 resources
bench-scale: .venv/.ready packages
	@$(PYTHON) -Pm compileall -q src/quorate $(if $(OTHER),$(wildcard $(OTHER)/src/quorate))
	@$(PYTHON) -m bench.scale $(if $(SIZES),--sizes $(SIZES)) $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY)) \
		$(if $(OTHER),--other $(OTHER)) $(if $(PRIMITIVES),--primitives $(PRIMITIVES)) $(if $(RECOVERIES),--recoveries $(RECOVERIES)) \
		$(if $(OUTPUT),--output $(OUTPUT))

## more measurements of quorate alone, with both engines
bench-alone: .venv/.ready packages
	@$(PYTHON) -m bench quorate $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY))

## bench-alone on Corosync and Pacemaker with equal timers, where they are installed
bench-peer: .venv/.ready packages
	@$(PYTHON) -m bench peer $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY))

## time each command with 100 resources, beside Pacemaker's if installed
bench-commands: .venv/.ready packages
	@$(PYTHON) -m bench.commands $(if $(REPEAT),--repeat $(REPEAT))

## time the scheduler by cluster size, beside Pacemaker's if installed
bench-scheduler: .venv/.ready
	@$(PYTHON) -m bench.scheduler $(if $(REPEAT),--repeat $(REPEAT)) $(if $(SIZES),--sizes $(SIZES)) $(if $(LIMIT),--limit $(LIMIT))

## how many renewals a second the lock service makes durable
bench-locks: .venv/.ready
	@$(PYTHON) -m bench.locks

## 300 primitives with a CIB of 5 MB on three simulated nodes: listing, start, loss of a node
bench-size: .venv/.ready
	@$(PYTHON) -m bench.size $(if $(REPEAT),--repeat $(REPEAT)) $(if $(PRIMITIVES),--primitives $(PRIMITIVES))

## bench-size on three live nodes, with their memory; needs root (PRIMITIVES=1000)
bench-size-live: .venv/.ready packages
	@$(PYTHON) -m bench.size_live $(if $(PRIMITIVES),--primitives $(PRIMITIVES))

## the memory of two live managers during COMMANDS=50000 mixed commands (root)
bench-uptime: .venv/.ready
	@$(PYTHON) -m bench.uptime $(if $(COMMANDS),--commands $(COMMANDS))

## large changes and long scripts, each at two sizes
bench-growth: .venv/.ready
	@$(PYTHON) -m bench.growth $(if $(REPEAT),--repeat $(REPEAT))

## killed services of eight stock agents and a systemd unit, beside Pacemaker (WITH="--only nginx --alone")
bench-services: .venv/.ready
	@sh tests/machines/packages.sh services
	@$(PYTHON) -m bench.services $(if $(REPEAT),--repeat $(REPEAT)) $(WITH)

## real databases and servers under a writing client, beside Pacemaker (ONLY=redis,quorate JOBS=2 REPEAT=3)
bench-workloads: .venv/.ready $(if $(strip $(foreach name,drbd nfs lvm all,$(findstring $(name),$(ONLY)))),deb)
	@sh tests/machines/packages.sh workloads
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m bench.workloads $(if $(ONLY),--only "$(ONLY)") $(if $(JOBS),--jobs $(JOBS)) $(if $(REPEAT),--repeat $(REPEAT)) $(WITH)

## the outages of a pair without a fence device, beside keepalived's (REPEAT=5 ONLY=power,link)
bench-keepalived: .venv/.ready
	@sh tests/machines/packages.sh keepalived
	@$(PYTHON) -m bench.keepalived $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only "$(ONLY)")

## a pair without a fence device: all live tests of its virtual IP, also on misleading networks
soak-address: .venv/.ready packages
	@$(BIN)/pytest -m "soak or not soak" tests/cluster/test_pair.py
	@$(BIN)/pytest -m soak tests/simulation/test_healing.py

## keepalived and an imported pair must call the same notify scripts through the same faults
soak-notify: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_notify_calls.py tests/cluster/test_keepalived_three_nodes.py

## restarts, crashes and full disks must end no worse with events than with polling (ONLY=nginx,package THRESHOLD=1)
differential: .venv/.ready
	@sh tests/machines/packages.sh services
	@$(PYTHON) -m bench.differential $(if $(ONLY),--only $(ONLY)) $(if $(THRESHOLD),--threshold $(THRESHOLD)) $(WITH)
	$(if $(ONLY),,@$(BIN)/pytest -m soak tests/cluster/test_intended_gaps.py tests/cluster/test_surviving_processes.py)

## CPU time of idle nodes, beside those of another checkout (OTHER=DIR)
bench-idle: .venv/.ready packages
	@$(PYTHON) -m bench.idle $(OTHER)

## ROUNDS=20 drills, planned and hard, with prediction and measurement; then drills that are stopped in each step
drills: .venv/.ready packages
	@$(PYTHON) -m bench.drills $(if $(ROUNDS),--count $(ROUNDS))
	@$(PYTHON) -m bench.drills --stopped

## put 31 defects on a standby node: quorate drill --check must name each
defects: .venv/.ready packages
	@sh tests/machines/packages.sh modules
	@$(PYTHON) -m bench.defects

## the cluster tests ROUNDS=20 times, the heartbeats of S2, S5 and S7 cut CUTS=100 times
soak: .venv/.ready packages
	@QUORATE_SOAK_ROUNDS=$(or $(ROUNDS),20) QUORATE_CUTS=$(or $(CUTS),100) $(BIN)/pytest -m "soak or namespaces" tests/cluster tests/contract

## the soak tests that have no target of their own
soak-rest: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/simulation/test_bound_nodes.py \
		$(patsubst %,tests/contract/test_%.py,claim_jobs keepalived_routes lock_service) \
		$(patsubst %,tests/cluster/test_%.py,console_forms incident_causes keepalived_router lock_service optional_parts parity \
			quorum_disk rolling_reload shell_live)

## no live node may be lost while all cores are busy for MINUTES=10
soak-busy: .venv/.ready packages
	@QUORATE_SOAK_MINUTES=$(or $(MINUTES),10) $(BIN)/pytest -m soak tests/cluster/test_steadiness.py tests/contract/test_corosync_links.py

## the incident record against the truth, and under random faults
simulate-incidents: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_incident_record.py

## live nodes that stay away: a forced removal, and the reboot of a last survivor
soak-gone: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_gone_nodes.py $(patsubst %,tests/simulation/test_%.py,forced_removal last_survivor overlap_changes provisional_changes)

## a pair with quorum disks: pulled cables, and one of three disks lost together with a node
soak-disks: .venv/.ready packages
	@$(BIN)/pytest -s -m soak tests/cluster/test_disk_faults.py

## a live pair without free file descriptors, with a bad disk, and with a killed supervisor
soak-trouble: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_machine_trouble.py tests/cluster/test_login_sessions.py tests/cluster/test_frozen_counter.py
	@$(BIN)/pytest -m soak tests/unit/peer_requests/test_could_start.py

## live nodes behind a small MTU, and nodes whose addresses are configured late
soak-links: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_links.py

## two nodes with fencing: all links are cut CUTS=100 times, and exactly one node must survive
soak-pair: .venv/.ready packages
	@QUORATE_CUTS=$(or $(CUTS),100) $(BIN)/pytest tests/cluster/test_two_nodes.py

## FAULTS=1000 random faults on live clusters of each recipe, judged from outside (RECIPES=lock-lapse,fencing SEED=1 JOBS=9 MUTANT=name)
nemesis: .venv/.ready packages
	@$(PYTHON) -m tests.machines.nemesis $(if $(RECIPES),--recipes "$(RECIPES)") $(if $(SCENARIOS),--scenarios "$(SCENARIOS)") \
		$(if $(FAULTS),--faults $(FAULTS)) $(if $(SEED),--seed $(SEED)) $(if $(EPISODE),--episode $(EPISODE)) \
		$(if $(JOBS),--jobs $(JOBS)) $(if $(MUTANT),--mutant $(MUTANT)) $(WITH)

## the calls that each installed fence agent gets from quorate and from Pacemaker (ONLY=fence_scsi)
fence-agents: .venv/.ready
	@sh tests/machines/packages.sh parity
	@$(PYTHON) -m tests.fence_agents $(if $(ONLY),--only $(ONLY)) $(WITH)

## what an operator sees after 20 faults of real services, on quorate and on Pacemaker (ONLY=full-disk JOBS=4)
blind-test: .venv/.ready
	@sh tests/machines/packages.sh all
	@$(PYTHON) -m tests.machines.blind $(if $(ONLY),--only $(ONLY)) $(if $(JOBS),--jobs $(JOBS)) $(WITH)

## keepalived files under keepalived and after the import; fails on a difference that was not listed (CASES=DIR)
imports: .venv/.ready
	@sh tests/machines/packages.sh keepalived
	@$(PYTHON) -m tests.machines.imports $(if $(CASES),--cases "$(CASES)") $(if $(ONLY),--only "$(ONLY)") $(if $(JOBS),--jobs $(JOBS)) $(WITH)

## the same scenarios on quorate and on Pacemaker or keepalived; fails where quorate is worse (ONLY=plain DRAW=40 DEBIAN=trixie)
parity: .venv/.ready
ifdef DEBIAN
	@sh tests/machines/parity/debian.sh $(DEBIAN) $(MAKE) parity DEBIAN=
else
	@sh tests/machines/packages.sh parity
	@$(PYTHON) -m tests.machines.parity $(if $(ONLY),--only "$(ONLY)") $(if $(FILE),--file "$(FILE)") $(if $(DRAW),--draw $(DRAW)) \
		$(if $(SEED),--seed $(SEED)) $(if $(RELEASE),--release $(RELEASE)) $(if $(JOBS),--jobs $(JOBS)) $(WITH)
endif

## checks the predictions of quorate prove for five clusters on live nodes (CLUSTER=web, lock, disk, database or unstoppable: one)
truth: .venv/.ready packages
	@QUORATE_TRUTH=$(or $(CLUSTER),all) $(BIN)/pytest -s -m "soak or not soak" tests/cluster/test_proof_is_true.py

## every predicting command and all advice, on five live clusters with a past (CLUSTER=patroni ONLY="stop drill" JOBS=2)
predictions: .venv/.ready .venv/.compiled packages
	@$(PYTHON) -m tests.machines.predictions $(if $(CLUSTER),--clusters $(CLUSTER)) $(if $(ONLY),--only $(ONLY)) $(if $(JOBS),--jobs $(JOBS))

## the processes of a node are replaced RELOADS=100 times under a client's requests (ENGINE=corosync)
soak-reload: .venv/.ready packages
	@QUORATE_RELOADS=$(or $(RELOADS),100) $(BIN)/pytest -s tests/cluster/test_reload.py -k "$(ENGINE)"

## a read-only user and a restricted operator send random requests to a live cluster, for HOURS=1 or MINUTES=... (SEED=1)
soak-access: .venv/.ready packages
	@QUORATE_SOAK_MINUTES=$(or $(MINUTES),$(shell expr $(or $(HOURS),1) \* 60)) QUORATE_SEED=$(or $(SEED),1) $(BIN)/pytest -s -m soak tests/cluster/test_random_requests.py

## SEEDS=2000 simulated clusters with faults (SEED=1: the first, as in the other simulations)
simulate: .venv/.ready
	@$(BIN)/quorate simulate --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated splits of a pair with slow, failing and repaired fence devices (SEED=0: the first)
simulate-races: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_fence_races.py
	@$(PYTHON) -m tests.simulation.fence_races --seeds $(SEEDS) --first $(or $(SEED),0)

## 50 splits of live pairs with slow, failing and repaired fence devices
soak-races: .venv/.ready packages
	@$(BIN)/pytest -m soak -n $(or $(JOBS),10) -rP tests/cluster/test_fence_races.py

## SEEDS=2000 simulated runs of failover without a fence device
simulate-self-fencing: .venv/.ready
	@$(BIN)/quorate simulate --self-fencing --seeds $(SEEDS) --first $(or $(SEED),1)
	@$(BIN)/pytest -m soak tests/simulation/test_planned_stops.py

## SEEDS=2000 simulated runs that cross workloads, protections, faults and commands (SEED=1: the first)
simulate-crossed: .venv/.ready
	@$(BIN)/quorate simulate --crossed --seeds $(SEEDS) --first $(or $(SEED),1)

## the crossed runs must find each of their mutants without a hint
planted-crossed: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_crossed.py tests/simulation/test_failed_reprobe.py
	@$(BIN)/quorate simulate --crossed --mutants --seeds 10000 --first $(or $(SEED),1)

## SEEDS=2000 crossed runs on slow, stalled and failing state disks (SEED=1: the first)
simulate-disks: .venv/.ready
	@$(BIN)/quorate simulate --disks --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated gaps and crashes of a service, with events and with polling only
simulate-services: .venv/.ready
	@$(BIN)/quorate simulate --services --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated runs of a harmless virtual IP beside a database
simulate-addresses: .venv/.ready
	@$(BIN)/quorate simulate --addresses --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated runs of an administrator's commands
simulate-daily: .venv/.ready
	@$(BIN)/quorate simulate --daily --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated runs that change the cluster's settings
simulate-life: .venv/.ready
	@$(BIN)/quorate simulate --life --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated runs of two storage controllers
simulate-storage: .venv/.ready
	@$(BIN)/quorate simulate --storage --seeds $(SEEDS) --first $(or $(SEED),1)

## SEEDS=2000 simulated runs of two nodes with a store
simulate-store: .venv/.ready
	@$(BIN)/quorate simulate --store --seeds $(SEEDS) --first $(or $(SEED),1)

# Each seed is a separate test. They run on 2, 3, 5 and 8 nodes, on both engines, and during settings changes.
## SEEDS=2000 simulated runs of the group layer, on each number of nodes
groups: .venv/.ready
	@QUORATE_GROUP_SEEDS=$(SEEDS) $(if $(SEED),QUORATE_GROUP_FIRST=$(SEED)) $(BIN)/pytest -n $(shell nproc) tests/simulation/test_group.py tests/simulation/test_group_changes.py \
		tests/simulation/test_corosync.py tests/simulation/test_mtu.py tests/simulation/test_patience.py tests/simulation/test_view_counters.py \
		-k "invariants_hold or loses_nobody or nobody_who_stays or until_it_heals"

## applies each mutant in turn: the simulator must catch every one
planted: .venv/.ready
	@$(BIN)/quorate simulate --mutants --seeds 60
	@$(BIN)/quorate simulate --daily --mutants --seeds 60
	@$(BIN)/quorate simulate --life --mutants --seeds 60
	@$(BIN)/quorate simulate --services --mutants --seeds 1200
	@$(BIN)/quorate simulate --addresses --mutants --seeds 25
	@$(BIN)/quorate simulate --storage --mutants --seeds 60
	@$(BIN)/quorate simulate --store --mutants --seeds 60
	@$(BIN)/quorate simulate --disks --mutants --seeds 1200

## two simulated nodes: every single fault and ordered pair of faults with each kind of protection
pairs: .venv/.ready
	@$(BIN)/quorate simulate --pairs $(WITH)

## Spin searches the models of self-fencing, with the large cases that CI leaves out
model: .venv/.ready
	@sh tests/machines/packages.sh --optional
	@$(BIN)/pytest -s -rs -m "soak or not soak" tests/model

# PYTHONHASHSEED fixes the iteration order of sets, so that a seed always gives the same cases.
## hostile input for every decoder, the manager and the store: one round, or MINUTES=60 (SEED=1 JOBS=2 ONLY=store REPLAY=FILE)
fuzz: .venv/.ready
	@PYTHONHASHSEED=0 $(PYTHON) -m tests.fuzz $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(if $(JOBS),--jobs $(JOBS)) \
		$(if $(ONLY),--only $(ONLY)) $(if $(REPLAY),--replay $(REPLAY))

## the property tests with many more examples
properties: .venv/.ready
	@$(BIN)/pytest -n $(PARALLEL) --hypothesis-profile fuzz tests/property

## prints what each status view says first in many cluster states, for review
matrix: .venv/.ready
	@$(PYTHON) -m tests.matrix

## build the manual as a web site, in build/manual
manual: .venv/.ready
	@$(BIN)/mkdocs build --strict
	@echo "The manual is in build/manual/index.html"

## the reference pages, man pages and completions that are generated from the tables
docs: .venv/.ready
	@$(PYTHON) -Pm quorate.model.options > docs/reference/options.md
	@$(PYTHON) -Pm quorate.tools.reference.settings docs/reference/configuration.md
	@$(PYTHON) -Pm quorate.cli.commands_page docs/reference/commands.md
	@$(PYTHON) -Pm quorate.tools.reference.access docs/dev/access.md
	@$(PYTHON) -Pm quorate.console.api.reference docs/reference/console-api.json docs/reference/console-api.md
	@$(PYTHON) -Pm quorate.cli.man_pages share
	@$(PYTHON) -m tests.surface

## the manual's pictures of the console, taken with Chromium
pictures: .venv/.ready
	@$(PYTHON) -m tests.console.pictures docs/pictures

# Install the newest versions that pyproject.toml allows into a fresh environment, and freeze them in the lock file.
## lock the newest versions of the dependencies
lock:
	@sh tests/machines/lock.sh $(PYTHON3)

## remove the virtual environments and the caches
clean:
	rm -rf .venv .venv-lowest .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis
