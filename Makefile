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

.PHONY: help help-all format setup demo pictures deb rpm demo-rpm demo-machines demo-storage bundles-podman booth soak-storage soak-watchdog soak-store soak-claims simulate-store simulate-services simulate-self-fencing soak-update test test-long test-extended test-all test-of unit test-again check lint bench bench-alone bench-scale bench-peer bench-commands bench-scheduler bench-locks bench-size bench-size-live bench-growth docs lowest soak soak-access soak-links soak-trouble soak-pair soak-reload truth simulate groups planted pairs fuzz matrix lock clean packages conformance
.DEFAULT_GOAL := help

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

help-all:
	@echo "make demo        three nodes in namespaces, a web server, the active node is killed (KEEP=1 leaves it up, CONSOLE=1 with a link to its console)"
	@echo "make setup       install only what the demonstration and quorate lab need"
	@echo "make deb         the Debian packages, in dist/: one for Debian 12 and 13 and Ubuntu 24.04"
	@echo "make rpm         the same for RHEL and its clones, Fedora and SUSE"
	@echo "make system-packages  deb and rpm that use the distribution's Python libraries, in dist/system (FORMATS=deb)"
	@echo "make lint-packages    check these with lintian and rpmlint (docs/dev/packaging.md)"
	@echo "make demo-rpm    installs these into a directory with rpm, and runs the demonstration from there; needs root"
	@echo "make demo-confinement  the Debian packages in two virtual machines that enforce SELinux and AppArmor; needs root"
	@echo "make unit        the quick tests: tests/unit, without root"
	@echo "make test-of     the quick tests of a file or directory, FILE=src/...; without FILE: of the files that you changed"
	@echo "make test        tests of every part; the cluster tests need root (docs/dev/testing.md: which directory tests what)"
	@echo "make test-long   the long tests, which make test leaves out"
	@echo "make test-extended  further cases of the long tests, which CI leaves out"
	@echo "make test-all    all three in one run"
	@echo "make test-again  repeat the failed tests, one at a time"
	@echo "make lowest      test the code that uses dependencies, with the lowest versions that pyproject.toml allows"
	@echo "make check       lint, types, imports, and all tests whose programs are installed; .ci/run installs them all"
	@echo "make conformance compares with recorded answers of Pacemaker and crmsh, which are not published: needs ../shared or SHARED=DIR"
	@echo "make newest-peers  fails if Debian unstable has a newer Pacemaker, Corosync, crmsh or pcs than was tried"
	@echo "make bench       quorate beside Corosync and Pacemaker, in turns; fails if a target is missed (REPEAT=7 ONLY=killed,cib)"
	@echo "make bench-scale 2 to 16 complete nodes on both engines and beside Pacemaker (SIZES=2,32); with OTHER=DIR also 1,000 resources"
	@echo "make bench-alone more measurements of quorate alone, with both engines"
	@echo "make bench-peer  the same on Corosync and Pacemaker with equal timers, where they are installed"
	@echo "make bench-commands   time each command with 100 resources, beside Pacemaker's if installed"
	@echo "make bench-scheduler  time the scheduler by cluster size, beside Pacemaker's if installed"
	@echo "make bench-locks      how many renewals a second the lock service makes durable"
	@echo "make bench-size       300 primitives with a CIB of 5 MB on three simulated nodes: listing, start, loss of a node"
	@echo "make bench-size-live  the same on three live nodes, with their memory; needs root (PRIMITIVES=1000)"
	@echo "make bench-uptime     the memory of two live managers during COMMANDS=50000 mixed commands (root)"
	@echo "make bench-growth     large changes and long scripts, each at two sizes"
	@echo "make bench-services   killed services of eight stock agents and a systemd unit, beside Pacemaker (WITH=\"--only nginx --alone\")"
	@echo "make bench-workloads  real databases and servers under a writing client, beside Pacemaker (ONLY=redis,quorate JOBS=2 REPEAT=3)"
	@echo "make bench-keepalived the outages of a pair without a fence device, beside keepalived's (REPEAT=5 ONLY=power,link)"
	@echo "make differential     restarts, crashes and full disks must end no worse with events than with polling (ONLY=nginx,package THRESHOLD=1)"
	@echo "make bench-idle       CPU time of idle nodes, beside those of another checkout (OTHER=DIR)"
	@echo "make drills      twenty drills, planned and hard, with prediction and measurement; then drills that are stopped in each step"
	@echo "make defects     put 31 defects on a standby node: quorate drill --check must name each"
	@echo "make soak        the cluster tests ROUNDS=20 times, the heartbeats of S2, S5 and S7 cut CUTS=100 times"
	@echo "make soak-pair   two nodes with fencing: all links are cut CUTS=100 times, and exactly one node must survive"
	@echo "make soak-address  a pair without a fence device: all live tests of its virtual IP, also on misleading networks"
	@echo "make soak-reload the processes of a node are replaced RELOADS=100 times under a client's requests (ENGINE=corosync)"
	@echo "make nemesis     FAULTS=1000 random faults on live clusters of each recipe, judged from outside (RECIPES=lock-lapse,fencing SEED=1 JOBS=9 MUTANT=name)"
	@echo "make fence-agents  the calls that each installed fence agent gets from quorate and from Pacemaker (ONLY=fence_scsi)"
	@echo "make blind-test  what an operator sees after 20 faults of real services, on quorate and on Pacemaker (ONLY=full-disk JOBS=4)"
	@echo "make imports     keepalived files under keepalived and after the import; fails on a difference that was not listed (CASES=DIR)"
	@echo "make parity      the same scenarios on quorate and on Pacemaker or keepalived; fails where quorate is worse (ONLY=plain DRAW=40 DEBIAN=trixie)"
	@echo "make truth       checks the predictions of quorate prove for five clusters on live nodes (CLUSTER=web, lock, disk, database or unstoppable: one)"
	@echo "make predictions every predicting command and all advice, on five live clusters with a past (CLUSTER=patroni ONLY=\"stop drill\" JOBS=2)"
	@echo "make demo-machines  two machines with systemd are set up by docs/start/tutorial.md; then what a client notices when they are upgraded, rebooted or lost"
	@echo "make tutorial    runs every command of docs/start/tutorial.md and docs/recipes/systemd-service.md on two machines with systemd, and compares the output"
	@echo "make demo-migration  three machines with systemd go from Debian's Pacemaker with diskless SBD to quorate, and back; needs root"
	@echo "make demo-ansible  an Ansible play takes three empty nodes to a served address; needs root (ALL=1: also bad input, a new node and lost ones; ANSIBLE=newest)"
	@echo "make soak-update  quorate update on three machines with systemd: a reboot, a broken package, power cuts in each step (ONLY=\"reboot broken\")"
	@echo "make demo-storage  two storage controllers and a client as virtual machines: a port fails, then the power"
	@echo "make demo-pair   two machines with systemd go from keepalived to quorate and back; then a new pair is set up in three commands"
	@echo "make pair-vms    virtual IPs on a bond and a VLAN and an IPVS director fail over, and nginx fails, on virtual machines (ONLY=\"bond vlan director nginx\")"
	@echo "make demo-drbd   a DRBD pair as virtual machines: a cut replication link, a split brain and two power cuts"
	@echo "make soak-drbd   FAULTS=50 random faults on a DRBD pair under quorate, and the same under Pacemaker (SEED=1)"
	@echo "make soak-gfs2   FAULTS=20 random faults on GFS2 with two writers (SEED=1)"
	@echo "make fencing-iscsi  fence_scsi and fence_mpath on an iSCSI target in virtual machines, beside Pacemaker (ONLY=\"quorate mpath split\" JOBS=2)"
	@echo "make recipes-vms  run the commands of the recipes from their pages, on virtual machines (ONLY=\"drbd nfs gfs2 storage\")"
	@echo "make soak-migration  virtual machines go from Pacemaker to quorate and back (ONLY=\"postgres nfs diskless disk three-disks\")"
	@echo "make soak-storage  the same ROUNDS=20 times, also with NFS and lost disks, and an hour of changes among faults (CASES=aged: one case)"
	@echo "make soak-watchdog  no fence device, virtual machines with softdog: ROUNDS=20 power cuts and cable cuts, then MINUTES=60 of load (ONLY=\"three lock disk\")"
	@echo "make arm64       test codecs and stored formats on arm64, under qemu-user (ONLY=FILE)"
	@echo "make soak-formats  every earlier release reads the lock store, quorum disk and restart facts of the working tree"
	@echo "make soak-watchdog-upgrade  a pair with watchdogs and a lock service is upgraded under a client, and goes back"
	@echo "make watchdog-drivers  CUTS=5 cuts of a QEMU machine with each emulated watchdog: its reset must come first (ONLY=\"i6300esb tco ipmi\" JOBS=3)"
	@echo "make recipe-no-fence-device  run that recipe and its two variants from the manual, in namespaces"
	@echo "make demo-libvirt  a libvirt guest on two machines with systemd: live migration, fencing and a power cut; needs root"
	@echo "make bundles-podman  test services inside bundles with real podman, in a locally built image"
	@echo "make booth       booth between two clusters: a site is lost and comes back, with both loss policies"
	@echo "make soak-store  PostgreSQL with Patroni on two nodes: ROUNDS=5 power cuts and as many cable cuts, with the store and with etcd (WITH=\"--modes sync\")"
	@echo "make simulate-incidents  the incident record against the truth, and under random faults"
	@echo "make soak-notify  keepalived and an imported pair must call the same notify scripts through the same faults"
	@echo "make soak-gone   live nodes that stay away: a forced removal, and the reboot of a last survivor"
	@echo "make soak-disks  a pair with quorum disks: pulled cables, and one of three disks lost together with a node"
	@echo "make soak-links  live nodes behind a small MTU, and nodes whose addresses are configured late"
	@echo "make soak-trouble  a live pair without free file descriptors, with a bad disk, and with a killed supervisor"
	@echo "make soak-claims the store on live nodes: 10,000 claims at once, long histories under faults, each refusal, an upgrade and the way back"
	@echo "make soak-access a read-only user and a restricted operator send random requests to a live cluster, for HOURS=1 or MINUTES=... (SEED=1)"
	@echo "make simulate    SEEDS=2000 simulated clusters with faults"
	@echo "make simulate-races  SEEDS=2000 simulated splits of a pair with slow, failing and repaired fence devices (SEED=0: the first)"
	@echo "make soak-races  50 such splits on live pairs"
	@echo "make simulate-self-fencing  SEEDS=2000 simulated runs of failover without a fence device"
	@echo "make simulate-crossed  SEEDS=2000 simulated runs that cross workloads, protections, faults and commands (SEED=1: the first)"
	@echo "make simulate-disks  SEEDS=2000 such runs on slow, stalled and failing state disks (SEED=1: the first)"
	@echo "make planted-crossed  the same runs must find each of their mutants without a hint"
	@echo "make simulate-services  SEEDS=2000 simulated gaps and crashes of a service, with events and with polling only"
	@echo "make simulate-addresses  SEEDS=2000 simulated runs of a harmless virtual IP beside a database"
	@echo "make simulate-store  SEEDS=2000 simulated runs of two nodes with a store"
	@echo "make groups      SEEDS=2000 simulated runs of the group layer, on each number of nodes"
	@echo "make planted     applies each mutant in turn: the simulator must catch every one"
	@echo "make pairs       two simulated nodes: every single fault and ordered pair of faults with each kind of protection"
	@echo "make model       Spin searches the models of self-fencing, with the large cases that CI leaves out"
	@echo "make fuzz        hostile input for every decoder, the manager and the store: one round, or MINUTES=60 (SEED=1 JOBS=2 ONLY=store REPLAY=FILE)"
	@echo "make properties  the property tests with many more examples"
	@echo "make matrix      prints what each status view says first in many cluster states, for review"
	@echo "make pictures    the manual's pictures of the console, taken with Chromium"
	@echo "make docs        the reference pages, man pages and completions that are generated from the tables"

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

