"""The three schedulers, and the cache of what they have answered."""

from __future__ import annotations

import hashlib
import pickle
import sqlite3
import zlib
from collections.abc import Callable, Iterable
from functools import cache, partial
from pathlib import Path
from typing import TypeVar

from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler import schedule
from quorate.model.graph import Graph
from tests import REPO_ROOT
from tests.campaigns.plan_checker import check_plan, parse_graph
from tests.machines.previous_scheduler import plan_with_previous
from tests.property.drawn.plans import PEER, run_pacemaker, without_live_marks
from tests.property.grid.cluster import Scheduler
from tests.property.grid.configuration import build_configuration
from tests.property.grid.play import Outcome, play
from tests.property.grid.table import OPTIONS, Cell
from tests.property.scheduler_helpers import NOW
from tests.releases import LAST_RELEASE

T = TypeVar("T")
_RIG = ("drawn/cluster.py", "drawn/plans.py", "grid/cluster.py", "grid/play.py", "grid/schedulers.py")


def _plan_with_quorate(cib: etree._Element) -> tuple[Graph, list[str]]:
    """The checker keeps every order. So it objects to an optional one that the plan has announced to give up."""
    result = schedule(cib, NOW)
    optional_ids = {order.get("id") for order in cib.iterfind("configuration/constraints/rsc_order[@kind='Optional']")}
    waived_ids = {message.object_id for message in result.messages if message.code == "order-waived"} & optional_ids
    objections = [str(violation) for violation in check_plan(cib, NOW, result.graph).violations]
    return result.graph, [text for text in objections if not any(text.endswith(f"({name}).") for name in waived_ids)]


def _plan_with_previous(cib: etree._Element) -> tuple[Graph, list[str]]:
    return plan_with_previous(etree.tostring(cib), NOW)[0], []


def _plan_with_pacemaker(store: Cache | None, cib: etree._Element) -> tuple[Graph, list[str]]:
    unmarked = without_live_marks(cib)
    unmarked.set("validate-with", "none")  # The schema would take more than half of the time.
    text = etree.tostring(unmarked)

    def ask() -> bytes:
        return run_pacemaker(text, NOW)[0]

    return _add_agents(store.recall((_identify("pacemaker"), text), ask) if store else ask()), []


def _add_agents(xml: bytes) -> Graph:
    """Return Pacemaker's graph with what only its execution needs."""
    graph, synapses = parse_graph(xml), []
    for synapse, element in zip(graph.synapses, etree.fromstring(xml).iterfind("synapse/action_set/*"), strict=True):
        agent = {
            f"resource_{name}": each.get(name)
            for each in element.iter("primitive")
            for name in ("class", "provider", "type")
        }
        synapses.append(
            replace(synapse, actions=(replace(synapse.actions[0], router_node=element.get("router_node"), **agent),))
        )
    return replace(graph, synapses=tuple(synapses))


QUORATE = Scheduler("quorate", _plan_with_quorate)
PREVIOUS = Scheduler("previous", _plan_with_previous)
PACEMAKER = Scheduler("pacemaker", partial(_plan_with_pacemaker, None), awaits_actions=True)


def _digest_files(files: Iterable[Path]) -> str:
    return hashlib.sha256(b"".join(file.read_bytes() for file in sorted(files))).hexdigest()


@cache
def _identify(name: str) -> str:
    """Return a text that changes with the code of a scheduler, or of the rig."""
    files = {
        "quorate": (REPO_ROOT / "src/quorate").rglob("*.py"),
        "pacemaker": PEER.parent.glob("root/usr/lib/*/libpacemaker.so.*"),
        "rig": (REPO_ROOT / "tests/property" / file for file in _RIG),
    }
    return LAST_RELEASE if name == "previous" else _digest_files(files[name])


class Cache:
    """Keeps outcomes and Pacemaker's plans by their input. Several processes and checkouts can share the directory."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._database = sqlite3.connect(directory / "answers.sqlite", isolation_level=None, timeout=60)
        self._database.executescript(
            "PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; CREATE TABLE IF NOT EXISTS answers (key PRIMARY KEY, answer)"
        )
        self._pacemaker = PACEMAKER._replace(plan=partial(_plan_with_pacemaker, self))

    def close(self) -> None:
        self._database.close()

    def recall(self, question: object, compute: Callable[[], T]) -> T:
        key = hashlib.sha256(repr(question).encode()).digest()
        if row := self._database.execute("SELECT answer FROM answers WHERE key = ?", (key,)).fetchone():
            return pickle.loads(zlib.decompress(row[0]))
        answer = compute()
        self._database.execute("REPLACE INTO answers VALUES (?, ?)", (key, zlib.compress(pickle.dumps(answer))))
        return answer

    def play(self, cell: Cell, scheduler: Scheduler) -> Outcome:
        configuration = etree.tostring(build_configuration(cell))
        question = (_identify(scheduler.name), _identify("rig"), cell, OPTIONS.get(cell.state), configuration)
        return self.recall(question, partial(play, cell, self._pacemaker if scheduler is PACEMAKER else scheduler))
