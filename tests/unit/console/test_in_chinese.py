"""For common faults, Chinese pages contain no English sentences except for an agent's own output."""

from __future__ import annotations

import re
from collections.abc import Iterator
from html import escape
from typing import Any

import pytest
from lxml import etree
from msgspec.structs import replace

from quorate.console.cluster import Principal, RequestRefused
from quorate.console.reading.incidents import incident_records, timeline
from quorate.console.reading.resources import explain_placement
from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.console.values import Fault, Proof, TimeLine, Why
from quorate.core.events import AgentExited
from quorate.core.executor.results import exit_outcome
from quorate.model import entries
from quorate.model.cib.status_marks import localized_reason_attribute
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.incidents import FactKind
from quorate.model.messages.protocol import ArbiterState, FenceRecord, NodeLoss, StatusReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words, table, template_fields
from tests import incident_samples
from tests.console.standin import StandIn
from tests.entries import make_request

from .pages_helpers import CHINESE, page
from .readings_helpers import AT, FENCED, GONE, LOST, POWER, RUNNING, TAKEN_OVER, history, node, recorded, reply

AGENTS = "no route to host"  # an agent's own output
ENGLISH = re.compile(r"[A-Za-z']{2,}(?:[ ,:;]+[a-z']{2,}){2,}")
REQUEST = make_request(resource="server", provider="p", agent="a", operation="start")


class Seen(StandIn):
    """A cluster whose state the console derives from one status reply."""

    def __init__(self, given: StatusReply, proof: Proof | None = None) -> None:
        self.look = build_snapshot(given, LocalTime(AT + 60, UTC))
        super().__init__(build_console_status(self.look, {}))
        self.proof = proof

    async def explain_placement(self, who: Principal, resource: str) -> Why:
        explanation = explain_placement(self.look, resource)
        assert explanation is not None
        return explanation

    async def incident_timeline(self, who: Principal, name: str) -> TimeLine:
        return next(timeline(self.look, case) for case in incident_records(self.look) if case.incident.id == name)

    async def proofs(self, who: Principal) -> tuple[Proof, ...]:
        return (self.proof,) if self.proof is not None else ()


def english(tree: etree._Element) -> Iterator[str]:
    for element in tree.xpath("//title | //main//*[not(self::code)][not(ancestor-or-self::code)]"):
        for text in (element.text, *(child.tail for child in element)):
            if text and (match := ENGLISH.search(text.replace(AGENTS, ""))):
                yield match[0]


def read_all(cluster: Seen) -> list[str]:
    """Return the English texts on all Chinese pages that describe the cluster."""
    known = cluster.status_now
    paths = [
        "/",
        *(f"/incidents/{item.id}" for item in known.incidents),
        *(f"/nodes/{item.name}" for item in known.nodes),
    ]
    paths += [f"/resources/{item.id}" for top in known.resources for item in (top, *top.children)]
    return [f"{path}: {text}" for path in paths for text in english(page(cluster, path, headers=CHINESE))]


def failed(said: LocalizedText, rc: int = 1, op_status: int = 0) -> str:
    """Return a node state in which the start of `server` has failed."""
    record = recorded("server", "start", AT, rc=rc, status=op_status, reason=escape(in_words(said)))
    more = "".join(
        f'{name}="{escape(value)}" '
        for name, value in localized_reason_attribute(entries.localized_field(said)).items()
    )
    record = record.replace("exit-reason", f"{more}exit-reason")
    return node(1, POWER, history("ip", recorded("ip", "start", AT - 300)), history("server", record))


@pytest.mark.parametrize(
    "event",
    [
        AgentExited(key="k", rc=1, reason=AGENTS),
        AgentExited(key="k", rc=1, timed_out=True),
        AgentExited(key="k", rc=1, timed_out=True, reason=AGENTS),
        AgentExited(key="k", rc=1, timed_out=True, is_still_alive=True),
        AgentExited(key="k", rc=1, killed=True),
        AgentExited(key="k", rc=5, is_not_installed=True),
        AgentExited(
            key="k",
            rc=5,
            is_not_installed=True,
            localized_reason=say("reasons.agent-not-found", agent="ocf:p:a", file="p/a", folders=("/x",)),
        ),
        AgentExited(key="k", rc=3),
        AgentExited(key="k", rc=6),
    ],
)
def test_an_agent_that_has_failed(event: AgentExited) -> None:
    rc, op_status, sentence = exit_outcome(event, REQUEST)
    fact = incident_samples.action(100, FactKind.ACTION_FAILED, "start", "n1", reason_message=sentence)
    assert (
        read_all(Seen(reply(failed(sentence, rc, op_status), node(2), incidents=incident_samples.record_of(fact))))
        == []
    )


FAILED_THERE = say("reasons.stop-failed-why", resource="ip", why=say("reasons.exit-code-why", code="1", why=AGENTS))
CAUSES = (
    *(
        say(f"reasons.{name}")
        for name in ("gone", "unseen", "manager-gone", "not-joined", "demanded", "peer-gone", "peer-process")
    ),
    say("reasons.asked", user="anna"),
    FAILED_THERE,
)
RESULTS = (
    say(
        "reasons.step-reboot", device="power", why=say("reasons.late-after", seconds="60", option="pcmk_reboot_timeout")
    ),
    say(
        "reasons.several",
        reasons=(
            say("reasons.step-off", device="power", why=say("reasons.said-code", why=AGENTS, code=1)),
            say("reasons.not-on-list", device="ilo", node="n2"),
        ),
    ),
    say("reasons.no-device-for", node="n2"),
    say("reasons.executor-silent", node="n1"),
    say("reasons.ran-on"),
)