packages:
	@sh tests/machines/packages.sh $(ENGINE)

setup: .venv/.ready packages
	@echo "quorate is in $(BIN). To use it in this shell, type: export PATH=\$$PWD/$(BIN):\$$PATH"

demo: .venv/.ready packages
	@$(BIN)/quorate demo --engine $(ENGINE) $(if $(KEEP),--keep) $(if $(CONSOLE),--console)

# These use the virtual machines of tests/machines/vms. KEEP=1 leaves them running.
demo-storage soak-storage soak-watchdog: export KEEP := $(KEEP)
demo-storage soak-storage: export RATE := $(RATE)
demo-machines: deb
	@$(PYTHON) -m tests.machines.installation

.PHONY: tutorial
tutorial: deb
	@$(PYTHON) -m tests.machines.installation.tutorial

.PHONY: demo-migration
demo-migration: deb
	@$(PYTHON) -m tests.machines.installation.migration

.PHONY: demo-libvirt
demo-libvirt: deb
	@$(PYTHON) -m tests.machines.libvirt

.PHONY: demo-ansible
demo-ansible: .venv/.ready packages
	@$(PYTHON) -m tests.machines.plays --ansible $(or $(ANSIBLE),debian) $(if $(ALL),--all)

soak-update: deb
	@$(PYTHON) -m tests.machines.installation.update $(ONLY)

