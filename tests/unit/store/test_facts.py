"""Tests for when the store counts the other node as off."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock, patch

import msgspec
import pytest

from quorate.base import frames
from quorate.host import clock
from quorate.host.arbiters.http import HttpAnswer, HttpClient
from quorate.host.secrets import SecretStore
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.secrets import MARK, Secret
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.store import won
from quorate.model.store.requests import UnavailableReply, unavailable_message
from quorate.model.words import in_words
from quorate.store.core.events import ManagerReport
from quorate.store.manager_follower import ANSWER_TIMEOUT_SECONDS, ManagerStatusFollower
from quorate.store.peer_evidence import peer_report
from quorate.store.wait_reason import store_wait_reason

from .status_helpers import status


def is_off(reply: StatusReply) -> bool:
    return peer_report(reply, "n2", is_power_fencing=lambda fence: fence.device in ("power", "manual")).is_off


def test_a_power_fence_device_and_an_operator_are_believed() -> None:
    assert is_off(status("down")) and is_off(status("down", "manual"))


@pytest.mark.parametrize(
    "reply",
    [
        status("down", "disks"),
        status("lapsed"),
        status("lost"),
        status("down", state="failed"),
        status("down", boot="b1"),
    ],
)
def test_no_other_state_counts_as_off(reply: StatusReply) -> None:
    assert not is_off(reply)


@pytest.mark.parametrize(
    ("presence", "is_maintenance", "words"),
    [
        ("lost", False, "n2 was lost and is being fenced (power)"),
        ("lost", False, "definitely off: stonith_admin --confirm n2"),
        ("lost", True, "maintenance mode, so it does not fence n2"),
        ("down", False, "not by a device that is known to cut its power"),
        ("lapsed", False, "the machine may still run. Start it again. Or power it off"),
        ("lapsed", False, "the poison pill of a quorum disk"),
        ("online", False, "its store does not answer"),
        ("holding", False, "its store has not announced that it is leaving"),
        ("left", False, "its store has not announced that it is leaving"),
    ],
)
def test_a_refused_client_learns_what_the_cluster_waits_for(presence: str, is_maintenance: bool, words: str) -> None:
    sentences = [say("manager.being-fenced", node=name, devices=("power",)) for name in ("n3", "n2")]
    waiting = [protocol.WaitReason(code="device", text="", localized_text=message) for message in sentences]
    because = store_wait_reason(
        msgspec.structs.replace(status(presence, state="pending"), wait_reasons=tuple(waiting)),
        "n2",
        is_off=False,
        is_maintenance=is_maintenance,
    )
    message = in_words(unavailable_message(UnavailableReply("not-off", subject="n2", because=because)))
    assert message.startswith("the store waits until n2 is known to be off") and words in message
    assert words not in in_words(unavailable_message(UnavailableReply("disk", subject="n2", because=because)))


class Asked(ManagerStatusFollower):
    """A status follower with a fake manager.

    `agents` are the agents of the configured devices, and `answers` says whether agents return their metadata. `silent`
    names one that does not. With `hangs`, that one does not even return an error.
    """

    def __init__(self, secret_store: SecretStore | None = None, /, **agents: str) -> None:
        super().__init__(Path("none"), "n2", lambda known: None, secret_store)
        self.agents, self.levels = agents, ""
        self.parameters: dict[str, object] = {}
        self.answers, self.times = True, 0
        self.silent, self.hangs = "", False

    async def _request(self, writer: object, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.Metadata):
            if request.agent == f"stonith:{self.silent}":
                if self.hangs:
                    raise TimeoutError
                return protocol.Reply(serial=1, rc=5)
            on = 'automatic="1"' if request.agent == "stonith:fence_scsi" else ""
            actions = f'<actions><action name="on" {on}/><action name="off"/></actions>'
            text = f'<resource-agent name="x"><parameters/>{actions}</resource-agent>'
            return protocol.Reply(serial=1, data=text.encode() if self.answers else None, rc=0 if self.answers else 5)
        self.times += 1
        pairs = "".join(
            f'<nvpair id="{name}" name="{name}" value="{value}"/>' for name, value in self.parameters.items()
        )
        attributes = pairs and f'<instance_attributes id="parameters">{pairs}</instance_attributes>'
        devices = "".join(
            f'<primitive id="{name}" class="stonith" type="{agent}">{attributes}</primitive>'
            for name, agent in self.agents.items()
        )
        data = (
            '<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/><nodes/>'
            f"<resources>{devices}</resources><constraints/><fencing-topology>{self.levels}</fencing-topology></configuration><status/></cib>"
        )
        return protocol.Reply(serial=1, data=data.encode())

    def learns(self, reply: StatusReply) -> bool:
        queries = partial(self._query_cib, None), partial(self._query_metadata, None)
        return asyncio.run(self._peer_evidence.evaluate(reply, *queries)).is_off


def test_the_query_for_maintenance_opens_no_file() -> None:
    """A disk that hangs would stop the store's event loop."""
    follower = Asked()
    follower._last_maintenance_query = (clock.now() - 60 * SECOND, True)
    with patch("builtins.open", side_effect=AssertionError("a file is opened")):
        assert not asyncio.run(follower._is_maintenance(None, status("lost")))
    assert follower.times == 1


