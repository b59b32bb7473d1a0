"""Tests that the node attributes for won keys follow the keys, even across a process restart or a manager that refuses
them.
"""

from __future__ import annotations

import asyncio

from quorate.model.store.won import INDEX_ATTRIBUTE
from quorate.store.holdings import PublishedKeys, attribute_names

LEADER = "service-main-leader"


class Manager:
    """A fake manager. `refused` names an attribute that cannot be set at the moment."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}
        self.refused = ""

    async def get(self, name: str) -> str:
        return self.values.get(name, "")

    async def set(self, name: str, value: str | None) -> bool:
        if name == self.refused:
            return False
        if value is None:
            self.values.pop(name, None)
        else:
            self.values[name] = value
        return True


def tell(shown: PublishedKeys, manager: Manager) -> dict[str, str]:
    asyncio.run(shown.publish(manager.get, manager.set))
    return manager.values


def test_a_key_has_a_name_that_rules_can_ask_for() -> None:
    assert attribute_names([b"/service/main/leader", b"/a b/\xff", b"/"]) == {LEADER, "a-b"}


def test_many_locks_do_not_push_out_the_leader() -> None:
    names = attribute_names([*(b"/locks/%d" % number for number in range(100)), b"/service/main/leader"])
    assert len(names) == 10 and LEADER in names


def test_no_key_becomes_a_command_to_the_cluster() -> None:
    keys = (
        b"/standby",
        b"/maintenance/",
        b"//shutdown",
        b"/terminate/\xff",
        b"/master/db",
        b"/fail/count/db",
        b"/fail-count/db",
    )
    assert attribute_names(keys) == frozenset()


def test_nothing_is_deleted_before_the_valid_state_is_known() -> None:
    manager = Manager()
    manager.values = {LEADER: "1", INDEX_ATTRIBUTE: LEADER}
    assert tell(PublishedKeys(), manager) == {LEADER: "1", INDEX_ATTRIBUTE: LEADER}


def test_an_attribute_comes_and_goes_with_its_key() -> None:
    shown, manager = PublishedKeys(), Manager()
    shown.desired_names = frozenset({LEADER})
    assert tell(shown, manager) == {LEADER: "1", INDEX_ATTRIBUTE: LEADER}
    shown.desired_names = frozenset()
    assert tell(shown, manager) == {}


def test_the_next_process_deletes_what_has_gone_meanwhile() -> None:
    """Otherwise the virtual IP would stay where the primary was."""
    manager = Manager()
    former = PublishedKeys()
    former.desired_names = frozenset({LEADER})
    tell(former, manager)
    later = PublishedKeys()
    later.desired_names = frozenset()
    assert tell(later, manager) == {}


def test_a_refused_attribute_is_retried() -> None:
    shown, manager = PublishedKeys(), Manager()
    shown.desired_names, manager.refused = frozenset({LEADER}), LEADER
    assert tell(shown, manager) == {INDEX_ATTRIBUTE: LEADER}
    manager.refused = ""
    assert tell(shown, manager) == {LEADER: "1", INDEX_ATTRIBUTE: LEADER}


def test_an_attribute_is_set_although_the_manager_was_lost_halfway() -> None:
    """Otherwise the primary would never get its virtual IP."""
    shown, manager = PublishedKeys(), Manager()
    shown.desired_names, manager.refused = frozenset({LEADER}), LEADER
    tell(shown, manager)
    shown.forget()
    manager.refused = ""
    assert tell(shown, manager) == {LEADER: "1", INDEX_ATTRIBUTE: LEADER}


def test_a_key_that_returns_during_a_failed_update_gets_its_attribute_back() -> None:
    shown, manager = PublishedKeys(), Manager()
    for names, refused in (({LEADER}, ""), (set(), INDEX_ATTRIBUTE), ({LEADER}, "")):
        shown.desired_names, manager.refused = frozenset(names), refused
        tell(shown, manager)
    assert manager.values == {LEADER: "1", INDEX_ATTRIBUTE: LEADER}