.PHONY: demo-pair
demo-pair: export KEEP := $(KEEP)
demo-pair: deb
	@$(PYTHON) -m tests.machines.pair

.PHONY: pair-vms
pair-vms: export KEEP := $(KEEP)
pair-vms: deb
	@$(PYTHON) -m tests.machines.pair_faults $(ONLY)

.PHONY: demo-drbd
demo-drbd: export KEEP := $(KEEP)
demo-drbd: deb
	@$(PYTHON) -m tests.machines.drbd

.PHONY: fencing-iscsi recipes-vms soak-drbd soak-gfs2 soak-migration
fencing-iscsi recipes-vms soak-drbd soak-gfs2 soak-migration: export KEEP := $(KEEP)
soak-drbd: deb
	@$(PYTHON) -m tests.machines.drbd.campaign --faults $(or $(FAULTS),50) --seed $(or $(SEED),1)

recipes-vms: deb
	@$(PYTHON) -m tests.machines.disk_recipes $(ONLY)

fencing-iscsi: deb
	@$(PYTHON) -m tests.machines.iscsi $(ONLY) $(if $(JOBS),--jobs $(JOBS))

soak-gfs2: deb
	@$(PYTHON) -m tests.machines.gfs2 --faults $(or $(FAULTS),20) --seed $(or $(SEED),1)

