"""Tests of `quorate invite` and `quorate join`: their decisions, the protocol over loopback, and full runs."""

from __future__ import annotations

import asyncio
import io
import os
import re
import secrets
import signal
import stat
import struct
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import msgspec
import pytest
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from quorate.base import handshake
from quorate.cli import join
from quorate.cli import main as command
from quorate.cli.init import format_initial_config
from quorate.host.state.kept_settings import store_agreed_settings
from quorate.model.files import authkey
from quorate.model.messages import enrolment
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.words import LocalizedError
from quorate.tools.enrolment import channel, invite, keys
from quorate.tools.failure import CommandFailed, Exit
from tests.messages import pattern_of
from tests.ports import free_port

CODE = enrolment.new_code(secrets.choice)
CODES = {name: enrolment.new_code(secrets.choice) for name in ("n2", "n3")}
KEYS = (authkey.AuthKey(epoch=3, secret=b"s" * 32),)
PATIENCE = 60.0


def text(home: Path, cluster: str = "web", nodes: tuple[str, ...] = ("n1", "n2", "n3")) -> str:
    """Return the quorate.toml of n1. Node N has the address 127.0.0.N."""
    return format_initial_config(
        cluster=cluster,
        local_node="n1",
        members=[(name, [f"127.0.0.{name[1:]}"]) for name in nodes],
        serial_links=[],
        port=free_port(),
        token_ms=1000,
        baud=115200,
        paths={name: str(home / "old" / name) for name in ("key_file", "state_dir", "run_dir")},
    )


def test_a_code_is_read_however_it_is_typed() -> None:
    assert len(enrolment.CODE_ALPHABET) ** enrolment.CODE_LENGTH > 2**128
    plain = CODE.replace("-", "")
    assert enrolment.parse_code(CODE) == enrolment.parse_code(f" {plain.upper()} ") == plain.encode()
    for typed, sentence, text in (
        (
            plain[1:],
            say("enrolment.code-length", count=27, wanted=28),
            "the code has 27 letters and digits instead of 28; type all of it",
        ),
        (
            "0l" + plain,
            say("enrolment.no-letter", letters=("0", "l")),
            "0 l cannot occur in a code; type it as `quorate invite` shows it",
        ),
    ):
        with pytest.raises(LocalizedError) as refused:
            enrolment.parse_code(typed)
        assert refused.value.localized_message == sentence and str(refused.value) == text


def test_the_new_file_differs_in_its_own_lines_only(tmp_path: Path) -> None:
    old = text(tmp_path)
    new = enrolment.rewrite_for_node(old, {"node": "n2", "state_dir": '/a"b', "log_file": "/var/log/q"})
    one, other = Settings.parse(old, "old"), Settings.parse(new, "new")
    assert (other.node, other.state_dir, other.log_file) == ("n2", '/a"b', "/var/log/q")
    assert other.digest() == one.digest() and "# the only line that differs" in new
    with pytest.raises(LocalizedError, match=pattern_of("enrolment.other-form")):
        enrolment.rewrite_for_node(old.replace('node = "n1"', 'node = """n1"""'), {"node": "n2"})
    with pytest.raises(LocalizedError) as refused:
        enrolment.rewrite_for_node("cluster = 1\n", {"node": "n2"})
    assert refused.value.localized_message == say("enrolment.no-line-of-node")


def test_nodes_that_are_not_up_are_invited(tmp_path: Path) -> None:
    settings = Settings.parse(text(tmp_path), "quorate.toml")
    assert invite.nodes_to_invite(settings, (), set()) == ["n2", "n3"]
    assert invite.nodes_to_invite(settings, (), {"n1", "n2"}) == ["n3"]
    assert invite.nodes_to_invite(settings, ("n2", "n2"), {"n1", "n2"}) == ["n2"]
    for named, up, words in (
        (("n9",), {"n1"}, "n9 is not a node"),
        (("n1",), {"n1"}, "is this node"),
        ((), {"n2", "n3"}, "every other"),
    ):
        with pytest.raises(CommandFailed, match=words):
            invite.nodes_to_invite(settings, named, up)


