"""Tests for an exception that disables a node's store: what the failing process leaves behind, and what the two state
machines then exchange.
"""

from __future__ import annotations

import asyncio
import itertools
from pathlib import Path

import msgspec
import pytest

from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.model.store import requests as rq
from quorate.model.store.entries import ReplicaSet, StoreSnapshot
from quorate.store import faults
from quorate.store import service as module
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.clients import REQUEST_TIMEOUT_NS
from quorate.store.core.disabled import DisabledStore
from quorate.store.core.machine import Store
from quorate.store.core.table import KeyTable
from quorate.store.service import StoreService
from tests.unit.store.alone import Alone
from tests.unit.store.store_service_helpers import made

BOTH = ReplicaSet(1, ("d1", "d2"))


class Pair:
    """Two store state machines whose disk writes and messages complete at once."""

    def __init__(self) -> None:
        self.stores = {
            f"n{n}": Store(
                f"n{n}", f"n{3 - n}", f"b{n}", f"d{n}", StoreSnapshot(store_id=1, replica_set=BOTH), None, n, 0
            )
            for n in (1, 2)
        }
        self.now = 0
        self._answers: list[rq.StoreReply] = []
        self._views = itertools.count(1)
        self._run([(f"n{n}", ev.ManagerReport(boot=f"b{3 - n}", may_fail_over=True)) for n in (1, 2)])
        self.meet()

    def meet(self) -> None:
        view = ev.ViewStarted((next(self._views),), has_peer=True)
        self._run([(node, view) for node in self.stores])

    def disable_n1(self, crew: ReplicaSet = BOTH) -> None:
        self.stores["n1"] = DisabledStore("n1", "n2", "b1", "d1", crew, self.now)
        self.meet()

    def ask(self, node: str, request: rq.StoreRequest) -> rq.StoreReply:
        self._run([(node, ev.ClientRequest(1, request))])
        if not self._answers:
            self.wait(REQUEST_TIMEOUT_NS // SECOND)
        return self._answers.pop()

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now += SECOND
            self._run([(node, ev.Tick()) for node in self.stores])

    def _run(self, events: list[tuple[str, ev.Event]]) -> None:
        for node, event in events:
            for effect in self.stores[node].handle(event, self.now):
                if isinstance(effect, fx.SendStoreMessage):
                    events += [
                        (receiver, ev.MessageDelivered(effect.message, receiver == node)) for receiver in self.stores
                    ]
                elif isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles):
                    events.append((node, ev.WriteCompleted(effect.write_number)))
                elif isinstance(effect, fx.AnswerClient):
                    self._answers.append(effect.reply)


def fail(*_: object) -> None:
    raise ZeroDivisionError("a secret value")


def test_a_claim_of_a_disabled_store_stays_until_its_holder_releases_it() -> None:
    pair = Pair()
    assert pair.ask("n1", rq.ClaimRequest("job", holder="h")) == rq.ClaimStatus("job", "n1", is_held_by_requester=True)
    pair.disable_n1()
    assert pair.ask("n1", rq.ClaimRequest("job", holder="h")) == rq.UnavailableReply("leaving")
    pair.wait(60)
    assert pair.ask("n1", rq.ReleaseClaimRequest("job")) == rq.RefusedReply(code="held-by-command", subject="job")
    assert (
        pair.ask("n1", rq.ReleaseClaimRequest("job", "another"))
        == pair.ask("n2", rq.ClaimRequest("job"))
        == rq.ClaimStatus("job", "n1", is_held_by_requester=False)
    )
    assert pair.ask("n1", rq.ReleaseClaimRequest("job", "h")) == rq.ClaimStatus("job", "", is_held_by_requester=False)
    assert pair.ask("n2", rq.ClaimRequest("job")) == rq.ClaimStatus("job", "n2", is_held_by_requester=True)
    assert pair.ask("n1", rq.ReleaseClaimRequest("job")) == rq.ClaimStatus("job", "n2", is_held_by_requester=False)


@pytest.mark.parametrize(
    "request_",
    [
        rq.ReadRequest(b"/a"),
        rq.ClaimRequest("job"),
        rq.ListClaimsRequest(),
        rq.GrantLeaseRequest(1000),
        rq.RenewLeaseRequest(1),
    ],
)
def test_a_disabled_store_answers_nothing_from_its_empty_table(request_: rq.StoreRequest) -> None:
    pair = Pair()
    pair.disable_n1()
    assert pair.ask("n1", request_) == rq.UnavailableReply("disabled")


def test_the_other_node_stays_closed_if_the_disabled_store_had_continued_alone() -> None:
    pair = Pair()
    pair.disable_n1(ReplicaSet(2, ("d1",)))
    assert pair.ask("n2", rq.ClaimRequest("job")) == rq.UnavailableReply("may-be-old")
    assert pair.ask("n1", rq.ReleaseClaimRequest("job", "h")) == rq.UnavailableReply("disabled", may_take_effect=True)


def test_a_node_with_a_disabled_store_is_not_reported_as_leaving() -> None:
    assert (
        rq.unavailable_message(rq.UnavailableReply("leaving", because=say("store.disabled"))).code == "store.disabled"
    )


def test_a_machine_that_has_raised_handles_nothing_more(monkeypatch: pytest.MonkeyPatch) -> None:
    store = Alone()
    store.open()
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(KeyTable, "apply", fail)
        store.happens(ev.ClientRequest(1, rq.ClaimRequest("job")))
    with pytest.raises(RuntimeError):
        store.node.handle(ev.Tick(), clock.now())


class Exited(BaseException):
    """Raised when the process calls `os._exit`."""


@pytest.fixture
def service(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StoreService:
    def exit_(code: int) -> None:
        raise Exited(code)

    monkeypatch.setattr(module.os, "_exit", exit_)
    service = made()
    service._paths = msgspec.structs.replace(service._paths, run=tmp_path)
    service._store = Store("n1", "n2", "b1", "d1", StoreSnapshot(), None, seed=1, now=0)
    return service


@pytest.mark.parametrize(("owner", "method"), [(Store, "handle"), (StoreService, "_report_holdings")])
def test_an_exception_is_recorded_for_one_process_without_its_text(
    owner: type, method: str, service: StoreService, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    service._client_server = Alone().programs
    monkeypatch.setattr(owner, method, fail)
    with pytest.raises(Exited, match="70"):
        asyncio.run(service._disable_on_error(service._tick()))
    fault = faults.take_fault(tmp_path)
    assert (
        fault is not None
        and fault.cause.startswith("ZeroDivisionError in fail (test_disabled.py:")
        and "secret" not in fault.cause
    )
    assert faults.take_fault(tmp_path) is None


@pytest.mark.parametrize(("cpu_seconds", "codes"), [(3.0, [75, 75, 75, 70]), (0.0, [75, 75, 75, 75])])
def test_a_store_that_spins_repeatedly_is_disabled_and_a_frozen_one_is_not(
    cpu_seconds: float, codes: list[int], service: StoreService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module.time, "process_time", itertools.count(0.0, cpu_seconds).__next__)
    service._ticked_at = clock.now() - module.STALL_TIMEOUT_NS
    for code in codes:
        with pytest.raises(Exited, match=str(code)):
            service._exit_on_stall()