soak-migration: deb
	@$(PYTHON) -m tests.machines.replacement $(ONLY)

demo-storage: .venv/.ready
	@$(PYTHON) -m tests.machines.storage demo

soak-storage: .venv/.ready
	@$(PYTHON) -m tests.machines.storage soak $(or $(ROUNDS),20) $(CASES)

.PHONY: recipe-no-fence-device
recipe-no-fence-device: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_protection_documented.py

soak-watchdog: .venv/.ready
	@$(PYTHON) -m tests.machines.watchdog --rounds $(or $(ROUNDS),20) --busy-minutes $(or $(MINUTES),60) $(ONLY)

.PHONY: arm64
ARM64 = tests/contract/stored_formats tests/property/test_disk_format.py tests/property/test_network_packets.py $(patsubst %,tests/unit/%.py, \
	base/test_frames base/test_handshake model/encoding/test_blake2 model/encoding/test_decoding model/files/test_authkey store/test_files store/test_disk_contents \
	host/linux/test_ioctl host/test_old_files host/shared_memory/test_shared_record host/engine/test_cobs host/engine/test_seal core/messaging/test_wire \
	host/manager/test_storage host/manager/test_history host/manager/test_old_state core/recording/test_reading core/recording/test_old_recordings)
arm64: .venv/.ready
	@sh tests/machines/arm64.sh $(PYTHON) $(or $(ONLY),$(ARM64)) $(WITH)

.PHONY: soak-formats
soak-formats: .venv/.ready packages
	@$(BIN)/pytest -m "soak or not soak" tests/contract/stored_formats

.PHONY: soak-watchdog-upgrade watchdog-drivers
soak-watchdog-upgrade: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_promises.py tests/cluster/test_inherited_token.py

watchdog-drivers: .venv/.ready packages
	@sh tests/machines/packages.sh qemu
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m tests.machines.watchdog_drivers $(if $(ONLY),--only $(ONLY)) $(if $(CUTS),--cuts $(CUTS)) $(if $(JOBS),--jobs $(JOBS))

bundles-podman: deb packages
	@mkdir -p build && sh tests/machines/bundle_image.sh "$$(ls -t dist/quorate_*.deb | head -1)" build/bundle-image.tar
	@QUORATE_BUNDLE_IMAGE=$(CURDIR)/build/bundle-image.tar $(BIN)/pytest tests/cluster/test_bundles.py

