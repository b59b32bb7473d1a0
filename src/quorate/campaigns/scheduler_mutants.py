"""Mutants of the scheduler, which both the plan checker and the simulator must catch.

Each function returns the `mock` patches that introduce the wrong behaviour which its docstring describes.
"""

from __future__ import annotations

from typing import Any
from unittest import mock

from quorate.core.scheduler import pipeline
from quorate.core.scheduler.actions import probes
from quorate.core.scheduler.actions.updating import RelationUpdater


def single_ordering_pass() -> list[Any]:
    """The orderings are applied only once, so that a restart does not reach the top of several layers of clones."""
    return [mock.patch.object(RelationUpdater, "run", RelationUpdater.sweep)]


def probe_blocks_standing_promotion() -> list[Any]:
    """The probe of a joining node blocks a promotion that has already happened, so that its dependents stop."""
    return [mock.patch.object(probes, "_list_unpromoted", lambda rsc: [rsc])]


def migration_abandoned() -> list[Any]:
    """A new plan ignores where a migrating guest is going."""
    return [mock.patch.object(pipeline, "find_begun_migrations", lambda ws: {})]
