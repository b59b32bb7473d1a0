"""The console gets no more for a user than that user may do, whatever it claims.

The peer RPC service talks to the real core here.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest

from quorate.console.cluster import Principal, RequestRefused, Scope
from quorate.console.live.visible_status import monotonic_seconds
from quorate.console.manager import LiveCluster
from quorate.console.values import Answer, Cleanup, Clear, ConsoleAction, Maintenance, Move, Run, Standby
from quorate.host.alerts.alert_links import incident_link
from quorate.host.web.access import token_hash
from quorate.model.alerts import AlertEvent
from quorate.model.messages import console_logins, protocol
from quorate.model.state.console import ApiToken, Book
from tests.unit.console.standing import BEGAN, Standing, cluster
from tests.unit.console.visiting import Courier
from tests.unit.core.manager.arbitration_inputs_helpers import PERSON
from tests.waiting import async_until

NEW = b'<primitive id="new" class="ocf" provider="heartbeat" type="anything"/>'
ADDED = protocol.CibChange(
    serial=1,
    request="x",
    kind="modify",
    section="resources",
    xml=b"<resources>%s</resources>" % NEW,
    allow_create=True,
    user="root",
)


def token(user: str, scope: Scope) -> ApiToken:
    return ApiToken(
        name=f"{user}-{scope}",
        user=user,
        scope=scope,
        sha256=token_hash(f"{user}-{scope}"),
        created_at=0,
        expires_at=9**12,
    )


BOOK = Book(
    key="k" * 64,
    url="https://n1:7480",
    tokens=tuple(
        token(*each)
        for each in (
            ("root", "read"),
            ("root", "operate"),
            ("root", "configure"),
            ("guest", "configure"),
            ("mover", "operate"),
        )
    ),
)


def proof(user: str, scope: Scope) -> str:
    return f"token {user}-{scope}"


def visitor(user: str, scope: Scope) -> Principal:
    return Principal(user, scope, credential=proof(user, scope))


@asynccontextmanager
async def live(standing: Standing, directory: Path) -> AsyncIterator[tuple[Courier, LiveCluster]]:
    courier = Courier(directory, lambda: BEGAN)
    courier.say(BOOK)
    manager = await asyncio.start_unix_server(standing.client, str(courier.where.manager_socket))
    door = await asyncio.start_unix_server(courier.porter.on_connection, str(courier.where.console_socket))
    live_cluster = LiveCluster(courier.where.console_socket)
    try:
        yield courier, live_cluster
    finally:
        await live_cluster.close()
        for server in (door, manager):
            server.close()
        standing.hang_up()
    assert courier.complaints == []


def run(standing: Standing, directory: Path, work: Callable[[Courier, LiveCluster], Awaitable[Any]]) -> None:
    async def inner() -> None:
        async with live(standing, directory) as (courier, live_cluster):
            await work(courier, live_cluster)

    asyncio.run(inner())


def test_the_console_itself_may_read_the_status_without_secrets(tmp_path: Path) -> None:
    backend = cluster(2)

    async def work(courier: Courier, found: LiveCluster) -> None:
        for request in (
            ADDED,
            protocol.FenceNodeRequest(serial=1, request="f", target="n2", action="off", user="root"),
            protocol.CibQuery(serial=1, user="root"),
            protocol.SettingsQuery(serial=1, user="root"),
        ):
            answer = await courier.ask(request)
            assert isinstance(answer, protocol.Reply) and answer.rc == 4, request
        answer = await courier.ask(protocol.StatusQuery(serial=7))
        assert isinstance(answer, protocol.StatusReply) and answer.cib is not None and answer.serial == 7
        assert b"s3cret" not in answer.cib and b'id="db"' in answer.cib

    run(backend, tmp_path, work)
    assert {type(request) for request in backend.asked} == {protocol.StatusQuery}


def test_a_request_has_the_rights_of_the_authenticated_user(tmp_path: Path) -> None:
    backend = cluster(2)
    patch = b'<diff format="2"><version><source admin_epoch="0" epoch="%d"/><target admin_epoch="0" epoch="%d"/></version>%s</diff>'

    async def work(courier: Courier, found: LiveCluster) -> None:
        async def rc(whose: str, request: protocol.Request) -> int:
            answer = await courier.ask(console_logins.ForwardedRequest(serial=3, proof=whose, request=request))
            assert getattr(answer, "serial", 3) == 3
            return int(getattr(answer, "rc", 0))

        epoch = backend.nodes.managers["n1"].state.cib.version.epoch
        change = b'<change operation="create" path="/cib/configuration/resources" position="2">%s</change>' % NEW
        adding = protocol.CibChange(
            serial=1, request="p", kind="patch", xml=patch % (epoch, epoch + 1, change), user="root"
        )
        for whose in (
            "",
            "token nobody",
            "session x.y",
            proof("root", "read"),
            proof("root", "operate"),
            proof("guest", "configure"),
        ):
            assert await rc(whose, adding) == 4, whose
        every = protocol.AttributeSet(serial=1, request="a", name="standby", value=None, pattern=True)
        assert await rc(proof("root", "operate"), every) == 4
        assert await rc(proof("root", "configure"), ADDED) == 4, "the console sends patches"
        assert await rc(proof("root", "configure"), msgspec.structs.replace(adding, forced=True)) == 4
        assert await rc(proof("root", "configure"), protocol.ShutdownRequest(serial=1, request="s")) == 4
        assert await rc(proof("root", "configure"), adding) == 0

    run(backend, tmp_path, work)
    assert backend.nodes.managers["n1"].state.cib.find_id("new") is not None


ACTS: tuple[ConsoleAction, ...] = (
    Standby(node="n2"),
    Standby(node="n2", on=False),
    Maintenance(),
    Maintenance(on=False),
    Maintenance(node="n2"),
    Maintenance(node="n2", on=False),
    Maintenance(resource="web"),
    Maintenance(resource="web", on=False),
    Move(resource="web", node="n2"),
    Clear(resource="web"),
    Move(resource="web", node="n2", minutes=5),
    Clear(resource="web"),
    Move(resource="web"),
    Clear(resource="web"),
    Run(resource="web", on=False),
    Run(resource="web"),
    Cleanup(resource="db"),
    Cleanup(),
)


def test_the_scope_operate_permits_each_action_and_nothing_else(tmp_path: Path) -> None:
    backend = cluster(2)
    backend.ran("db", "n1", "monitor", rc=1, at=BEGAN + 100, interval_ms=10_000)

    async def work(courier: Courier, found: LiveCluster) -> None:
        for act in ACTS:
            assert (await found.run_action(visitor("root", "operate"), act)).request_id, act
        assert (await found.run_action(visitor("mover", "operate"), Move(resource="web", node="n2"))).request_id
        document = await found.configuration(visitor("root", "configure"))
        operator = Principal(
            "root", "configure", credential=proof("root", "operate")
        )  # the console claims more than was proved
        for old, new in (
            (b'name="stonith-enabled" value="false"', b'name="stonith-enabled" value="true"'),
            (b'<acl_target id="guest">', b'<acl_target id="other">'),
            (b'type="Dummy"', b'type="anything"'),
        ):
            assert old in document
            change = await found.stage_change(operator, document.replace(old, new))
            with pytest.raises(RequestRefused, match="more of the configuration"):
                await found.commit_change(operator, change.id)

    run(backend, tmp_path, work)


def test_the_link_of_an_alert_gives_the_one_answer(tmp_path: Path) -> None:
    backend = cluster(3, PERSON)
    backend.nodes.views((1, 2), (3,))
    alert = AlertEvent(sequence=1, id="1", kind="node", at=0, wall=BEGAN, values={"node": "n3"})

    async def work(courier: Courier, found: LiveCluster) -> None:
        link_token = incident_link(BOOK, alert, BEGAN).partition("t=")[2]
        (incident,) = await found.incidents()
        (question,) = (await found.status(visitor("root", "read"))).questions
        who = Principal(
            "",
            incident=incident.id,
            credential=f"session {courier.judge.start_alert_session(link_token, incident.id).cookie}",
        )
        other = Principal(
            "",
            incident=incident.id,
            credential=f"session {courier.judge.start_alert_session(link_token, 'another').cookie}",
        )
        assert (await found.incident_timeline(who, incident.id)).questions
        for request in (
            protocol.FailoverDecisionRequest(serial=1, request="t", node="n2", decision="now"),
            ADDED,
            protocol.StatusQuery(serial=1),
        ):
            answer = await courier.ask(console_logins.ForwardedRequest(proof=who.credential, request=request))
            assert isinstance(answer, protocol.Reply) and answer.rc == 4
        assert (await found.run_action(other, Answer(question=question.id, word="no"))).request_id, (
            "it is about the node of the alert"
        )

    run(backend, tmp_path, work)


def test_requests_of_one_user_take_no_slots_from_another(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    backend = cluster(2)
    backend.ran("db", "n2", "start")  # leave work pending, so that requests that wait for it block
    monkeypatch.setattr("quorate.peer_requests.visitors.console_socket.REQUESTS_MAX", 2)

    async def work(courier: Courier, found: LiveCluster) -> None:
        wait = protocol.WaitIdle(serial=1, timeout_ms=600_000)
        waiting = [
            asyncio.create_task(
                courier.ask(console_logins.ForwardedRequest(proof=proof("guest", "configure"), request=wait))
            )
            for _ in range(2)
        ]
        await async_until(lambda: courier.porter._in_flight["guest", protocol.WaitIdle] >= 2)
        refused = await courier.ask(console_logins.ForwardedRequest(proof=proof("guest", "configure"), request=wait))
        assert isinstance(refused, protocol.Reply) and refused.rc == 11
        forwarded = console_logins.ForwardedRequest(
            proof=proof("guest", "configure"), request=protocol.StatusQuery(serial=1)
        )
        assert isinstance(await courier.ask(forwarded), protocol.StatusReply), "who waits can still look, and fence"
        root = console_logins.ForwardedRequest(proof=proof("root", "read"), request=protocol.StatusQuery(serial=1))
        assert isinstance(await courier.ask(root), protocol.StatusReply)
        for task in waiting:
            task.cancel()

    run(backend, tmp_path, work)


@pytest.mark.parametrize(
    ("pair", "are_there"),
    [
        (b'<nvpair id="e" name="enable-acl" value="true"/>', True),
        (b'<nvpair id="e" name="enable-acl" value="Yes"/>', True),
        (b'<nvpair id="e" name="enable-acl" value="false"/>', False),
        (b'<nvpair id="e" name="enable-acl" value="maybe"/>', False),
    ],
)
def test_enable_acl_is_read_without_the_other_options(pair: bytes, are_there: bool, tmp_path: Path) -> None:
    """A restricted operator may have filled the options with megabytes, and every user request makes this query."""
    backend = cluster(2)
    many = b"".join(b'<nvpair id="l-%d" name="batch-limit" value="1"/>' % number for number in range(500))
    backend.flush()
    backend.change(
        b'<crm_config><cluster_property_set id="o">%s%s</cluster_property_set></crm_config>' % (pair, many),
        "crm_config",
    )

    async def work(courier: Courier, found: LiveCluster) -> None:
        reply = await courier.ask(console_logins.AuthenticateRequest(proof=proof("guest", "configure")))
        assert isinstance(reply, protocol.Reply) and reply.data["is_restricted"] is are_there
        (question,) = [request for request in backend.asked if isinstance(request, protocol.CibQuery)]
        assert question.xpath is not None and "enable-acl" in question.xpath

    run(backend, tmp_path, work)


def test_an_expired_session_does_not_fail_the_requests_of_others(tmp_path: Path) -> None:
    """Users with the same view share one status query, which is made in the name of one of them."""

    async def work(courier: Courier, found: LiveCluster) -> None:
        gone = Principal("root", "read", credential="token that was revoked")
        for _ in range(3):
            queries = (
                found._viewer.status_for(who, monotonic_seconds()) for who in (gone, visitor("root", "read"), gone)
            )
            results = await asyncio.gather(*queries, return_exceptions=True)
            assert [type(result) for result in results] == [RequestRefused, protocol.StatusReply, RequestRefused]

    run(cluster(2), tmp_path, work)


def test_console_requests_cannot_exhaust_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A compromised console could otherwise make the kernel kill other processes."""
    backend = cluster(2)
    monkeypatch.setattr("quorate.peer_requests.visitors.console_socket.IN_FLIGHT_BYTES_MAX", 3_000_000)

    async def work(courier: Courier, found: LiveCluster) -> None:
        half = (1_000_000).to_bytes(4, "big") + b"x" * 70_000
        connections = [await asyncio.open_unix_connection(courier.where.console_socket) for _ in range(5)]
        for _, writer in connections:
            writer.write(half)
        reads = [asyncio.create_task(reader.read(1)) for reader, _ in connections]
        await async_until(lambda: sum(read.done() for read in reads) >= 2)
        ended = await asyncio.wait(reads, timeout=0.5)
        assert [len(tasks) for tasks in ended] == [2, 3], "there is room for three"
        assert isinstance(await courier.ask(protocol.StatusQuery(serial=1)), protocol.StatusReply)
        for _, writer in connections:
            writer.close()
        await async_until(lambda: not courier.porter._in_flight_bytes)

    run(backend, tmp_path, work)