booth: .venv/.ready
	@sh tests/machines/packages.sh booth
	@$(BIN)/pytest -s tests/cluster/test_booth.py

soak-store: .venv/.ready packages
	@$(PYTHON) -m tests.machines.patroni --rounds $(or $(ROUNDS),5) $(WITH)

soak-claims: .venv/.ready packages
	@$(BIN)/pytest -s -m "soak or not soak" tests/contract/test_store_history.py $(wildcard tests/cluster/test_store*.py)

# Unit tests are CPU-bound, so more workers than CPUs would only add import time.
unit: .venv/.ready
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(shell nproc) --dist loadfile --no-loadscope-reorder tests/unit

test-of: .venv/.ready
	@tests=$$($(PYTHON) -m tests.find $(or $(FILE),$(CHANGED))) && env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest $$tests

deb: .venv/.ready
	@$(PYTHON) -m packages.debian.build

rpm: .venv/.ready
	@sh tests/machines/packages.sh rpm
	@$(PYTHON) -m packages.rpm.build

.PHONY: system-packages lint-packages
system-packages:
	@sh packages/system.sh build $(FORMATS)

lint-packages:
	@sh packages/system.sh lint

demo-rpm: packages rpm
	@sh packages/rpm/try.sh

.PHONY: demo-confinement
demo-confinement: deb
	@sh tests/machines/packages.sh machines
	@$(PYTHON) -m tests.machines.confinement

test: CHOSEN := -m "not soak and not long"
test: PARALLEL = $(shell expr $$(nproc) + 2)  # few live clusters run, and each worker must import the tests
test-long: CHOSEN := -m "long and not extended and not soak"
test-extended: CHOSEN := -m "long and extended and not soak"
test test-long test-extended test-all: .venv/.ready .venv/.compiled
	@sh tests/machines/packages.sh --optional
	@env -u PYTHONDONTWRITEBYTECODE $(BIN)/pytest -n $(PARALLEL) --dist loadfile $(CHOSEN) $(WITH) tests

# Rerun the failed tests alone. One that fails only in a parallel run hits a race or a limit, in itself or in quorate.
test-again: .venv/.ready
	@$(BIN)/pytest -p tests.again tests

# Test with the lowest allowed dependency versions, in a separate environment. The tests outside LOWEST would add
# nothing, because they use the dependencies only through the same modules. The stored API description is not checked:
# it was generated with the locked msgspec, and other versions order it differently.
lowest: .venv/.ready
	@sh tests/machines/lowest.sh $(PYTHON) .venv-lowest
	@env -u PYTHONDONTWRITEBYTECODE .venv-lowest/bin/python -Pm pytest -p no:cacheprovider -n $(shell nproc) --dist loadfile $(WITH) $(LOWEST) \
		$(patsubst %,--ignore tests/unit/%.py,$(LOWEST_LEFT_OUT)) \
		--deselect tests/unit/console/test_description.py::test_the_stored_description_is_current

lint: .venv/.ready
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check --quiet .
	@$(BIN)/mypy
	@$(BIN)/lint-imports --no-logo

format: .venv/.ready
	@$(BIN)/ruff check --quiet --select I --fix .
	@$(BIN)/ruff format --quiet .

check: lint test-all

# Run in one process, so that the figures are printed. Tests whose data is missing are skipped and listed at the end.
conformance: .venv/.ready
	@$(if $(SHARED),QUORATE_SHARED=$(abspath $(SHARED))) $(BIN)/pytest -rs tests/conformance

# CI leaves this out, because its result changes whenever Debian gets a new release of a peer.
.PHONY: newest-peers
newest-peers: .venv/.ready
	@$(BIN)/pytest -rs -m "soak or not soak" tests/conformance/test_newest_peers.py

# Both benchmarks compile the modules first, as an installation does. Otherwise each start of Python may compile some.
bench: .venv/.ready packages
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m bench both $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY)) $(if $(OUTPUT),--output $(OUTPUT))