def fenced(cause: Sentence, result: Sentence | None = None) -> FenceRecord:
    fence = replace(FENCED, cause=in_words(cause), said_cause=cause)
    return (
        fence
        if result is None
        else replace(fence, state="failed", device="", reason=in_words(result), said_reason=result)
    )


def with_fencing(fence: FenceRecord) -> dict[str, Any]:
    """Return the fields of a status that has this fencing in its history and in its incident record."""
    loss, request, success, *_ = incident_samples.FAILOVER
    request = replace(request, reason_text=fence.cause, reason_message=fence.cause_message)
    failure = replace(
        success, kind=FactKind.FENCING_FAILED, reason_text=fence.reason, reason_message=fence.failure_message
    )
    return {
        "fences": (fence,),
        "incidents": incident_samples.record_of(loss, request, failure if fence.reason else success),
    }


@pytest.mark.parametrize("cause", CAUSES, ids=lambda cause: cause.code)
def test_a_node_that_is_fenced(cause: Sentence) -> None:
    assert (
        read_all(
            Seen(reply(TAKEN_OVER, node(2, state=GONE), presences=("online", "down"), **with_fencing(fenced(cause))))
        )
        == []
    )


@pytest.mark.parametrize("result", RESULTS, ids=lambda result: result.code)
def test_a_fencing_that_fails(result: Sentence) -> None:
    fence = fenced(say("reasons.gone"), result)
    assert (
        read_all(Seen(reply(RUNNING, node(2, state=LOST), presences=("online", "lost"), **with_fencing(fence)))) == []
    )


def test_an_arbiter_that_postpones_a_failover() -> None:
    """The arbiter's state carries the message code, so that any front end can translate it."""
    sentence = say("manager.postpones", nodes=("n2",))
    waits = ArbiterState(
        name="person", kind="manual", granted=False, detail=in_words(sentence), localized_detail=sentence
    )
    seen = replace(reply(RUNNING, node(2, state=LOST), presences=("online", "lost")), arbiters=(waits,))
    assert read_all(Seen(seen)) == []


def test_a_node_that_is_lost_without_fencing() -> None:
    loss = NodeLoss(
        node="n2",
        boot_id="boot-2-long",
        loss_number=1,
        lost_at=AT,
        decision="now",
        decided_by="anna",
        decided_at=AT + 5,
        presumed_off_at=AT + 6,
    )
    decision = incident_samples.of_n2(105, FactKind.FAILOVER_DECISION, reason_text="now", actor="anna")
    record = incident_samples.record_of(
        incident_samples.LOSS, decision, incident_samples.of_n2(106, FactKind.WAIT_EXPIRED)
    )
    status = reply(TAKEN_OVER, node(2, state=GONE), presences=("online", "lapsed"), losses=(loss,), incidents=record)
    assert read_all(Seen(status)) == []


def test_text_from_a_member_of_an_earlier_release_is_shown() -> None:
    old = reply(TAKEN_OVER, node(2, state=GONE), presences=("online", "down"), **with_fencing(FENCED))
    assert any("the node is gone without" in text for text in read_all(Seen(old)))


def every(part: str) -> Iterator[Sentence]:
    """Yield every sentence of a part of the catalog, with a value in each field."""
    for name, template in table("english", part).items():
        lists = {
            field
            for field in template_fields(template)
            if re.search(rf"{{{field}:(and|or|spaced|clauses|row|is\|are)}}", template)
        }
        yield Sentence(
            f"{part}.{name}", {field: ("n1", "n2") if field in lists else "n1" for field in template_fields(template)}
        )


def test_the_page_of_the_proof_has_no_english() -> None:
    faults = tuple(
        Fault(
            id=sentence.code,
            text=in_words(sentence),
            localized_text=sentence,
            why=in_words(sentence),
            localized_why=sentence,
            kind="node",
            verdict="stays-down",
        )
        for sentence in every("proving")
    )
    proof = Proof(state="done", began_at=AT, ended_at=AT, faults=faults)
    assert list(english(page(Seen(reply(RUNNING, node(2)), proof), "/proof", headers=CHINESE))) == []


@pytest.mark.parametrize("said", [*every("reasons")], ids=lambda said: said.code)
def test_a_refusal_has_no_english(said: Sentence) -> None:
    """Any reason in the catalog could be the cause of a refusal."""
    cluster = Seen(reply(RUNNING, node(2)))

    async def refuse(who: Principal) -> None:
        raise RequestRefused(409, "error", said, remedy=say("reasons.look"))

    cluster.status = refuse  # type: ignore[assignment, method-assign]
    assert list(english(page(cluster, "/", status=409, headers=CHINESE))) == []


@pytest.mark.parametrize("name", ["FAILOVER", "FAILED_FENCING", "BAD_CHANGE"])
def test_the_pages_of_recorded_incidents_are_in_chinese(name: str) -> None:
    cluster = Seen(reply(node(1), node(2), incidents=incident_samples.record_of(*getattr(incident_samples, name))))
    assert cluster.status_now.incidents and read_all(cluster) == []
