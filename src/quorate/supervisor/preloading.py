"""What the supervisor loads before it forks the other processes.

A fork that imports a module itself gets copies of most memory pages: each name and type that is there already is counted once more, and
the count is kept beside it. So the modules of all forks are loaded first, and their pages are shared.

An upgrade replaces the files under a running node. A scheduler that decides for the first time, or a manager that is started again, must
not mix two versions. This is the other reason to load early what is needed later.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import sys
from collections.abc import Iterable
from pathlib import Path

from quorate.host import places
from quorate.model import settings
from quorate.model.arbiters import Nature

_SHARED = (
    "asyncio",
    "concurrent.futures.thread",
    "encodings.ascii",
    "encodings.idna",
    "lxml.etree",
    "quorate.core.manager",
    "quorate.core.scheduler.actions.under_way",
    "quorate.core.scheduler.facts.configuration",
    "quorate.core.scheduler.facts.nodes",
    "quorate.core.scheduler.facts.bundles",
    "quorate.core.scheduler.facts.status",
    "quorate.core.scheduler.graph.futility",
    "quorate.core.scheduler.pipeline",
    "quorate.peer_requests.service",
    "quorate.host.agents",
    "quorate.host.manager.daemon",
    "quorate.host.scheduler.worker",
    "quorate.model.words.english.agents",
    "quorate.model.words.english.answers",
    "quorate.model.words.english.conf",
    "quorate.model.words.english.configuration",
    "quorate.model.words.english.errands",
    "quorate.model.words.english.flaws",
    "quorate.model.words.english.keys",
    "quorate.model.words.english.machine",
    "quorate.model.words.english.manager",
    "quorate.model.words.english.mistakes",
    "quorate.model.words.english.patterns",
    "quorate.model.words.english.reasons",
    "quorate.model.words.english.refusals",
    "quorate.model.words.english.rules",
    "quorate.model.words.english.secrets",
    "quorate.model.words.english.settings",
    "quorate.model.words.english.values",
    "quorate.model.words.english.warnings",
    "quorate.tools.preloaded",
    "quorate.tools.server",
    "zoneinfo",
)
CONSOLE = (
    "quorate.peer_requests.console",
    "quorate.peer_requests.visitors.login_socket",
    "quorate.peer_requests.visitors.console_socket",
    "quorate.console.preloaded",
)  # late: nothing waits for it, and it is large

STORE = ("quorate.store.process",)
ETCD = ("quorate.store.etcd.process", "quorate.model.words.english.store")


def shared_by(chosen: settings.Settings) -> tuple[str, ...]:
    """What is loaded before the forks."""
    kinds = {arbiter.kind for arbiter in chosen.arbiters if arbiter.nature is not Nature.POSTPONE}
    remotes = ("quorate.host.remote.calls",) if _may_have_remotes(places.places(chosen).state / "cib") else ()
    return (*_SHARED, *(f"quorate.host.arbiters.{kind}" for kind in sorted(kinds)), *remotes)


def load(modules: Iterable[str]) -> None:
    """Import modules for the forks that come next. No garbage is collected: that takes time, and each fork would fill the gaps in copies of
    its own."""
    gc.disable()
    try:
        for module in modules:
            importlib.import_module(module)
    finally:
        _forget_lookups()
        gc.freeze()
        gc.enable()


def _forget_lookups() -> None:
    """Clear Python's cache of attribute look-ups. Python keeps the names of attributes that it has looked up last. A fork that looks up
    others would release these, and copy the page of each one. From 3.12 on, nothing is counted in such names."""
    if sys.version_info < (3, 12):
        sys._clear_type_cache()


def load_late(modules: tuple[str, ...]) -> None:
    """Import modules for one fork. What is wrong with them is its own affair: it tries again, and its end is told."""
    if any(module not in sys.modules for module in modules):
        with contextlib.suppress(Exception):
            load(modules)


def _may_have_remotes(stored: Path) -> bool:
    """Whether the configuration that is stored there, or a change of it, speaks of remote nodes."""
    for path in stored.glob("*"):
        try:
            if b"remote" in path.read_bytes():
                return True
        except OSError:
            pass  # the manager has just dropped it, or will say what is wrong with it
    return False
