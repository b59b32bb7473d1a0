"""Test the promise to self-fence, also across an upgrade, on two nodes with a lock service, watchdogs and no fence
device.
"""

import dataclasses
import itertools
import json
import re
import time

import pytest

from quorate.host.arbiters import is_start_wait
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests import REPO_ROOT
from tests.machines.nemesis import machines
from tests.machines.nemesis.machines import LOCK_PORTS, SERVICE, SETTINGS
from tests.machines.nemesis.recipes import RECIPES
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, retrying
from .mixed_versions_helpers import unpack_release
from .settling import wait_until_idle
from .third_party import THIRD

pytestmark = pytest.mark.namespaces
FENCING_DISABLED = RECIPES["lock-lapse-disabled"]
INSTALLED = "/var/lib/installed"  # On each machine, this links to the files of a release.
INSTALLED_PYTHON = f"PYTHONPATH={INSTALLED}/src exec {BIN}/python -Pm"
NODES = ("n1", "n2")
START = "/etc/quorate/start"
NEW_START = f"exec {BIN}/quorate run --config {SETTINGS}\n"
PATIENCE_S = 240


class Pair:
    def __init__(self, lab, shared_file):
        self.lab, self.shared_file, self.stack = lab, shared_file, QuorateStack()

    def settle(self):
        """Wait until the cluster is whole, and return the active node and the standby node."""
        self.stack.wait_until_settled(self.lab, NODES, (SERVICE,), PATIENCE_S)
        wait_until_idle(self.stack, self.lab, NODES)
        active = self.lab.await_answer(boottime_ns(), PATIENCE_S).answer
        return active, next(node for node in NODES if node != active)

    def set_option(self, node, name, value):
        until(
            retrying(lambda: self.lab.run(node, ["crm_attribute", "--name", name, "--update", value])),
            f"{name}={value}",
            seconds=PATIENCE_S,
        )

    def stop(self, node):
        def is_lock_service_recovering():
            """A lock service that has just booted grants nothing for one lease, so `quorate stop` rightly refuses."""
            (lock,) = json.loads(self.lab.run(node, ["quorate", "status", "--json"], check=False).stdout)["arbiters"]
            # A manager of an earlier release passes on the service's own message.
            return lock["last"] == "held" and (is_start_wait(lock["detail"]) or "restarted" in lock["detail"])

        until(retrying(lambda: not is_lock_service_recovering()), "the lock service grants", seconds=PATIENCE_S)
        self.lab.run(node, ["quorate", "stop"], timeout=PATIENCE_S)
        until(lambda: not self.lab.pids(node, "quorate", "run"), f"quorate has ended on {node}", seconds=PATIENCE_S)

    def change_release(self, node, start):
        self.stop(node)
        self.start(node, start)

    def start(self, node, start):
        self.lab.run(
            node, ["sh", "-c", f"cat > {START}; setsid sh {START} </dev/null >>/var/log/boot-0.log 2>&1 &"], input=start
        )
        self.settle()

    def install(self, machine, release):
        """Replace a machine's files and processes, as the package does."""
        self.lab.run(machine, ["ln", "-sfn", str(release), INSTALLED])
        if machine == THIRD:
            self.lab.power_off(THIRD)
            self.lab.power_on(THIRD)
            return
        daemons = ("quorated", "quorate.host.watchdog.feeder")
        former = {daemon: set(self.lab.pids(machine, daemon)) for daemon in daemons}
        self.lab.run(machine, ["sh", "-c", f"{INSTALLED_PYTHON} quorate.cli.main reload"], timeout=PATIENCE_S)
        self.settle()
        for daemon, pids in former.items():
            assert pids and pids.isdisjoint(self.lab.pids(machine, daemon)), daemon

    def fail_over(self):
        """Cut the active node off until the other one serves."""
        active, standby = self.settle()
        self.lab.expect_fencing(active)
        self.lab.cut(active)
        self.lab.await_answer(boottime_ns(), PATIENCE_S, [standby])
        self.lab.heal(active)
        return self.settle()

    def state_formats(self):
        return [self.lab.read(node, "/var/lib/quorate/format").strip() for node in NODES]

    def boots(self):
        return [self.lab.state(node)["boots"] for node in NODES]

    def instances(self):
        """Return the service's instances in the order of their writes. One that wrote after another began appears
        twice.
        """
        lines = (tuple(line.split()[:2]) for line in self.shared_file.read_text().splitlines()[:-1])
        return [instance for instance, _ in itertools.groupby(lines)]