def fenced(number: str, device: str) -> StatusReply:
    reply = status("down", device)
    return msgspec.structs.replace(reply, fences=(msgspec.structs.replace(reply.fences[0], id=number),))


def levels_of(levels: list[str]) -> str:
    return "".join(
        f'<fencing-level id="l{index}" index="{index}" target="n2" devices="{devices}"/>'
        for index, devices in enumerate(levels, 1)
    )


def test_a_device_that_gets_another_agent_is_queried_again() -> None:
    """Otherwise storage fencing would count as power fencing, and both nodes could continue."""
    follower = Asked(fencing="fence_ipmilan")
    assert follower.learns(fenced("1", "fencing"))
    follower.agents = {"fencing": "fence_scsi"}
    assert follower.learns(fenced("1", "fencing")) and not follower.learns(fenced("2", "fencing"))


@pytest.mark.parametrize(
    ("levels", "is_power"),
    [(["ipmi,disks"], True), (["disks"], False), (["ipmi", "disks"], False), (["ipmi,disks", "disks"], False)],
)
def test_a_level_of_several_devices_cuts_the_power_if_one_of_them_does(levels: list[str], is_power: bool) -> None:
    """The fencing record names only the last device."""
    follower = Asked(ipmi="fence_ipmilan", disks="fence_scsi")
    follower.levels = levels_of(levels)
    assert follower.learns(fenced("1", "disks")) is is_power


@pytest.mark.parametrize("hangs", [False, True])
@pytest.mark.parametrize(
    ("levels", "silent", "is_power"),
    [
        (["ipmi,other"], "fence_a", True),
        (["ipmi,other"], "fence_ipmilan", False),
        (["ipmi,other", "other"], "fence_a", False),
        (["ipmi,other", "pdu,other"], "fence_a", True),
    ],
)
def test_an_agent_without_metadata_hides_no_power_cut(
    levels: list[str], silent: str, is_power: bool, hangs: bool
) -> None:
    """Otherwise the store stays closed although the other node is off."""
    follower = Asked(ipmi="fence_ipmilan", pdu="fence_pdu", other="fence_a" if silent == "fence_a" else "fence_scsi")
    follower.levels = levels_of(levels)
    follower.silent, follower.hangs = silent, hangs
    assert follower.learns(fenced("1", "other")) is is_power
    follower.silent = ""
    assert follower.learns(fenced("1", "other"))  # what was unknown is queried again


@pytest.mark.parametrize(
    ("fields", "is_power"),
    [({"outlives_fencing": True}, False), ({"outlives_fencing": False}, True), ({}, True)],
    ids=["storage", "power", "0.3.0"],
)
def test_a_witness_is_asked_whether_it_cuts_the_power(tmp_path, monkeypatch, fields, is_power) -> None:
    nodes = [{"node": "n1"}, {"node": "n2", **fields}]
    refusal = HttpAnswer(status=429, body=b'{"error": "too-many"}')
    answer = HttpAnswer(status=200, body=msgspec.json.encode({"nodes": nodes}))
    monkeypatch.setattr(HttpClient, "ask", AsyncMock(side_effect=[TimeoutError, refusal, answer]))
    token = tmp_path / "token"
    token.touch(0o600)
    token.write_text("secret")
    follower = Asked(third="fence_quorate_witness")
    follower.parameters = {"url": "http://127.0.0.1", "insecure": "true", "cluster": "pair", "token_file": token}
    assert [follower.learns(fenced("1", "third")) for _ in range(3)] == [False, False, is_power]