def test_each_node_gets_the_key_once() -> None:
    invitation = invite.Invitation(["n2"])
    assert invitation.admit_node("n3") and not invitation.is_over
    assert invitation.admit_node("n2") == "" and not invitation.is_over
    assert "has fetched its files already" in invitation.admit_node("n2")


def offer(home: Path, cluster: str = "web") -> enrolment.InvitationSettings:
    known = tuple(authkey.fingerprint(key) for key in KEYS)
    return enrolment.InvitationSettings(text=text(home, cluster), invited_nodes=("n2", "n3"), key_fingerprints=known)


def wishes(home: Path, node: str = "", force: bool = False) -> join.JoinOptions:
    places = {
        "key_file": str(home / "new/authkey"),
        "state_dir": str(home / "new/lib"),
        "run_dir": str(home / "new/run"),
    }
    return join.JoinOptions(settings_path=home / "new/quorate.toml", node=node, path_overrides=places, force=force)


def test_a_machine_is_the_node_whose_address_it_has(tmp_path: Path) -> None:
    def node(*local: str, uname: str = "box", wish: str = "") -> str:
        return join.plan_join(offer(tmp_path), wishes(tmp_path, wish), local.__contains__, uname).settings.node

    assert node("127.0.0.3") == "n3"
    assert node("127.0.0.2", "127.0.0.3", uname="n2") == "n2"
    assert node(wish="n3") == "n3"
    for problem, words in (
        (lambda: node("127.0.0.2", "127.0.0.3"), r"addresses of n2 and n3; say which node it is with --node n2\|n3"),
        (lambda: node("127.0.0.1"), "has no address of n2 or n3"),
        (lambda: node(wish="n7"), "n7 is not a node of cluster web"),
    ):
        with pytest.raises(CommandFailed, match=words):
            problem()


@pytest.mark.parametrize(
    ("before", "after"), [({"settings", "removed"}, {"settings.old1", "removed.old1"}), ({"settings"}, {"settings"})]
)
def test_only_a_removed_node_joins_without_its_state(tmp_path: Path, before: set[str], after: set[str]) -> None:
    plan = join.plan_join(offer(tmp_path, "web"), wishes(tmp_path, "n2", False), lambda _: True, "n2")
    state_dir = tmp_path / "former-state"
    state_dir.mkdir()
    for name in before:
        (state_dir / name).touch()
    settings = msgspec.structs.replace(plan.settings, state_dir=str(state_dir), run_dir=str(tmp_path))
    plan = msgspec.structs.replace(plan, settings=settings)
    join.write_files(plan, authkey.format_key_file(KEYS), tmp_path / "new/quorate.toml")
    assert {path.name for path in state_dir.iterdir()} == after


@pytest.mark.parametrize(
    ("cluster_id", "awaited_nodes", "is_kept"),
    [("a", (), True), ("", (), True), ("a", ("n2",), False), ("b", (), False)],
)
def test_only_a_present_member_keeps_its_state(
    tmp_path: Path, cluster_id: str, awaited_nodes: tuple[str, ...], is_kept: bool
) -> None:
    invitation = msgspec.structs.replace(offer(tmp_path), cluster_id=cluster_id, awaited_nodes=awaited_nodes)
    stored = AgreedSettings.from_settings(Settings.parse(invitation.text, "quorate.toml"))
    (state_dir := tmp_path / "new/lib").mkdir(parents=True)
    store_agreed_settings(state_dir, msgspec.structs.replace(stored, cluster_id="a"))
    plan = join.plan_join(invitation, wishes(tmp_path, "n2"), lambda _: True, "n2")
    join.write_files(plan, authkey.format_key_file(KEYS), tmp_path / "new/quorate.toml")
    assert [path.name for path in state_dir.iterdir()] == ["settings" if is_kept else "settings.old1"]


