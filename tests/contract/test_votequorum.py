"""Test votequorum's options and a quorum device on real Corosync. Its verdict must act only as a veto.

A view takes nothing from votequorum except `is_quorum_vetoed`. Permissions come from our own quorum (`core/quorum`),
which counts its own votes (tests/unit/core/quorum). An option that lets votequorum accept fewer nodes therefore only
lifts its veto.
"""

from __future__ import annotations

import contextlib
import itertools
import shutil
from collections.abc import Callable, Iterator

import msgspec
import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.engine import group
from quorate.model.settings import Quorum, Settings
from quorate.model.settings.corosync_change import plan_reloads
from tests.waiting import PATIENCE_SECONDS

from . import real_corosync
from .engine_contract_cases import TOKEN_MS, views
from .real_corosync import ARBITER, PATH, CorosyncDriver, run

_MISSING = real_corosync.missing()
pytestmark = pytest.mark.skipif(bool(_MISSING), reason=_MISSING or "-")
_DEVICE = f"""    device {{
        model: net
        votes: 1
        timeout: 2000
        sync_timeout: 3000
        net {{
            host: {ARBITER}
            algorithm: ffsplit
            tls: off
            connect_timeout: 1000
        }}
    }}
"""
Make = Callable[[int, str], CorosyncDriver]


@pytest.fixture
def make() -> Iterator[Make]:
    drivers: list[CorosyncDriver] = []

    def start(nodes: int, quorum: str) -> CorosyncDriver:
        driver = CorosyncDriver(nodes, TOKEN_MS, quorum)
        drivers.append(driver)
        if "device" in quorum:
            driver.cluster.start_arbiter()
        driver.start(*range(1, nodes + 1))
        for node in range(1, nodes + 1):
            driver.request(node, group.JoinRequest(incarnation=node))
        assert driver.wait(says(driver, range(1, nodes + 1), range(1, nodes + 1), False), 30), told(driver)
        for node in range(1, nodes + 1):
            if "device" in quorum:
                driver.node(node).start_device()  # no earlier, because it exits at once if Corosync does not answer
        return driver

    yield start
    for driver in drivers:
        driver.close()


def says(driver: CorosyncDriver, at: range, nodes: range, vetoed: bool) -> Callable[[], bool]:
    """Return a check that each node in `at` has a view of `nodes`, with or without votequorum's veto."""

    def check() -> bool:
        latest = [views(driver, node)[-1:] for node in at]
        return all(last and (last[0].nodes, last[0].is_quorum_vetoed) == (tuple(nodes), vetoed) for last in latest)

    return check


def told(driver: CorosyncDriver) -> str:
    return str({node.number: views(driver, node.number)[-1:] for node in driver.cluster.nodes})


@pytest.mark.parametrize("last_man_standing", [True, False])
def test_last_man_standing_lifts_the_veto_of_half(make: Make, last_man_standing: bool) -> None:
    """Four nodes lose one node and then another. Two of four are quorate only with last_man_standing."""
    options = "    last_man_standing: 1\n    last_man_standing_window: 500\n" if last_man_standing else ""
    driver = make(4, options)
    driver.kill(4)
    assert driver.wait(says(driver, range(1, 4), range(1, 4), False), PATIENCE_SECONDS), told(driver)
    if last_man_standing:  # the window is over when votequorum no longer expects the lost node's vote
        assert driver.wait(
            lambda: all(driver.node(node).quorum_says("Expected", "votes:", "3") for node in range(1, 4)), 30
        )
    driver.kill(3)
    assert driver.wait(says(driver, range(1, 3), range(1, 3), not last_man_standing), PATIENCE_SECONDS), told(driver)