bench-scale: .venv/.ready packages
	@$(PYTHON) -Pm compileall -q src/quorate $(if $(OTHER),$(wildcard $(OTHER)/src/quorate))
	@$(PYTHON) -m bench.scale $(if $(SIZES),--sizes $(SIZES)) $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY)) \
		$(if $(OTHER),--other $(OTHER)) $(if $(PRIMITIVES),--primitives $(PRIMITIVES)) $(if $(RECOVERIES),--recoveries $(RECOVERIES)) \
		$(if $(OUTPUT),--output $(OUTPUT))

bench-alone: .venv/.ready packages
	@$(PYTHON) -m bench quorate $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY))

bench-peer: .venv/.ready packages
	@$(PYTHON) -m bench peer $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only $(ONLY))

bench-commands: .venv/.ready packages
	@$(PYTHON) -m bench.commands $(if $(REPEAT),--repeat $(REPEAT))

bench-scheduler: .venv/.ready
	@$(PYTHON) -m bench.scheduler $(if $(REPEAT),--repeat $(REPEAT)) $(if $(SIZES),--sizes $(SIZES)) $(if $(LIMIT),--limit $(LIMIT))

bench-locks: .venv/.ready
	@$(PYTHON) -m bench.locks

bench-size: .venv/.ready
	@$(PYTHON) -m bench.size $(if $(REPEAT),--repeat $(REPEAT)) $(if $(PRIMITIVES),--primitives $(PRIMITIVES))

bench-size-live: .venv/.ready packages
	@$(PYTHON) -m bench.size_live $(if $(PRIMITIVES),--primitives $(PRIMITIVES))

.PHONY: bench-uptime
bench-uptime: .venv/.ready
	@$(PYTHON) -m bench.uptime $(if $(COMMANDS),--commands $(COMMANDS))

bench-growth: .venv/.ready
	@$(PYTHON) -m bench.growth $(if $(REPEAT),--repeat $(REPEAT))

.PHONY: bench-services differential bench-idle drills defects
bench-services: .venv/.ready
	@sh tests/machines/packages.sh services
	@$(PYTHON) -m bench.services $(if $(REPEAT),--repeat $(REPEAT)) $(WITH)

.PHONY: bench-workloads
bench-workloads: .venv/.ready $(if $(strip $(foreach name,drbd nfs lvm all,$(findstring $(name),$(ONLY)))),deb)
	@sh tests/machines/packages.sh workloads
	@$(PYTHON) -Pm compileall -q src/quorate
	@$(PYTHON) -m bench.workloads $(if $(ONLY),--only "$(ONLY)") $(if $(JOBS),--jobs $(JOBS)) $(if $(REPEAT),--repeat $(REPEAT)) $(WITH)

.PHONY: bench-keepalived soak-address
bench-keepalived: .venv/.ready
	@sh tests/machines/packages.sh keepalived
	@$(PYTHON) -m bench.keepalived $(if $(REPEAT),--repeat $(REPEAT)) $(if $(ONLY),--only "$(ONLY)")

soak-address: .venv/.ready packages
	@$(BIN)/pytest -m "soak or not soak" tests/cluster/test_pair.py
	@$(BIN)/pytest -m soak tests/simulation/test_healing.py

.PHONY: soak-notify
soak-notify: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_notify_calls.py tests/cluster/test_keepalived_three_nodes.py

differential: .venv/.ready
	@sh tests/machines/packages.sh services
	@$(PYTHON) -m bench.differential $(if $(ONLY),--only $(ONLY)) $(if $(THRESHOLD),--threshold $(THRESHOLD)) $(WITH)
	$(if $(ONLY),,@$(BIN)/pytest -m soak tests/cluster/test_intended_gaps.py tests/cluster/test_surviving_processes.py)

bench-idle: .venv/.ready packages
	@$(PYTHON) -m bench.idle $(OTHER)

drills: .venv/.ready packages
	@$(PYTHON) -m bench.drills
	@$(PYTHON) -m bench.drills --stopped

defects: .venv/.ready packages
	@sh tests/machines/packages.sh modules
	@$(PYTHON) -m bench.defects

soak: .venv/.ready packages
	@QUORATE_SOAK_ROUNDS=$(or $(ROUNDS),20) QUORATE_CUTS=$(or $(CUTS),100) $(BIN)/pytest -m "soak or namespaces" tests/cluster tests/contract

.PHONY: simulate-incidents
simulate-incidents: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_incident_record.py

