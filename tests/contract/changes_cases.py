"""Tests of settings changes on running engines.

test_changes.py and its Corosync counterpart both collect them, each with its own driver.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.model.engine import group
from quorate.model.settings.agreed import AgreedSettings
from tests.waiting import PATIENCE_SECONDS

from .driver import ChangingDriver
from .engine_contract_cases import are_in, delivered, lost, submit, views

PAIR, TRIO = (1, 2), (1, 2, 3)


class Talk:
    """A running cluster in which all managers keep sending messages while the settings change."""

    def __init__(self, driver: ChangingDriver, present: AgreedSettings) -> None:
        self.driver = driver
        self.present = present
        self.said = 0
        self.nodes: tuple[int, ...] = tuple(node.id for node in present.nodes)
        driver.configure(present)
        driver.start(*self.nodes)
        for node in self.nodes:
            driver.request(node, group.JoinRequest(incarnation=100 + node))
        assert driver.wait(are_in(driver, self.nodes, self.nodes), PATIENCE_SECONDS)
        self.seen = {node: len(views(driver, node)) for node in self.nodes}

    def speak(self) -> None:
        self.said += 1
        for node in self.nodes:
            submit(self.driver, node, self.said, b"%d/%d" % (node, self.said))

    def go_on(self, seconds: float) -> None:
        for _ in range(int(seconds / 0.05)):
            self.speak()
            self.driver.wait(lambda: False, 0.05)

    def change(self, following: AgreedSettings) -> None:
        """Give the new settings to one node after the other, and wait until each has accepted them."""
        self.present = msgspec.structs.replace(following, epoch=self.present.epoch + 1)
        for node in self.nodes:
            self.driver.request(node, group.ReconfigureRequest(settings=self.present))
            self.go_on(0.25)
        answer = group.ReconfigureReply(epoch=self.present.epoch, problem="")
        for node in self.nodes:
            assert self.driver.wait(lambda node=node: answers(self.driver, node)[-1:] == [answer], PATIENCE_SECONDS), (  # type: ignore[misc]
                answers(self.driver, node)
            )

    def check(self) -> None:
        """Assert that every message was delivered and that no view changed."""
        for node in self.nodes:
            is_whole = self.driver.wait(lambda node=node: _own(self.driver, node) == self.said, PATIENCE_SECONDS)  # type: ignore[misc]
            own, missed, seen = (
                _own(self.driver, node),
                lost(self.driver, node),
                views(self.driver, node)[self.seen[node] :],
            )
            assert is_whole and missed == [], (
                f"n{node} said {self.said} messages and got {own}; lost: {missed}; new views: {seen}"
            )
        for node in self.nodes:
            assert len(views(self.driver, node)) == self.seen[node], views(self.driver, node)

    def check_stayed(self) -> None:
        """Assert that nodes 1 and 2 were in every view, and lost no message unless the engine `has_doubts`."""
        for node in PAIR:
            assert all(set(PAIR) <= set(view.members) for view in views(self.driver, node)[self.seen[node] :])
            assert lost(self.driver, node) == [] or self.driver.has_doubts


def answers(driver: ChangingDriver, node: int) -> list[group.ReconfigureReply]:
    return [event for event in driver.events(node) if isinstance(event, group.ReconfigureReply)]


def _own(driver: ChangingDriver, node: int) -> int:
    return sum(event.sender == node for event in delivered(driver, node))


def test_a_node_is_added(driver: ChangingDriver) -> None:
    talk = Talk(driver, driver.settings(PAIR, (0,), driver.token_ms))
    talk.change(driver.settings(TRIO, (0,), driver.token_ms))
    talk.go_on(1)
    assert len(views(driver, 1)) == talk.seen[1]
    driver.configure(talk.present)
    driver.start(3)
    driver.request(3, group.JoinRequest(incarnation=103))
    while not are_in(driver, TRIO, TRIO)():
        talk.go_on(0.5)
    talk.check_stayed()


def test_a_node_is_removed(driver: ChangingDriver) -> None:
    """The node leaves the view and the others stay together. It is still running, if the engine tolerates that."""
    talk = Talk(driver, driver.settings(TRIO, (0,), driver.token_ms))
    talk.nodes = PAIR
    if driver.removes_stopped_nodes:
        driver.stop(3)
    talk.change(driver.settings(PAIR, (0,), driver.token_ms))
    while not are_in(driver, PAIR, PAIR)():
        talk.go_on(0.5)
    talk.check_stayed()


@pytest.mark.parametrize(
    ("former", "following"),
    [((0,), (0, 1)), ((0, 1), (1,)), ((0, 1), (0,))],
    ids=["added", "first removed", "second removed"],
)
def test_a_link_comes_or_goes(driver: ChangingDriver, former: tuple[int, ...], following: tuple[int, ...]) -> None:
    if driver.keeps_first_link and 0 not in following:
        pytest.skip("this engine keeps its first link")
    talk = Talk(driver, driver.settings(TRIO, former, driver.token_ms))
    talk.change(driver.settings(TRIO, following, driver.token_ms))
    talk.go_on(2)
    assert driver.wait(lambda: _links_up(driver, 1) == {f"link{number}" for number in following}, PATIENCE_SECONDS)
    talk.check()


def _links_up(driver: ChangingDriver, node: int) -> set[str]:
    driver.request(node, group.EngineStatusRequest())
    statuses = [event for event in driver.events(node) if isinstance(event, group.EngineStatus)]
    return {link.link for link in statuses[-1].links if link.up} if statuses else set()


def test_all_addresses_of_a_link_change(driver: ChangingDriver) -> None:
    talk = Talk(driver, driver.settings(TRIO, driver.least_links, driver.token_ms))
    talk.change(driver.settings(TRIO, driver.least_links, driver.token_ms, moved=True))
    talk.go_on(2)
    talk.check()


@pytest.mark.parametrize("times", [4, 0.5], ids=["longer", "shorter"])
def test_running_engines_take_a_changed_token(driver: ChangingDriver, times: float) -> None:
    token_ms = int(times * 2 * driver.token_ms)
    talk = Talk(driver, driver.settings(TRIO, (0,), 2 * driver.token_ms))
    talk.change(driver.settings(TRIO, (0,), token_ms))
    talk.go_on(3)
    talk.check()

    def counts_by_it() -> bool:
        driver.request(1, group.EngineStatusRequest())
        return any(isinstance(event, group.EngineStatus) and event.token_ms == token_ms for event in driver.events(1))

    assert driver.wait(counts_by_it, PATIENCE_SECONDS)


def test_settings_of_the_past_or_without_this_node_change_nothing(driver: ChangingDriver) -> None:
    talk = Talk(driver, driver.settings(TRIO, (0,), driver.token_ms))
    talk.change(talk.present)
    epoch = talk.present.epoch
    older = msgspec.structs.replace(driver.settings(TRIO, (0,), 4 * driver.token_ms), epoch=epoch - 1)
    driver.request(1, group.ReconfigureRequest(settings=older))
    assert driver.wait(lambda: len(answers(driver, 1)) == 2, PATIENCE_SECONDS)
    assert answers(driver, 1)[-1] == group.ReconfigureReply(epoch=epoch, problem="")
    without = msgspec.structs.replace(driver.settings((2, 3), (0,), driver.token_ms), epoch=epoch + 1)
    driver.request(1, group.ReconfigureRequest(settings=without))
    assert driver.wait(lambda: len(answers(driver, 1)) == 3, PATIENCE_SECONDS)
    assert answers(driver, 1)[-1].epoch == epoch and "not in these settings" in answers(driver, 1)[-1].problem
