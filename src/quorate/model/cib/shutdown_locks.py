"""Record and keep the shutdown locks in the status section.

With the cluster option `shutdown-lock`, a resource that is stopped because its node shuts down waits for that node. The
scheduler decides which stops lock a resource. The lock is an attribute of the resource's history on that node, and its
value is the time of the shutdown. It stays when the rest of the history is erased.

Source: Pacemaker Explained, "Cluster Options".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from lxml import etree

from .document import Cib, Element, element_xpath
from .holdings import may_be_running
from .status import find_history, put_history
from .status_marks import SHUTDOWN_LOCK_META, is_awaiting_probe

if TYPE_CHECKING:
    from quorate.model.entries import HistoryCleared

LOCK_ATTRIBUTE = "shutdown-lock"  # An attribute of an `lrm_resource`.
# A new view searches the whole status once for each member, which `iterfind` would do in Python.
_histories_with_lock = element_xpath(f"lrm/lrm_resources/lrm_resource/@{LOCK_ATTRIBUTE}/..")
_KEPT_ATTRIBUTES = ("id", "type", "class", "provider", LOCK_ATTRIBUTE)


def update_lock(cib: Cib, node: str, resource: str, meta: Mapping[str, str]) -> None:
    """Set or remove the lock after an operation was recorded. `meta` has the operation's meta attributes."""
    history = find_history(cib, node, resource)
    if history is None:
        return
    if may_be_running(history):
        history.attrib.pop(LOCK_ATTRIBUTE, "")
    elif (lock_time := meta.get(SHUTDOWN_LOCK_META, "")).isdecimal():
        history.set(LOCK_ATTRIBUTE, lock_time)


def release_locks(cib: Cib, cleanup: HistoryCleared) -> bool:
    """Remove the locks that a cleanup ends, and return whether there were any.

    Only a refresh that names both the resource and the node ends a lock.
    """
    if cleanup.node is None or cleanup.resource is None:
        return False
    if not cleanup.history or cleanup.failures_only or cleanup.operation is not None:
        return False
    histories = [
        history for _, history in _locked_histories(cib, cleanup.node) if cleanup.applies_to(history.get("id", ""))
    ]
    for history in histories:
        del history.attrib[LOCK_ATTRIBUTE]
    return bool(histories)


@contextmanager
def keeping_locks(cib: Cib, node: str | None) -> Iterator[None]:
    """Restore the locks of a node, or of all nodes, after a block that may erase histories.

    A resource that may be running there afterwards is not locked again.
    """
    locks = [
        (name, {key: value for key in _KEPT_ATTRIBUTES if (value := history.get(key)) is not None})
        for name, history in _locked_histories(cib, node)
    ]
    yield
    for name, attributes in locks:
        history = find_history(cib, name, attributes["id"])
        if history is None:
            put_history(cib, name, etree.Element("lrm_resource", attributes))
        elif not may_be_running(history) and not is_awaiting_probe(history):
            history.set(LOCK_ATTRIBUTE, attributes[LOCK_ATTRIBUTE])


def _locked_histories(cib: Cib, node: str | None) -> Iterator[tuple[str, Element]]:
    for state in cib.status.iterchildren("node_state"):
        if node in (None, name := state.get("uname", "")):
            for history in _histories_with_lock(state):
                yield name, history