.PHONY: soak-gone
soak-gone: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_gone_nodes.py $(patsubst %,tests/simulation/test_%.py,forced_removal last_survivor overlap_changes provisional_changes)

.PHONY: soak-disks
soak-disks: .venv/.ready packages
	@$(BIN)/pytest -s -m soak tests/cluster/test_disk_faults.py

soak-trouble: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_machine_trouble.py tests/cluster/test_login_sessions.py tests/cluster/test_frozen_counter.py
	@$(BIN)/pytest -m soak tests/unit/peer_requests/test_could_start.py

soak-links: .venv/.ready packages
	@$(BIN)/pytest -m soak tests/cluster/test_links.py

soak-pair: .venv/.ready packages
	@QUORATE_CUTS=$(or $(CUTS),100) $(BIN)/pytest tests/cluster/test_two_nodes.py

.PHONY: nemesis
nemesis: .venv/.ready packages
	@$(PYTHON) -m tests.machines.nemesis $(if $(RECIPES),--recipes "$(RECIPES)") $(if $(SCENARIOS),--scenarios "$(SCENARIOS)") \
		$(if $(FAULTS),--faults $(FAULTS)) $(if $(SEED),--seed $(SEED)) $(if $(EPISODE),--episode $(EPISODE)) \
		$(if $(JOBS),--jobs $(JOBS)) $(if $(MUTANT),--mutant $(MUTANT)) $(WITH)

.PHONY: fence-agents
fence-agents: .venv/.ready
	@sh tests/machines/packages.sh parity
	@$(PYTHON) -m tests.fence_agents $(if $(ONLY),--only $(ONLY)) $(WITH)

.PHONY: blind-test
blind-test: .venv/.ready
	@sh tests/machines/packages.sh all
	@$(PYTHON) -m tests.machines.blind $(if $(ONLY),--only $(ONLY)) $(if $(JOBS),--jobs $(JOBS)) $(WITH)

.PHONY: imports
imports: .venv/.ready
	@sh tests/machines/packages.sh keepalived
	@$(PYTHON) -m tests.machines.imports $(if $(CASES),--cases "$(CASES)") $(if $(ONLY),--only "$(ONLY)") $(if $(JOBS),--jobs $(JOBS)) $(WITH)

.PHONY: parity
parity: .venv/.ready
ifdef DEBIAN
	@sh tests/machines/parity/debian.sh $(DEBIAN) $(MAKE) parity DEBIAN=
else
	@sh tests/machines/packages.sh parity
	@$(PYTHON) -m tests.machines.parity $(if $(ONLY),--only "$(ONLY)") $(if $(FILE),--file "$(FILE)") $(if $(DRAW),--draw $(DRAW)) \
		$(if $(SEED),--seed $(SEED)) $(if $(RELEASE),--release $(RELEASE)) $(if $(JOBS),--jobs $(JOBS)) $(WITH)
endif

truth: .venv/.ready packages
	@QUORATE_TRUTH=$(or $(CLUSTER),all) $(BIN)/pytest -s -m "soak or not soak" tests/cluster/test_proof_is_true.py

.PHONY: predictions
predictions: .venv/.ready .venv/.compiled packages
	@$(PYTHON) -m tests.machines.predictions $(if $(CLUSTER),--clusters $(CLUSTER)) $(if $(ONLY),--only $(ONLY)) $(if $(JOBS),--jobs $(JOBS))

soak-reload: .venv/.ready packages
	@QUORATE_RELOADS=$(or $(RELOADS),100) $(BIN)/pytest -s tests/cluster/test_reload.py -k "$(ENGINE)"

soak-access: .venv/.ready packages
	@QUORATE_SOAK_MINUTES=$(or $(MINUTES),$(shell expr $(or $(HOURS),1) \* 60)) QUORATE_SEED=$(or $(SEED),1) $(BIN)/pytest -s -m soak tests/cluster/test_random_requests.py

simulate: .venv/.ready
	@$(BIN)/quorate simulate --seeds $(SEEDS)

.PHONY: simulate-races soak-races
simulate-races: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_fence_races.py
	@$(PYTHON) -m tests.simulation.fence_races --seeds $(SEEDS) --first $(or $(SEED),0)

soak-races: .venv/.ready packages
	@$(BIN)/pytest -m soak -n $(or $(JOBS),10) -rP tests/cluster/test_fence_races.py

