"""Votequorum's options and a quorum device on real Corosync: what it says comes through as a veto, and as nothing else.

`vetoed` is all that a view takes from votequorum; the rights are given by this stack's own quorum (`core/quorum`), which
counts its own votes (tests/unit/core/quorum). So an option that makes votequorum content with fewer nodes lifts its veto only.
"""

from __future__ import annotations

import itertools
import shutil
from collections.abc import Callable, Iterator

import msgspec
import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.engine import group
from quorate.model.settings import Quorum, Settings
from quorate.model.settings.corosync_change import plan_reloads

from . import real_corosync
from .engine_contract_cases import TOKEN, TOKEN_MS, views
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
    made: list[CorosyncDriver] = []

    def start(nodes: int, quorum: str) -> CorosyncDriver:
        driver = CorosyncDriver(nodes, TOKEN_MS, quorum)
        made.append(driver)
        if "device" in quorum:
            driver.cluster.start_arbiter()
        driver.start(*range(1, nodes + 1))
        for node in range(1, nodes + 1):
            driver.request(node, group.JoinRequest(incarnation=node))
        assert driver.wait(says(driver, range(1, nodes + 1), range(1, nodes + 1), False), 30), told(driver)
        for node in range(1, nodes + 1):
            if "device" in quorum:
                driver.node(node).start_device()  # not before: it ends at once where Corosync does not answer yet
        return driver

    yield start
    for driver in made:
        driver.close()


def says(driver: CorosyncDriver, at: range, nodes: range, vetoed: bool) -> Callable[[], bool]:
    """Each node of `at` is in a view of `nodes`, in which votequorum says no, or does not."""

    def check() -> bool:
        latest = [views(driver, node)[-1:] for node in at]
        return all(each and (each[0].nodes, each[0].is_quorum_vetoed) == (tuple(nodes), vetoed) for each in latest)

    return check


def told(driver: CorosyncDriver) -> str:
    return str({node.number: views(driver, node.number)[-1:] for node in driver.cluster.nodes})


@pytest.mark.parametrize("last_man_standing", [True, False])
def test_last_man_standing_lifts_the_veto_of_half(make: Make, last_man_standing: bool) -> None:
    """Four nodes lose one and then another: two of four are half, which only last_man_standing is content with."""
    options = "    last_man_standing: 1\n    last_man_standing_window: 500\n" if last_man_standing else ""
    driver = make(4, options)
    driver.kill(4)
    assert driver.wait(says(driver, range(1, 4), range(1, 4), False), 20 * TOKEN), told(driver)
    if last_man_standing:  # its window is over when votequorum expects the lost node's vote no more
        assert driver.wait(
            lambda: all(driver.node(node).quorum_says("Expected", "votes:", "3") for node in range(1, 4)), 30
        )
    driver.kill(3)
    assert driver.wait(says(driver, range(1, 3), range(1, 3), not last_man_standing), 20 * TOKEN), told(driver)


def test_auto_tie_breaker_vetoes_one_half_only(make: Make) -> None:
    driver = make(4, "    auto_tie_breaker: 1\n")
    driver.partition((1, 2), (3, 4))
    assert driver.wait(says(driver, range(1, 3), range(1, 3), False), 20 * TOKEN), told(driver)
    assert driver.wait(says(driver, range(3, 5), range(3, 5), True), 20 * TOKEN), told(driver)
    driver.heal()
    assert driver.wait(says(driver, range(1, 5), range(1, 5), False), 40 * TOKEN), told(driver)


@pytest.mark.parametrize("has_arbiter", [True, False])
def test_an_arbiter_that_is_added_lifts_the_veto_of_half(make: Make, has_arbiter: bool) -> None:
    """Of a pair that runs: Corosync reads its file again."""
    driver = make(2, "")
    present = Settings.parse(driver.node(1).config.read_text(), "quorate.toml")
    alone = msgspec.structs.replace(present, quorum=Quorum())
    helped = msgspec.structs.replace(
        alone, arbiters=(Arbiter(name="disk", kind="disk", options={"device": "/dev/sdx"}),)
    )
    for following in (alone, helped) if has_arbiter else (alone,):
        for node in (driver.node(1), driver.node(2)):
            node.conf.write_text(plan_reloads(node.conf.read_text(), present, following).final_text)
        run("ip", "netns", "exec", driver.node(1).namespace, "corosync-cfgtool", "-R")
        present = following
    driver.kill(2)
    assert driver.wait(says(driver, range(1, 2), range(1, 2), not has_arbiter), 20 * TOKEN), told(driver)


@pytest.mark.skipif(
    any(shutil.which(name, path=PATH) is None for name in ("corosync-qnetd", "corosync-qdevice")),
    reason="apt-get install corosync-qdevice corosync-qnetd",
)
def test_a_quorum_device_gives_its_vote_to_one_of_two(make: Make) -> None:
    """The cut comes when both nodes have the device's vote: an arbiter that has seen one of them only waits for the other."""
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
    assert driver.wait(lambda: vetoes() == [True, True], 60), told(driver)  # its ring is the same, its mind is not
    numbers = [view.id for view in views(driver, favoured)]
    assert all(former < later for former, later in itertools.pairwise(numbers))
