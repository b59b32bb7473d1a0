"""Mutants (deliberate bugs) of `VolumeExport`, the state machine that routes clients' I/O on each of two storage
controllers. The storage simulation must catch each of them.

Each function returns the patches of one mutant, and its name, with hyphens, is the mutant's name on the command line.
Its decorator gives a description and the names of the scenarios that expose it. For example, `hold-without-end` queues
requests without a time limit, and the scenarios "move" and "between" must detect that.

Two controllers share a volume, and a holder process runs the volume export on each. While the volume moves between
them, a controller queues ("holds") its clients' requests. The controller that owns the disks exports ("lends") the
volume to its peer, the borrower. The borrower's export is "remote": it forwards requests to the owner.
"""

from __future__ import annotations

import functools
from typing import Any
from unittest import mock

import msgspec

from quorate.model.ids import SECOND
from quorate.storage.core import machine, steps
from quorate.storage.core.interface import CloseSessions, KernelState
from quorate.storage.core.machine import VolumeExport
from tests.campaigns.runner import ScenarioMutant, register_mutant

from .controller import Controller

BUGS: dict[str, ScenarioMutant] = {}
bug = functools.partial(register_mutant, BUGS)


@bug("queued requests are forwarded although a client was lost meanwhile", "long-hold")
def sent_on_late() -> list[Any]:
    return [mock.patch.object(Controller, "has_lost_client", lambda self: False)]


@bug("requests are held without a time limit", "move between")
def hold_without_end() -> list[Any]:
    return [mock.patch.object(VolumeExport, "_limit_hold", lambda self, now, is_flow_confirmed: None)]


@bug("an export that was remote waits for a move that was cancelled", "called-off")
def nobody_says() -> list[Any]:
    return [mock.patch.object(machine, "OWNER_RECHECK_DELAY_NS", 3600 * SECOND)]


@bug("a node that was frozen continues as if nothing had happened", "still-hold")
def standstill_unnoticed() -> list[Any]:
    return [mock.patch.object(VolumeExport, "_on_stall", lambda self, slept_ns, now: None)]


@bug("a controller that was frozen may keep writing through its peer", "far-path")
def borrower_trusted() -> list[Any]:
    original = VolumeExport._on_poll

    def on_poll(self: VolumeExport, event: Any) -> None:
        original(self, msgspec.structs.replace(event, borrower_silent=False))

    return [mock.patch.object(VolumeExport, "_on_poll", on_poll)]


@bug("the journal stays in write-back mode while it has only one copy", "mirror")
def write_back_alone() -> list[Any]:
    return [mock.patch.object(steps, "COPIES_FOR_WRITE_BACK", 1)]


@bug("a restarted holder process forwards queued requests without knowing their age", "long-hold")
def queue_trusted() -> list[Any]:
    original = VolumeExport.__init__

    def patched_init(self: VolumeExport, *args: Any, **kwargs: Any) -> None:
        original(self, *args, **kwargs)
        self.observations.must_close = False

    return [mock.patch.object(VolumeExport, "__init__", patched_init)]


@bug("clients are disconnected, but their queued requests are kept", "port between")
def left_overs_kept() -> list[Any]:
    original = steps._closing_step

    def closing_step(state: Any) -> Any:
        step = original(state)
        return step if isinstance(step, CloseSessions) else None

    is_closed = property(lambda self: not self.is_open)
    return [
        mock.patch.object(steps, "_closing_step", closing_step),
        mock.patch.object(KernelState, "is_closed", is_closed),
    ]


@bug("a remote export keeps lending the volume", "move")
def lends_on() -> list[Any]:
    original = steps._step_towards_remote
    return [
        mock.patch.object(
            steps, "_step_towards_remote", lambda owner, facts, known: original(owner, _without_lending(facts), known)
        ),
        mock.patch.object(
            steps,
            "_step_towards_hold",
            lambda me, owner, facts, known: _original_step_towards_hold(me, owner, _without_lending(facts), known),
        ),
    ]


_original_step_towards_hold = steps._step_towards_hold


def _without_lending(state: Any) -> Any:
    return msgspec.structs.replace(state, is_lending=False)
