"""Mutants of the self-fencing promises: each removes one part of a rule of docs/decisions/0500-self-fencing-promises.md."""

from __future__ import annotations

from typing import Any
from unittest import mock

from quorate.core.arbitration.machine import Arbitration
from quorate.core.manager.promise_records import PromiseRecords
from quorate.core.promises.choice import desired_promise
from quorate.model.promises import Promise

from .mutants import mutant


@mutant("rule 4: the survivors wait by their own present options, not by the lost node's promise", kinds="partition", recipes="lock-lapse")
def survivor_ignores_promise() -> list[Any]:
    def promise_of(self: Any, node: str) -> Promise:
        cluster = self._cluster
        record = cluster.promises.records.get(node)
        if record is None or record.is_assumed:
            return PromiseRecords.assumed(self, node)
        return desired_promise(cluster.state.cib, cluster.options, cluster.timing, node)

    return [mock.patch.object(PromiseRecords, "promise_of", promise_of)]


@mutant("rule 8: a node stays settled although it may have had the grant since", kinds="partition", recipes="lock-lapse")
def settled_across_grants() -> list[Any]:
    return [mock.patch.object(Arbitration, "may_be_overtaken", lambda self, now: False)]