def test_files_of_another_cluster_are_kept(tmp_path: Path) -> None:
    def plan(force: bool = False, cluster: str = "web") -> join.JoinPlan:
        return join.plan_join(offer(tmp_path, cluster), wishes(tmp_path, "n2", force), lambda _: True, "n2")

    target, key = tmp_path / "new/quorate.toml", tmp_path / "new/authkey"
    join.write_files(plan(), authkey.format_key_file(KEYS), target)
    assert [stat.S_IMODE(path.stat().st_mode) for path in (target, key)] == [0o644, 0o600]
    plan()  # files of the same cluster may be fetched again
    with pytest.raises(CommandFailed, match="quorate.toml belongs to cluster web: --force") as caught:
        plan(cluster="shop")
    assert caught.value.code == Exit.EXISTS
    before = target.read_text()
    forced = plan(cluster="shop", force=True)
    assert forced.replaced_settings is not None and forced.replaced_settings.cluster == "web"
    join.write_files(forced, authkey.format_key_file(KEYS), target)
    assert (tmp_path / "new/quorate.toml.old").read_text() == before and 'cluster = "shop"' in target.read_text()

    target.unlink()
    key.write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=b"x" * 32)]))
    with pytest.raises(CommandFailed, match="authkey holds another key"):
        plan()
    target.write_text("nonsense")
    with pytest.raises(CommandFailed, match="is not a usable configuration; .*another key"):
        plan()


def test_corosyncs_key_and_file_come_along(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    both = tmp_path / "old", tmp_path / "new"
    for place in both:
        place.mkdir()
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(both[0] / "corosync.conf"))
    (both[0] / "corosync.conf").write_text(f"totem {{\n    keyfile: {both[0]}/authkey\n}}\n")
    (both[0] / "authkey").write_bytes(bytes(range(256)))
    settings = Settings.parse(text(tmp_path).replace("token_ms", 'engine = "corosync"\ntoken_ms', 1), "")
    taken = keys.load_transfer_key(settings)
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(both[1] / "corosync.conf"))
    assert keys.installed_fingerprints(settings) == ()
    join.write_files(join.JoinPlan(settings=settings, text="x"), taken.text, tmp_path / "quorate.toml")
    assert (both[1] / "authkey").read_bytes() == bytes(range(256)) and keys.installed_fingerprints(
        settings
    ) == taken.fingerprints
    assert stat.S_IMODE((both[1] / "authkey").stat().st_mode) == 0o400
    assert corosync_conf.check_conf((both[1] / "corosync.conf").read_text(), settings) == []
    with pytest.raises(ValueError, match="not a Corosync key"):
        keys.engine_files(settings, "%")


def test_a_clock_years_off_is_set_first() -> None:
    offered = enrolment.InvitationSettings(text="", invited_nodes=(), key_fingerprints=(), wall_ms=1_800_000_000_000)
    join.check_clock(offered, offered.wall_ms + 60_000)
    with pytest.raises(CommandFailed, match="clock is 5 years behind the cluster's; set it"):
        join.check_clock(offered, offered.wall_ms - 5 * 31_556_952_000)
    # An older version sends no time.
    join.check_clock(enrolment.InvitationSettings(text="", invited_nodes=(), key_fingerprints=()), 0)


class Both:
    """One invitation on loopback, with its output and the joining side."""

    def __init__(self, home: Path, waiting: list[str], *, seconds: float = PATIENCE) -> None:
        self.home = home
        self.port = free_port()
        self.said: list[str] = []
        self.invitation = invite.Invitation(waiting)
        self._seconds = seconds
        self._ready = asyncio.Event()

    async def run(self, visits: Callable[[], Awaitable[None]]) -> None:
        settings = Settings.parse(text(self.home), "")
        guests = [
            invite.Invitee(
                name=name, code=enrolment.parse_code(CODES[name]), addresses=invite.node_addresses(settings, name)
            )
            for name in self.invitation.waiting_nodes
        ]
        listener = invite.InvitationServer(
            self.invitation, guests, text(self.home), keys.to_transfer_key(KEYS), self.said.append
        )
        serving = asyncio.create_task(
            listener.serve(["127.0.0.1"], self.port, self._seconds, lambda _: self._ready.set())
        )
        await self._ready.wait()
        await visits()
        await serving

    async def fetch(self, node: str, code: str = "", force: bool = False) -> join.JoinPlan:
        code = code or CODES[node]
        wish = wishes(self.home, node, force)

        def decide(offered: enrolment.InvitationSettings) -> join.JoinPlan:
            return join.plan_join(offered, wish, lambda _: True, "box")

        return await join.fetch_files("127.0.0.1", self.port, enrolment.parse_code(code), decide, wish.settings_path)