def started(start=NEW_START, keep_paths=(), recipe=RECIPES["lock-lapse"], lock_start="", token_ms=SHORT_TOKEN_MS):
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    plan = machines.plan_lab(recipe)
    text, mode = plan.files[SETTINGS]
    plan.files[SETTINGS] = (re.sub(r"(?m)^token_ms = .*", f"token_ms = {token_ms}", text), mode)
    if lock_start:
        plan = dataclasses.replace(plan, node_boot={THIRD: (("/bin/sh", "-c", lock_start),)})
    files, keep_paths = {**plan.files, START: (start, 0o644)}, (*plan.keep_paths, *keep_paths)
    lab = LiveLab(dataclasses.replace(plan, boot=(("/bin/sh", START),), files=files, keep_paths=keep_paths))
    pair = Pair(lab, machines.make_shared_files(lab, recipe))
    lab.power_on()
    stack.wait_until_online(lab, NODES)
    stack.configure(lab, "n1", machines.configuration(recipe))
    lab.client_start(VIRTUAL_IP, every_ms=100)
    return pair


def test_a_node_that_was_lost_in_maintenance_is_never_assumed_to_be_off():
    pair = started()
    active, standby = pair.settle()
    pair.set_option(active, "maintenance-mode", "true")
    pair.lab.cut(active)
    until(
        retrying(lambda: f"{active}: UNCLEAN (offline)" in pair.lab.run(standby, ["crm_mon", "-1"]).stdout),
        "the loss is noticed",
        seconds=PATIENCE_S,
    )
    until(
        retrying(lambda: "partition with quorum" in pair.lab.run(standby, ["crm_mon", "-1"]).stdout),
        "the standby has quorum alone",
        seconds=PATIENCE_S,
    )
    pair.lab.run(standby, ["crm_attribute", "--name", "maintenance-mode", "--update", "false"], check=False)
    time.sleep(45)  # together with the command's own wait, this exceeds any wait that the options allow
    assert [node for node, _ in pair.instances()] == [active]
    pair.lab.heal(active)
    assert pair.settle() == (active, standby)
    assert len(pair.instances()) == 1


def test_a_node_that_wakes_after_a_failover_self_fences_and_the_new_instance_is_left_alone():
    pair = started(token_ms=TOKEN_MS_DEFAULT)
    active, standby = pair.settle()
    boots = pair.lab.state(active)["boots"]
    pair.lab.expect_fencing(active)
    pair.lab.pause(active)
    pair.lab.await_answer(boottime_ns(), PATIENCE_S, [standby])
    pair.lab.resume(active)
    until(lambda: pair.lab.state(active)["boots"] > boots, "the paused node is reset", seconds=PATIENCE_S)
    assert pair.settle() == (standby, active)
    assert len({instance for instance in pair.instances() if instance[0] == standby}) == 1


def test_a_cluster_of_the_last_release_is_upgraded_node_by_node_and_goes_back(tmp_path):
    unpack_release(LAST_RELEASE, tmp_path)
    old_start = f"PYTHONPATH={tmp_path}/src exec {BIN}/python -Pm quorate.cli.main run --config {SETTINGS}\n"
    pair = started(old_start, (str(tmp_path),), FENCING_DISABLED)
    first, second = reversed(pair.settle())
    pair.change_release(first, NEW_START)
    assert pair.fail_over() == (first, second)  # this release waits for the last one
    assert pair.fail_over() == (second, first)  # and the last one for this
    boots = pair.boots()
    pair.change_release(second, NEW_START)
    until(lambda: pair.state_formats() == ["3", "3"], "both nodes have stated a promise", seconds=PATIENCE_S)
    assert 'name="failover-time" value="auto"' in pair.lab.run("n1", ["cibadmin", "--query"]).stdout  # as it was set
    for node in NODES:
        pair.change_release(node, old_start)
    assert pair.boots() == boots
    instances = pair.instances()
    assert len(instances) == len(set(instances))


@pytest.mark.soak
def test_a_cluster_with_promises_is_reloaded_under_a_client_and_goes_back(tmp_path):
    unpack_release(LAST_RELEASE, tmp_path)
    python = f"[ -e {INSTALLED} ] || ln -s {tmp_path} {INSTALLED}; {INSTALLED_PYTHON}"
    start = f"{python} quorate.cli.main run --config {SETTINGS}\n"
    lock_start = f"{python} quorate.cli.quorate_arbiter run --config /etc/quorate/arbiter-{LOCK_PORTS[0]}.toml"
    pair = started(start, (str(tmp_path),), FENCING_DISABLED, lock_start)
    active, standby = pair.settle()
    until(lambda: pair.state_formats() == ["3", "3"], "both nodes have stated a promise", seconds=PATIENCE_S)
    began = boottime_ns()
    for machine in (standby, active, THIRD):
        pair.install(machine, REPO_ROOT)
    for is_enabled in ("true", "false"):  # The administrator changes to today's recipe, and back.
        pair.set_option(active, "stonith-enabled", is_enabled)
        time.sleep(10)  # This is longer than the promise.
    for machine in (THIRD, standby, active):
        pair.install(machine, tmp_path)
    time.sleep(10)
    assert pair.boots() == [1, 1] and len(pair.instances()) == 1
    assert {request.answer for request in pair.lab.client_requests() if request.started_at > began} == {active}

    assert pair.fail_over() == (standby, active)  # The last release can still use what this one has stored.
    assert [node for node, _ in pair.instances()] == [active, standby]
