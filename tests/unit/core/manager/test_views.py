"""Tests that the manager's parts hold each other through protocols, and that their views are read-only."""

from __future__ import annotations

import ast
import re

import pytest

from quorate.core.arbitration.machine import Arbitration
from quorate.core.manager import Manager
from quorate.core.manager.router import PARTS
from quorate.core.recording.moments import decode_events, unpack_event
from quorate.core.recording.restoring import restore_manager
from tests import REPO_ROOT
from tests.unit.core.recording.decisions import IN_WAITS

from .views_helpers import find_parts, find_views, list_members, read_views

CORE = REPO_ROOT / "src/quorate/core"
ASSEMBLING_CODE = ("manager/machine.py", "manager/router.py", "manager/startup.py", "recording/")
# These modules create a part, or keep it for the manager.
OWNERS = {
    ("fencing/machine.py", "OwnCarrier"),
    ("manager/arbitration_inputs.py", "Arbitration"),
    ("manager/arbitration_inputs.py", "EngineRestarts"),
    ("manager/arbitration_inputs.py", "RestOfToken"),
    ("manager/cluster.py", "ReplicationMachine"),
    ("remotes/node.py", "Executor"),
}


def _find_homes(manager: Manager) -> dict[str, str]:
    """Return the file or directory to which each part's class belongs."""
    parts = find_parts(manager)
    del parts["ArbiterStateView"]  # It is a value, and a message has the same name.
    classes = {*PARTS.values(), *(type(part) for (part,) in parts.values()), *type(manager.replication).__mro__[:-1]}
    homes = {}
    for cls in classes:
        path = cls.__module__.split(".")[2:]
        has_own_package = len(path) > 1 and path[0] not in ("manager", "remotes")
        homes[cls.__name__] = f"{path[0]}/" if has_own_package else f"{'/'.join(path)}.py"
    return homes


def test_only_the_assembling_code_names_the_class_of_another_part() -> None:
    homes, uses = _find_homes(restore_manager(IN_WAITS["lapse"][0])), set()
    for file in CORE.rglob("*.py"):
        path, source = file.relative_to(CORE).as_posix(), file.read_text()
        foreign_names = {name for name, home in homes.items() if name in source and not path.startswith(home)}
        if not foreign_names or path.startswith(ASSEMBLING_CODE) or file.name == "__init__.py":
            continue
        for node in ast.walk(ast.parse(source)):
            name = node.name if isinstance(node, ast.alias) else getattr(node, "attr", "")
            if name in foreign_names:
                uses.add((path, name))
    assert uses == OWNERS, "annotate the part with a protocol: see core/parts.py"


def test_a_view_offers_no_assignment_no_mutable_container_and_no_effects() -> None:
    for view in find_views().values():
        assert not view.__annotations__, view
        for name, member in list_members(view).items():
            assert getattr(member, "fset", None) is None, (view, name)
            result = getattr(member, "fget", member).__annotations__["return"]
            assert not re.search(r"^None$|\b(list|dict|set|deque|Any|Effect|ManagerOutput)\b|For[A-Z]", result), (
                view,
                name,
            )


def test_no_member_of_a_view_changes_the_manager() -> None:
    read_members = set()
    for checkpoint, data in IN_WAITS.values():
        manager, events = restore_manager(checkpoint), decode_events(data)
        for event in events:
            manager.handle(unpack_event(event), event.at)
            if event is events[0] or event is events[-1]:
                read_members |= read_views(manager, event.at)
    assert read_members == {(name, member) for name, view in find_views().items() for member in list_members(view)}


def test_a_query_that_changes_its_part_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Arbitration, "grant_times", lambda self: self.set_renewal_interval(7))
    with pytest.raises(AssertionError, match="ArbitrationView changes"):
        read_views(restore_manager(IN_WAITS["lapse"][0]), 0)