def test_a_node_fetches_its_files_once(tmp_path: Path) -> None:
    async def run() -> Both:
        both = Both(tmp_path, ["n2", "n3"])

        async def visits() -> None:
            assert (await both.fetch("n2")).settings.node == "n2"
            with pytest.raises(CommandFailed, match="has fetched its files already"):
                await both.fetch("n2")
            await both.fetch("n3")

        await both.run(visits)
        return both

    both = asyncio.run(run())
    # From its configured address.
    assert both.invitation.is_over and "n2 (127.0.0.2) has its files" in both.said
    assert authkey.parse_key_file((tmp_path / "new/authkey").read_text(), "") == KEYS
    assert 'node = "n3"' in (tmp_path / "new/quorate.toml").read_text()


def test_a_code_is_good_for_one_node(tmp_path: Path) -> None:
    async def run() -> Both:
        both = Both(tmp_path, ["n2", "n3"])

        async def visits() -> None:
            with pytest.raises(CommandFailed, match="this code is good for n2, not for n3"):
                await both.fetch("n3", CODES["n2"])
            await both.fetch("n2")
            await both.fetch("n3")

        await both.run(visits)
        return both

    assert asyncio.run(run()).invitation.format_missing_nodes() == ""


def test_a_code_is_good_at_the_address_of_its_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Someone who has seen the code gets nothing from another address, and the node can still use it afterwards."""

    async def run() -> Both:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            with monkeypatch.context() as elsewhere:
                elsewhere.setattr(join, "is_local_address", lambda address: False)
                with pytest.raises(CommandFailed, match=r"good for n2 at 127\.0\.0\.2 only"):
                    await both.fetch("n2")
            assert not (tmp_path / "new").exists()
            await both.fetch("n2")

        await both.run(visits)
        return both

    assert "127.0.0.1: has the code of n2, but is not 127.0.0.2" in asyncio.run(run()).said[0]


def test_idle_connections_lock_out_no_node(tmp_path: Path) -> None:
    async def run() -> bool:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            silent = [await asyncio.open_connection("127.0.0.1", both.port) for _ in range(3 * invite.CONNECTIONS_MAX)]
            await both.fetch("n2")
            for _, stream in silent:
                stream.close()

        await both.run(visits)
        return (tmp_path / "new").exists()

    assert asyncio.run(run()), "n2 has got its files"


def test_some_wrong_codes_end_the_invitation(tmp_path: Path) -> None:
    async def run() -> Both:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            for _ in range(invite.WRONG_CODES_MAX):
                with pytest.raises(CommandFailed, match="has not accepted the code") as caught:
                    await both.fetch("n2", enrolment.new_code(secrets.choice))
                assert caught.value.code == Exit.INSUFFICIENT_PRIV

        await both.run(visits)
        with pytest.raises(CommandFailed, match="cannot be reached"):
            await both.fetch("n2")
        return both

    both = asyncio.run(run())
    assert both.invitation.waiting_nodes == ["n2"] and not (tmp_path / "new").exists()
    assert both.said[0] == "127.0.0.1: wrong code (1 of 5, then the invitation ends)"


def test_an_invitation_expires(tmp_path: Path) -> None:
    async def run() -> Both:
        both = Both(tmp_path, ["n2"], seconds=0.01)

        async def visits() -> None:
            pass

        await both.run(visits)
        with pytest.raises(CommandFailed, match="cannot be reached"):
            await both.fetch("n2")
        return both

    assert asyncio.run(run()).invitation.waiting_nodes == ["n2"]


def test_an_idle_connection_is_closed_when_the_invitation_ends(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def run() -> bytes:
        both = Both(tmp_path, ["n2"])
        received: list[bytes] = []

        async def visits() -> None:
            reader, writer = await asyncio.open_connection("127.0.0.1", both.port)
            await both.fetch("n2")
            received.append(await reader.read())
            writer.close()

        await both.run(visits)
        return b"".join(received)

    assert asyncio.run(run()) == b"" and not caplog.records


def test_garbage_is_disconnected_and_gets_nothing(tmp_path: Path) -> None:
    async def knock(port: int, data: bytes) -> bytes:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(data)
        try:
            return await reader.read()
        finally:
            writer.close()

    async def run() -> Both:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            assert await knock(both.port, b"GET / HTTP/1.1\r\n" + bytes(40)) == b""
            hello = handshake.Initiator(channel.PROTOCOL_ID, handshake.Secret(enrolment.parse_code(CODES["n2"]))).hello
            answer = await knock(both.port, hello + struct.pack(">I", enrolment.REQUEST_BYTES_MAX + 1))
            assert len(answer) == len(hello)  # only the hello, and then EOF
            await both.fetch("n2")

        await both.run(visits)
        return both

    both = asyncio.run(run())
    assert "does not use this version's invitation protocol" in both.said[0] and "a frame of 1025 bytes" in both.said[1]
    assert both.invitation.wrong_code_count == 0


def test_an_inviter_without_the_code_is_rejected(tmp_path: Path) -> None:
    """Another program at the address echoes what it receives, and none of it is accepted."""

    over = asyncio.Event()

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.readexactly(handshake.HELLO_BYTES))
        writer.write(await reader.read(4096))
        writer.close()
        await writer.wait_closed()
        over.set()

    async def run() -> None:
        both = Both(tmp_path, ["n2"])
        async with await asyncio.start_server(echo, "127.0.0.1", both.port):
            with pytest.raises(CommandFailed, match="does not know the code; nothing was written"):
                await both.fetch("n2")
            await over.wait()

    asyncio.run(run())
    assert not (tmp_path / "new").exists()


def opened_with(code: bytes, joiner: bytes, inviter: bytes) -> bytes:
    """Decrypt as much of the inviter's recorded messages as the code alone allows.

    Up to version 0.1.0, the keys were derived from the code and two nonces that were sent in the clear.
    """
    nonces = inviter[16:48] + joiner[16:48]
    key = AESGCM(HKDF(SHA256(), 32, nonces, b"quorate enrolment 1\0invites").derive(code))
    plaintext, at = b"", 48
    for number in range(1, 10):
        size = int.from_bytes(inviter[at : at + 4], "big")
        with suppress(InvalidTag, ValueError):
            plaintext += key.decrypt(number.to_bytes(12, "big"), inviter[at + 4 : at + 4 + size], None)
        at += 4 + size
    return plaintext


def test_a_recorded_invitation_cannot_be_decrypted_with_the_code_later(tmp_path: Path) -> None:
    async def run() -> tuple[bytes, bytes]:
        both = Both(tmp_path, ["n2"])
        recorded, over = {"joiner": b"", "inviter": b""}, asyncio.Event()

        async def pass_on(who: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            while data := await reader.read(65536):
                recorded[who] += data
                writer.write(data)
            writer.close()
            await writer.wait_closed()

        async def record(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            there = await asyncio.open_connection("127.0.0.1", both.port, local_addr=("127.0.0.2", 0))
            await asyncio.gather(pass_on("joiner", reader, there[1]), pass_on("inviter", there[0], writer))
            over.set()

        async def visits() -> None:
            wish = wishes(both.home, "n2")
            async with await asyncio.start_server(record, "127.0.0.1", 0) as wire:
                port = wire.sockets[0].getsockname()[1]
                code = enrolment.parse_code(CODES["n2"])
                await join.fetch_files(
                    "127.0.0.1",
                    port,
                    code,
                    lambda offered: join.plan_join(offered, wish, lambda _: True, "box"),
                    wish.settings_path,
                )
                await over.wait()

        await both.run(visits)
        return recorded["joiner"], recorded["inviter"]

    joiner, inviter = asyncio.run(run())
    code = enrolment.parse_code(CODES["n2"])
    assert (tmp_path / "new/authkey").exists() and len(inviter) > 500
    assert authkey.format_key_file(KEYS).encode() not in opened_with(code, joiner, inviter)
    # Nothing is left to decrypt it with, because each handshake with the same code uses a new key.
    again = handshake.Initiator(channel.PROTOCOL_ID, handshake.Secret(code))
    with pytest.raises(handshake.AuthenticationError):
        again.finish(inviter[: handshake.HELLO_BYTES])


def test_another_protocol_version_gets_no_key(tmp_path: Path) -> None:
    async def run() -> tuple[Both, bytes]:
        both = Both(tmp_path, ["n2"])
        answers = []

        async def visits() -> None:
            reader, writer = await asyncio.open_connection("127.0.0.1", both.port, local_addr=("127.0.0.2", 0))
            writer.write(b"quorate-enrol-9\n")
            answers.append(await reader.read())
            writer.close()
            await both.fetch("n2")  # the code is still valid

        await both.run(visits)
        return both, answers[0]

    both, answer = asyncio.run(run())
    assert answer == b"" and both.invitation.wrong_code_count == 0
    assert "does not use this version's invitation protocol" in both.said[0]


def test_an_inviter_that_closes_at_once_is_not_asked_for_the_key(tmp_path: Path) -> None:
    async def close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(48)
        writer.close()

    async def run() -> None:
        both = Both(tmp_path, ["n2"])
        async with await asyncio.start_server(close, "127.0.0.1", both.port):
            with pytest.raises(CommandFailed, match="the invitation is over, or it has another version") as caught:
                await both.fetch("n2")
            assert caught.value.code == Exit.PROTOCOL

    asyncio.run(run())
    assert not (tmp_path / "new").exists()


def test_an_objection_of_the_joining_node_is_shown_on_both_sides(tmp_path: Path) -> None:
    async def run() -> Both:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            for wrong in ("n9", "ü" * 2000):
                with pytest.raises(CommandFailed, match=f"{wrong} is not a node"):
                    await both.fetch(wrong, CODES["n2"])
            await both.fetch("n2")  # the code is still valid

        await both.run(visits)
        return both

    lines = asyncio.run(run()).said
    lines = [line for line in lines if "but is not" not in line]
    assert "has not taken the files: n9 is not a node" in lines[0] and "has not taken the files: üü" in lines[1]


def test_a_write_error_is_shown_on_both_sides(tmp_path: Path) -> None:
    (tmp_path / "new/authkey").mkdir(parents=True)

    async def run() -> Both:
        both = Both(tmp_path, ["n2"])

        async def visits() -> None:
            with pytest.raises(CommandFailed, match="new/authkey cannot be written .*invite this node again"):
                await both.fetch("n2", force=True)

        await both.run(visits)
        return both

    both = asyncio.run(run())
    assert (
        "n2 (127.0.0.2) was sent its files, but" in both.said[-1]
        and "n2 did not get" in both.invitation.format_missing_nodes()
    )
    assert not (tmp_path / "new/quorate.toml").exists()


@contextmanager
def quorate(home: Path, *arguments: str, **more: Any) -> Iterator[subprocess.Popen[str]]:
    environ = {**os.environ, "QUORATE_CONFIG": str(home / "quorate.toml")}
    environ.pop("QUORATE_RUN", None)
    with subprocess.Popen(
        [sys.executable, "-m", "quorate.cli.main", *arguments],
        env=environ,
        text=True,
        **{"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT} | more,
    ) as process:
        try:
            yield process
        finally:
            process.kill()  # otherwise a failed test would wait for the process forever


def line_to_type(inviting: subprocess.Popen[str]) -> list[str]:
    assert inviting.stdout is not None
    invite_lines = []
    for line in inviting.stdout:
        invite_lines.append(line)
        if line.startswith("    quorate join "):
            return line.split()[1:]
    raise AssertionError("".join(invite_lines))


def test_a_second_node_by_two_commands(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir()
    (old / "quorate.toml").write_text(text(tmp_path, nodes=("n1", "n2")))
    (old / "key_file").write_text(authkey.format_key_file(KEYS))
    (old / "key_file").chmod(0o600)
    with quorate(old, "invite", "--port", str(free_port())) as inviting:
        typed = line_to_type(inviting)
        places = ["--key-file", f"{new}/authkey", "--state-dir", f"{new}/lib", "--run-dir", f"{new}/run"]
        with quorate(new, *typed, *places) as joining:
            output, _ = joining.communicate(timeout=PATIENCE)
        assert (
            joining.returncode == 0 and "written for node n2 of cluster web" in output and "quorate doctor" in output
        ), output
        assert output.count("every user of this machine can see a code in a command line") == 1
        invite_output, _ = inviting.communicate(timeout=PATIENCE)
    assert inviting.returncode == 0 and "n2 (127.0.0.2) has its files" in invite_output
    assert stat.S_IMODE((new / "authkey").stat().st_mode) == 0o600
    with quorate(new, "check") as checking:
        output, _ = checking.communicate(timeout=PATIENCE)
    assert checking.returncode == 0 and "node n2 (id 2) of cluster web" in output and "usable" in output, output


def test_the_code_comes_from_standard_input_or_a_terminal_that_does_not_show_it(tmp_path: Path) -> None:
    """At a terminal, `quorate invite` also keeps the code out of the command line that it prints."""
    old = tmp_path / "old"
    old.mkdir()
    (old / "quorate.toml").write_text(text(tmp_path))
    (old / "key_file").write_text(authkey.format_key_file(KEYS))
    (old / "key_file").chmod(0o600)
    port = str(free_port())
    (screen, terminal), (person, keyboard) = os.openpty(), os.openpty()
    with (
        quorate(old, "invite", "--port", port, stdout=terminal) as inviting,
        os.fdopen(screen, "rb", buffering=0) as shown,
    ):
        screen_text = ""
        while "Ctrl-C" not in screen_text:
            screen_text += shown.read(4096).decode()
        assert f"    quorate join --port {port} 127.0.0.1\r\n" in screen_text
        codes = dict(
            zip(
                re.findall(r"on (\w+), as root", screen_text),
                re.findall(r"^    ([a-z2-9-]{34})\r$", screen_text, re.M),
                strict=True,
            )
        )
        assert codes.keys() == {"n2", "n3"}
        for node, code in codes.items():
            new = tmp_path / node
            places = [
                "--key-file",
                f"{new}/authkey",
                "--state-dir",
                f"{new}/lib",
                "--run-dir",
                f"{new}/run",
                "--node",
                node,
            ]
            if node == "n2":
                with quorate(new, "join", "--port", port, "127.0.0.1", *places, stdin=subprocess.PIPE) as joining:
                    output, _ = joining.communicate(f"{code}\n", timeout=PATIENCE)
            else:
                with quorate(
                    new, "join", "--port", port, "127.0.0.1", *places, stdin=keyboard, start_new_session=True
                ) as joining:
                    # Input typed before the prompt is discarded.
                    assert joining.stdout is not None and joining.stdout.read(5) == "Code:"
                    os.write(person, f"{code}\n".encode())
                    output, _ = joining.communicate(timeout=PATIENCE)
                os.set_blocking(person, False)
                with suppress(BlockingIOError):
                    assert code.encode() not in os.read(person, 4096)
            assert (
                joining.returncode == 0
                and f"written for node {node}" in output
                and code not in output
                and "warning" not in output
            ), output
        inviting.wait(PATIENCE)
    assert inviting.returncode == 0
    for descriptor in (terminal, person, keyboard):
        os.close(descriptor)


def test_an_invitation_is_withdrawn_by_ctrl_c(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    (tmp_path / "old/quorate.toml").write_text(text(tmp_path))
    (tmp_path / "old/key_file").write_text(authkey.format_key_file(KEYS))
    (tmp_path / "old/key_file").chmod(0o600)
    with quorate(tmp_path / "old", "invite", "n3", "--port", str(free_port())) as inviting:
        line_to_type(inviting)
        inviting.send_signal(signal.SIGINT)
        output, _ = inviting.communicate(timeout=PATIENCE)
    assert (
        inviting.returncode == 1 and "withdrawn, and n3 did not get its files" in output and "Traceback" not in output
    )


def test_join_without_arguments_points_to_invite(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO())
    for words in ([], ["127.0.0.1"], ["127.0.0.1", "hello"]):
        with pytest.raises(SystemExit) as caught:
            command.main(["join", *words])
        assert caught.value.code == 64 and "`quorate invite`" in capsys.readouterr().err


def test_an_invitation_needs_a_key_and_a_network(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(tmp_path / "corosync.conf"))
    path = tmp_path / "quorate.toml"
    plain = text(tmp_path)
    for content, code, words in (
        (plain, 78, "there is no key file"),
        ('engine = "corosync"\n' + plain, 78, "corosync.conf: cannot be read"),
        ("nonsense", 78, "is not TOML"),
    ):
        path.write_text(content)
        with pytest.raises(SystemExit) as caught:
            command.main(["invite", "--config", str(path)])
        assert caught.value.code == code and words in capsys.readouterr().err