def test_auto_tie_breaker_vetoes_one_half_only(make: Make) -> None:
    driver = make(4, "    auto_tie_breaker: 1\n")
    driver.partition((1, 2), (3, 4))
    assert driver.wait(says(driver, range(1, 3), range(1, 3), False), PATIENCE_SECONDS), told(driver)
    assert driver.wait(says(driver, range(3, 5), range(3, 5), True), PATIENCE_SECONDS), told(driver)
    driver.heal()
    assert driver.wait(says(driver, range(1, 5), range(1, 5), False), PATIENCE_SECONDS), told(driver)


@pytest.mark.parametrize("has_arbiter", [True, False])
def test_an_arbiter_that_is_added_lifts_the_veto_of_half(make: Make, has_arbiter: bool) -> None:
    """The arbiter is added to a running pair, and Corosync reloads its file."""
    driver = make(2, "")
    present = Settings.parse(driver.node(1).config.read_text(), "quorate.toml")
    alone = msgspec.structs.replace(present, quorum=Quorum())
    with_arbiter = msgspec.structs.replace(
        alone, arbiters=(Arbiter(name="disk", kind="disk", options={"device": "/dev/sdx"}),)
    )
    for following in (alone, with_arbiter) if has_arbiter else (alone,):
        for node in (driver.node(1), driver.node(2)):
            node.conf.write_text(plan_reloads(node.conf.read_text(), present, following).final_text)
        run("ip", "netns", "exec", driver.node(1).namespace, "corosync-cfgtool", "-R")
        present = following
    driver.kill(2)
    assert driver.wait(says(driver, range(1, 2), range(1, 2), not has_arbiter), PATIENCE_SECONDS), told(driver)


@pytest.mark.skipif(
    any(shutil.which(name, path=PATH) is None for name in ("corosync-qnetd", "corosync-qdevice")),
    reason="apt-get install corosync-qdevice corosync-qnetd",
)
def test_a_quorum_device_gives_its_vote_to_one_of_two(make: Make) -> None:
    """The cut comes after both nodes have the device's vote, because an arbiter that has seen only one waits for the
    other.
    """
    driver = make(2, _DEVICE)
    assert driver.wait(lambda: all(driver.node(node).has_devices_vote() for node in (1, 2)), 60), told(driver)
    driver.partition((1,), (2,))

    def vetoes() -> list[bool]:
        latest = [views(driver, node)[-1] for node in (1, 2)]
        return [view.is_quorum_vetoed for node, view in zip((1, 2), latest, strict=True) if view.nodes == (node,)]

    assert driver.wait(lambda: sorted(vetoes()) == [False, True], 60), told(driver)
    assert [driver.node(node).device.poll() for node in (1, 2)] == [None, None]
    favoured = vetoes().index(False) + 1
    assert driver.cluster.arbiter is not None
    driver.cluster.arbiter.kill()
    # The ring is unchanged, but the veto changes.
    assert driver.wait(lambda: vetoes() == [True, True], 60), told(driver)
    view_ids = [view.id for view in views(driver, favoured)]
    assert all(former < later for former, later in itertools.pairwise(view_ids))


@pytest.mark.parametrize(("size", "left", "is_lifted"), [(2, 1, True), (3, 2, True), (3, 1, False)])
def test_a_cancelled_wait_lifts_the_veto_only_with_enough_votes(size: int, left: int, is_lifted: bool) -> None:
    nodes = range(1, left + 1)
    with contextlib.closing(CorosyncDriver(size, TOKEN_MS, "    two_node: 1\n" if size == 2 else "")) as driver:
        for conf in (driver.node(node).conf for node in nodes):
            conf.write_text(conf.read_text().replace("wait_for_all: 0", "wait_for_all: 1"))
        driver.start(*nodes)
        for node in nodes:
            driver.request(node, group.JoinRequest(incarnation=node))
        assert driver.wait(says(driver, nodes, nodes, True), 30), told(driver)
        driver.request(1, group.CancelWaitRequest())
        assert driver.wait(says(driver, nodes, nodes, False), 30 if is_lifted else 3) == is_lifted, told(driver)
