"""The status says what has happened, and claims nothing that the cluster has not seen."""

from __future__ import annotations

import re
from unittest import mock

import pytest

from quorate.core.replication import apply
from quorate.model.cib import Cib, acl
from quorate.model.ids import SECOND
from quorate.tools.monitor.headlines import format_fixed_line

from .advice_helpers import STORE, Site

GUEST = "configure primitive vm ocf:simulated:Guest meta allow-migrate=true op monitor interval=5s"


def fail_migration(step: str) -> Site:
    site = Site()
    site.run(GUEST, "resource move vm n2")
    site.wait(10)
    site.agents.failing_actions.add(("n2" if step == "migrate_to" else "n1", "vm", step))
    site.run("resource move vm n1")
    site.wait(10)
    site.agents.failing_actions.clear()
    assert site.cluster.owners("vm") == ["n1"]
    return site


def read_failures(site: Site) -> str:
    return site.crm("status")[1].partition("Failed Resource Actions:")[2]


@pytest.mark.parametrize("step", ["migrate_to", "migrate_from"])
@pytest.mark.parametrize("end", ["resource cleanup vm", "resource cleanup", "resource meta vm set failure-timeout 5s"])
def test_a_failed_migration_is_shown_until_it_is_cleared(step: str, end: str) -> None:
    site = fail_migration(step)
    assert read_failures(site).count(f"vm {step} on") == 1
    assert "failed-before" in [point.code for point in site.read_points()]
    assert b"fail-count" not in site.status().cib
    site.run(end)
    assert not read_failures(site) and site.cluster.owners("vm") == ["n1"]


def test_a_failed_migration_is_shown_until_the_same_step_succeeds() -> None:
    site = fail_migration("migrate_to")
    site.run("resource move vm n2")
    site.wait(5)
    assert site.cluster.owners("vm") == ["n2"] and "vm migrate_to on n2" in read_failures(site)
    site.run("resource move vm n1")
    site.wait(5)
    assert site.cluster.owners("vm") == ["n1"] and not read_failures(site)


def test_the_copy_of_a_failed_migration_changes_no_action() -> None:
    def list_actions(site: Site) -> list[str]:
        site.run("resource cleanup vm", "resource move vm n2")
        return re.findall(r"ended vm \w+: \d+", "\n".join(site.cluster.world.trace))

    with mock.patch.object(apply, "update_failed_migration", lambda cib, result: None):
        site = fail_migration("migrate_to")
        assert b"failed-migration" not in site.status().cib
        former_actions = list_actions(site)
    assert former_actions and list_actions(fail_migration("migrate_to")) == former_actions


@pytest.mark.parametrize(
    ("denial", "is_shown"), [("//nodes", True), ("//lrm_rsc_op", False), ("//lrm_rsc_op[@operation='stop']", False)]
)
def test_the_copy_of_a_failed_migration_is_hidden_with_the_records(denial: str, is_shown: bool) -> None:
    site = fail_migration("migrate_to")
    site.run(f'configure role viewer read xpath:/cib deny xpath:"{denial}"', "configure acl_target eve viewer")
    site.run("configure property enable-acl=true")
    cib = Cib.parse(site.status().cib)
    assert (b"failed-migration" in acl.readable_copy(cib, "eve").serialize()) == is_shown
    assert b"failed-migration" in cib.serialize()


@pytest.mark.parametrize(
    ("relation", "obstacle"),
    [
        ("group shop store web", "unmanaged"),
        ("group shop store web", "failed stop"),
        ("order first Mandatory: store web", "failed stop"),
    ],
)
def test_a_blocked_shutdown_names_its_obstacle(relation: str, obstacle: str) -> None:
    site = Site()
    site.run(STORE, "configure location near store inf: n2", f"configure {relation}")
    assert site.cluster.owners("store") == site.owners == ["n2"]
    if obstacle == "unmanaged":
        site.run("resource unmanage web")
    else:
        site.run("configure op_defaults on-fail=block")
        site.agents.failing_actions.add(("n2", "web", "stop"))
        site.run("resource stop web")
    assert "shutting down" not in site.read_status()
    site.nodes["n2"].ask_to_stop()
    site.wait(20)
    (point,) = (point for point in site.read_points() if point.code == "shutdown-blocked")
    assert "n2 cannot finish shutting down, because web cannot be stopped (store must" in site.read_status()
    assert site.read_check().startswith("CLUSTER WARN") and "n2 cannot finish shutting down" in site.read_check()
    (command,) = point.advice.commands
    assert f"`{command}`" in site.read_doctor()
    site.agents.failing_actions.clear()
    site.run(command.removeprefix("crm "))
    site.wait(20)
    assert "shutting down" not in site.read_status() and "n2" not in site.cluster.owners("store")


def test_a_slow_shutdown_is_not_blocked() -> None:
    site = Site()
    site.agents.duration_override = lambda _, action: 15 * SECOND if action.operation == "stop" else None
    site.nodes["n2"].ask_to_stop()
    site.wait(5)
    assert "cannot finish" not in site.read_status()


def test_an_agent_that_fails_everywhere_does_not_show_a_second_copy() -> None:
    site = Site()
    site.run("configure op_defaults on-fail=block")
    site.agents.failing_actions.update((node, "store", task) for node in ("n1", "n2") for task in ("monitor", "stop"))
    site.run(STORE)
    assert "store" in site.read_status() and "at once" not in site.read_status()


def test_a_refused_start_is_explained_even_to_a_pipe() -> None:
    site = Site()
    assert "fencing" not in format_fixed_line(site.status())
    site.run("configure property stonith-enabled=false no-quorum-policy=ignore", STORE)
    assert not site.cluster.owners("store")
    line = format_fixed_line(site.status())
    assert "fencing is off" in line and not re.search(r"(?i)store|start|stop|fail|online|offline|disabled", line)
    assert "its start is refused" in site.read_check()
