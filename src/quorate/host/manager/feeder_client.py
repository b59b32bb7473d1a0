"""Connects the manager to the watchdog feeder, through shared memory.

The feeder is the process that feeds the watchdog. A node that runs services needs regular *renewals*, which are
confirmations from a majority that it is still a member. Without them the feeder stops, so that the node resets before
the others take over its services.

This module does three things for the manager's I/O-free state machine (the core):

- It publishes the *terms* (`FeederTerms`), which tell the feeder when it may feed the watchdog.
- It passes the feeder's reports back to the core.
- It refuses to start or promote a resource if the terms do not allow that at this moment, for example because the
  renewals are too old.
"""

from __future__ import annotations

import os
from collections.abc import Callable

import msgspec

from quorate.core import effects, events
from quorate.core.manager.feeder_terms import is_promise_covered_start, start_refusal_event
from quorate.host import clock
from quorate.host.places import Places
from quorate.host.shared_memory.shared_record import RecordReader, RecordWriter
from quorate.model.self_fencing.promises import FeederReport, FeederState, FeederTerms, Renewals


class FeederClient:
    """The manager's client of the watchdog feeder. It is idle until the core sets terms, which happens only if the
    cluster has a watchdog or an arbiter (an external tie-breaker).
    """

    def __init__(self, places: Places, post: Callable[[events.Outer], None]) -> None:
        self._post = post
        self._writer = RecordWriter(places.feeder_terms_file)
        self._state_reader = RecordReader(places.feeder_state_file, FeederState)
        self._renewals_reader = RecordReader(places.lease_renewals_file, Renewals)
        self._terms: FeederTerms | None = None
        self._last_report: FeederReport | None = None

    def set_terms(self, terms: FeederTerms) -> None:
        self._terms = terms
        self._writer.write(msgspec.structs.replace(terms, manager_pid=os.getpid()))

    def poll(self) -> None:
        """Pass the feeder's report to the core if it has changed."""
        state = self._state_reader.read() if self._terms is not None else None
        if state is not None and state.report != self._last_report:
            self._last_report = state.report
            self._post(events.FeederReported(report=state.report))

    def refuse_forbidden_start(self, effect: effects.RunAgent) -> bool:
        """Refuse a resource start that is not allowed now, and return whether it was refused. In that case the core
        gets a refusal event instead of the agent's exit.
        """
        refusal = self.check_start(effect)
        if refusal is not None:
            self._post(refusal)
        return refusal is not None

    def check_start(self, effect: effects.RunAgent) -> events.AgentExited | None:
        """Return the refusal event for a resource start that is not allowed now, and otherwise None."""
        if self._terms is None or not is_promise_covered_start(effect):
            return None
        return start_refusal_event(
            effect.key, self._terms, self._renewals_reader.read() or Renewals(), self._state_reader.read(), clock.now()
        )