def test_a_witness_is_asked_with_the_secret_parameters_of_its_device(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("quorate.store.witness.cuts_power", ask_witness := AsyncMock(return_value=True))
    secret_store = SecretStore(tmp_path / "secrets")
    follower = Asked(secret_store, third="fence_quorate_witness")
    follower.parameters = {"url": MARK}
    assert not follower.learns(fenced("1", "third"))
    secret_store.merge([Secret(resource="third", parameter="url", value="https://127.0.0.1", changed_at=1)])
    assert follower.learns(fenced("1", "third"))
    ask_witness.assert_called_once_with({"url": "https://127.0.0.1"}, "n2", None)


def test_a_confirmation_does_not_wait_for_a_silent_witness(monkeypatch) -> None:
    monkeypatch.setattr("quorate.store.witness.cuts_power", ask_witness := AsyncMock(return_value=None))
    reply = fenced("1", "third")
    reply = msgspec.structs.replace(reply, fences=reply.fences + fenced("2", MANUAL_DEVICE).fences)
    assert Asked(third="fence_quorate_witness").learns(reply)
    ask_witness.assert_not_called()


def test_unknowable_facts_are_queried_once_and_others_again() -> None:
    follower = Asked(power="fence_ipmilan")
    assert (
        not follower.learns(fenced("1", "deleted"))
        and not follower.learns(fenced("1", "deleted"))
        and follower.times == 1
    )
    follower.answers = False
    assert not follower.learns(fenced("2", "power"))
    follower.answers = True
    assert follower.learns(fenced("2", "power"))


def test_a_manager_that_is_not_in_the_cluster_knows_nothing() -> None:
    assert peer_report(StatusReply(serial=1), "n2", is_power_fencing=lambda _: True) == ManagerReport()


def test_the_next_manager_is_asked_at_once(tmp_path: Path) -> None:
    """The previous manager died with a request pending, perhaps together with the other node."""

    async def act() -> None:
        asked = asyncio.Queue[float]()

        async def die(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.read(1)
            asked.put_nowait(asyncio.get_running_loop().time())
            writer.close()

        async with await asyncio.start_unix_server(die, tmp_path / "manager.sock"):
            following = asyncio.create_task(
                ManagerStatusFollower(tmp_path / "manager.sock", "b", lambda known: None).run()
            )
            first, second = await asked.get(), await asked.get()
            assert second - first < ANSWER_TIMEOUT_SECONDS / 2
            following.cancel()

    asyncio.run(act())


def test_the_managers_learn_what_this_node_has_won(tmp_path: Path) -> None:
    """Only changes are sent, because a new manager may know the value already."""

    async def act() -> None:
        values = asyncio.Queue[str]()

        async def manage(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            value = "1,0,,"
            with contextlib.suppress(EOFError), contextlib.closing(writer):
                while True:
                    request = protocol.decode_request(await frames.read(reader, protocol.FRAME_BYTES_MAX))
                    answer: protocol.Answer = protocol.Reply(serial=request.serial)
                    if isinstance(request, protocol.AttributeQuery) and request.name == won.ATTRIBUTE:
                        known = protocol.AttributeValue(node="a", name=request.name, value=value)
                        answer = protocol.AttributeReply(serial=request.serial, values=(known,))
                    elif isinstance(request, protocol.AttributeSet):
                        assert request.private and request.name == won.ATTRIBUTE
                        value = request.value or ""
                        values.put_nowait(value)
                    writer.write(frames.frame(protocol.encode(answer)))

        async with await asyncio.start_unix_server(manage, tmp_path / "manager.sock"):
            follower = ManagerStatusFollower(tmp_path / "manager.sock", "b", lambda known: None)
            follower.set_holdings(won.WonKeysReport(won_keys=1))
            following = asyncio.create_task(follower.run())
            await asyncio.sleep(0)
            follower.set_holdings(won.WonKeysReport(won_keys=2, claims=1))
            assert await values.get() == "2,1,,"
            follower.set_holdings(won.WonKeysReport())
            assert await values.get() == "0,0,,"
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)

    asyncio.run(act())
