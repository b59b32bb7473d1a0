"""Imports modules in the supervisor, the parent process of a node, before it forks the other processes.

A fork that imports a module itself ends up with private copies of most memory pages: the import changes the reference
counts of existing names and types, and those counts are stored in the objects. So the modules of all forks are imported
first, and their pages stay shared.

There is a second reason to import early. A package upgrade replaces the files under a running node. A process that
imported modules after that would mix two versions.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import sys
import traceback
from collections.abc import Iterable
from pathlib import Path

from quorate.host import places
from quorate.host.process import memory
from quorate.model import settings
from quorate.model.arbiters import Nature

_SHARED_MODULES = (
    "asyncio",
    "concurrent.futures.thread",
    "encodings.ascii",
    "encodings.idna",
    "lxml.etree",
    "quorate.diagnosis.doctor",  # crm_mon imports this late, and a fresh tool server must not have to load it.
    "quorate.core.manager",
    "quorate.diagnosis.prediction.text",
    "quorate.core.scheduler.pipeline",
    "quorate.peer_requests.service",
    "quorate.host.agents",
    "quorate.host.manager.daemon",
    "quorate.host.scheduler.worker",
    "quorate.model.words.english.address",
    "quorate.model.words.english.addressing",
    "quorate.model.words.english.agents",
    "quorate.model.words.english.answers",
    "quorate.model.words.english.conf",
    "quorate.model.words.english.configuration",
    "quorate.model.words.english.errands",
    "quorate.model.words.english.failures",
    "quorate.model.words.english.flaws",
    "quorate.model.words.english.health",
    "quorate.model.words.english.keys",
    "quorate.model.words.english.losses",
    "quorate.model.words.english.machine",
    "quorate.model.words.english.manager",
    "quorate.model.words.english.mistakes",
    "quorate.model.words.english.patterns",
    "quorate.model.words.english.reasons",
    "quorate.model.words.english.refusals",
    "quorate.model.words.english.rules",
    "quorate.model.words.english.secrets",
    "quorate.model.words.english.settings",
    "quorate.model.words.english.slowness",
    "quorate.model.words.english.values",
    "quorate.model.words.english.warnings",
    "quorate.tools.backends.live",
    "quorate.tools.server.preloaded",
    "quorate.tools.server",
    "zoneinfo",
)
# These are imported late, because they are large and nothing waits for them.
CONSOLE_MODULES = (
    "quorate.peer_requests.console",
    "quorate.peer_requests.visitors.login_socket",
    "quorate.peer_requests.visitors.console_socket",
    "quorate.console.preloaded",
)

STORE_MODULES = ("quorate.store.process",)
ETCD_MODULES = ("quorate.store.etcd.process", "quorate.model.words.english.store")


def shared_modules(node_settings: settings.Settings) -> tuple[str, ...]:
    """Return the modules to import before forking."""
    # Each kind of arbiter (external tie-breaker) has a client module, except the kinds that only delay a failover.
    kinds = {arbiter.kind for arbiter in node_settings.arbiters if arbiter.nature is not Nature.POSTPONE}
    remotes = (
        ("quorate.host.remote.calls",) if _may_have_remotes(places.places(node_settings).state_dir / "cib") else ()
    )
    return (*_SHARED_MODULES, *(f"quorate.host.arbiters.{kind}" for kind in sorted(kinds)), *remotes)


def preload_modules(modules: Iterable[str]) -> None:
    """Import modules for the forks that follow.

    Garbage collection is off during the import, because it takes time and leaves gaps in memory pages. Each fork
    would allocate in those gaps, and so get private copies of the pages.
    """
    gc.disable()
    try:
        for module in modules:
            importlib.import_module(module)
        # Python 3.15 imports a module for its first traceback, which fails in a fork that has no free descriptor.
        traceback.format_exception(Exception())
    finally:
        memory.trim_heap()
        _clear_type_cache()
        gc.freeze()
        gc.enable()


def _clear_type_cache() -> None:
    """Clear Python's cache of attribute lookups.

    The cache holds references to the most recently used attribute names. When a fork evicts an entry, it decrements the
    name's reference count, which copies that memory page. From Python 3.12 on, such names have no reference count.
    """
    if sys.version_info < (3, 12):
        sys._clear_type_cache()


def preload_for_one_fork(modules: tuple[str, ...]) -> None:
    """Import modules for one fork. Errors are ignored: the fork imports them again, and its exit is logged if that
    fails.
    """
    if any(module not in sys.modules for module in modules):
        with contextlib.suppress(Exception):
            preload_modules(modules)


def _may_have_remotes(cib_dir: Path) -> bool:
    """Return whether the stored configuration or its journal mentions remote nodes."""
    for path in cib_dir.glob("*"):
        try:
            if b"remote" in path.read_bytes():
                return True
        except OSError:
            pass  # The manager has just deleted the file, or will report the problem itself.
    return False