simulate-self-fencing: .venv/.ready
	@$(BIN)/quorate simulate --self-fencing --seeds $(SEEDS)
	@$(BIN)/pytest -m soak tests/simulation/test_planned_stops.py

.PHONY: simulate-crossed planted-crossed
simulate-crossed: .venv/.ready
	@$(BIN)/quorate simulate --crossed --seeds $(SEEDS) --first $(or $(SEED),1)

planted-crossed: .venv/.ready
	@$(BIN)/pytest -m soak tests/simulation/test_crossed.py tests/simulation/test_failed_reprobe.py
	@$(BIN)/quorate simulate --crossed --mutants --seeds 10000 --first $(or $(SEED),1)

.PHONY: simulate-disks
simulate-disks: .venv/.ready
	@$(BIN)/quorate simulate --disks --seeds $(SEEDS) --first $(or $(SEED),1)

simulate-services: .venv/.ready
	@$(BIN)/quorate simulate --services --seeds $(SEEDS)

.PHONY: simulate-addresses
simulate-addresses: .venv/.ready
	@$(BIN)/quorate simulate --addresses --seeds $(SEEDS)

simulate-store: .venv/.ready
	@$(BIN)/quorate simulate --store --seeds $(SEEDS)

# Each seed is a separate test. They run on 2, 3, 5 and 8 nodes, on both engines, and during settings changes.
groups: .venv/.ready
	@QUORATE_GROUP_SEEDS=$(SEEDS) $(BIN)/pytest -n $(shell nproc) tests/simulation/test_group.py tests/simulation/test_group_changes.py \
		tests/simulation/test_corosync.py tests/simulation/test_mtu.py tests/simulation/test_patience.py tests/simulation/test_view_counters.py \
		-k "invariants_hold or loses_nobody or nobody_who_stays or until_it_heals"

planted: .venv/.ready
	@$(BIN)/quorate simulate --mutants --seeds 60
	@$(BIN)/quorate simulate --daily --mutants --seeds 60
	@$(BIN)/quorate simulate --life --mutants --seeds 60
	@$(BIN)/quorate simulate --services --mutants --seeds 1200
	@$(BIN)/quorate simulate --addresses --mutants --seeds 25
	@$(BIN)/quorate simulate --storage --mutants --seeds 60
	@$(BIN)/quorate simulate --store --mutants --seeds 60

pairs: .venv/.ready
	@$(BIN)/quorate simulate --pairs

.PHONY: model
model: .venv/.ready
	@sh tests/machines/packages.sh --optional
	@$(BIN)/pytest -s -rs -m "soak or not soak" tests/model

# PYTHONHASHSEED fixes the iteration order of sets, so that a seed always gives the same cases.
fuzz: .venv/.ready
	@PYTHONHASHSEED=0 $(PYTHON) -m tests.fuzz $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(if $(JOBS),--jobs $(JOBS)) \
		$(if $(ONLY),--only $(ONLY)) $(if $(REPLAY),--replay $(REPLAY))

.PHONY: properties
properties: .venv/.ready
	@$(BIN)/pytest -n $(PARALLEL) --hypothesis-profile fuzz tests/property

matrix: .venv/.ready
	@$(PYTHON) -m tests.matrix

.PHONY: manual
manual: .venv/.ready
	@$(BIN)/mkdocs build --strict
	@echo "The manual is in build/manual/index.html"

docs: .venv/.ready
	@$(PYTHON) -Pm quorate.model.options > docs/reference/options.md
	@$(PYTHON) -Pm quorate.tools.reference.settings docs/reference/configuration.md
	@$(PYTHON) -Pm quorate.cli.commands_page docs/reference/commands.md
	@$(PYTHON) -Pm quorate.tools.reference.access docs/dev/access.md
	@$(PYTHON) -Pm quorate.console.api.reference docs/reference/console-api.json docs/reference/console-api.md
	@$(PYTHON) -Pm quorate.cli.man_pages share
	@$(PYTHON) -m tests.surface

pictures: .venv/.ready
	@$(PYTHON) -m tests.console.pictures docs/pictures

# Install the newest versions that pyproject.toml allows into a fresh environment, and freeze them in the lock file.
lock:
	@sh tests/machines/lock.sh $(PYTHON3)

clean:
	rm -rf .venv .venv-lowest .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis
