"""Tests that the commands of this and the last release can show the status of each other's manager."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from quorate.diagnosis.doctor import format_point, summarize_health
from quorate.model.cib import Cib
from quorate.model.messages import protocol, remote
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from tests.surface.checkouts import unpack_last_release
from tests.unit.diagnosis.doctor.states import NOW
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX

# It prints what the command shows for each frame, and then the status as that release's manager would send it.
SHOW_STATUS = f"""
import sys
from quorate.diagnosis.doctor import format_point, summarize_health
from quorate.model.cib import Cib
from quorate.model.messages import protocol, remote
from quorate.model.words import in_words

to_client, to_remote = (bytes.fromhex(word) for word in sys.argv[1:])
for frame in (to_client, protocol.encode(remote.decode_to_remote(to_remote).answer)):
    reply = protocol.decode_answer(frame)
    points = summarize_health(Cib.parse(reply.cib), {NOW}, reply)
    print(reply.banner_messages[0].code, *(in_words(format_point(point, {NOW})) for point in points))
print(protocol.encode(reply).hex())
"""
KNOWN_BANNERS = [
    say("manager.disk-stale", name="disk"),
    say("manager.fencing-fails", reason=say("reasons.withdrawn", node="n2"), device="power"),
]
UNKNOWN_BANNERS = {
    "code": Sentence("manager.not-yet-known", {"node": "n2"}),
    "component": Sentence("later.banner", {}),
    "nested": say("manager.fencing-fails", reason=Sentence("reasons.not-yet-known", {}), device="power"),
    "field": Sentence("manager.disk-stale", {"renamed": "disk"}),
}
LATER_TEXT = "the text of a later release"


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return unpack_last_release(tmp_path_factory.mktemp("release"), "src")


def status_with(banner: Sentence, text: str) -> protocol.StatusReply:
    status = MATRIX["all is well"][0].reply(banners=(text,), banner_messages=(banner,))
    wait = protocol.WaitReason(code="fencing", text=text, localized_text=banner)
    return msgspec.structs.replace(status, wait_reasons=(wait,))


def show_in(release: Path, status: protocol.StatusReply) -> tuple[list[str], protocol.Answer]:
    """Return what the release shows on a member and on a remote node, and the status as it sends it on."""
    frames = protocol.encode(status), remote.encode(remote.Answered(client=1, answer=status))
    command = [sys.executable, "-Pc", SHOW_STATUS, *(frame.hex() for frame in frames)]
    output = subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(release / "src")}, text=True)
    *lines, frame = output.splitlines()
    assert len(lines) == 2
    return lines, protocol.decode_answer(bytes.fromhex(frame))


@pytest.mark.parametrize("banner", KNOWN_BANNERS, ids=lambda banner: banner.code)
def test_both_releases_get_a_message_that_they_know(release: Path, banner: Sentence) -> None:
    status = status_with(banner, in_words(banner))
    lines, returned = show_in(release, status)
    assert all(line.startswith(f"{banner.code} ") for line in lines)
    assert returned == status


@pytest.mark.parametrize("kind", UNKNOWN_BANNERS)
def test_the_last_release_shows_the_english_text_of_a_message_that_it_lacks(release: Path, kind: str) -> None:
    lines, _ = show_in(release, status_with(UNKNOWN_BANNERS[kind], LATER_TEXT))
    assert all(LATER_TEXT in line.lower() for line in lines)


@pytest.mark.parametrize("kind", UNKNOWN_BANNERS)
def test_this_release_shows_the_english_text_of_a_message_that_it_lacks(kind: str) -> None:
    reply = protocol.decode_answer(protocol.encode(status_with(UNKNOWN_BANNERS[kind], LATER_TEXT)))
    assert isinstance(reply, protocol.StatusReply)
    points = summarize_health(Cib.parse(reply.cib), NOW, reply)
    assert LATER_TEXT in " ".join(in_words(format_point(point, NOW)) for point in points).lower()
    assert [in_words(wait.localized_text or "") for wait in reply.wait_reasons] == [LATER_TEXT]


@pytest.mark.parametrize("banner", KNOWN_BANNERS, ids=lambda banner: banner.code)
def test_this_release_gets_the_original_messages(banner: Sentence) -> None:
    status = status_with(banner, in_words(banner))
    relayed = remote.decode_to_remote(remote.encode(remote.Answered(client=1, answer=status)))
    assert isinstance(relayed, remote.Answered)
    assert protocol.decode_answer(protocol.encode(status)) == status
    assert protocol.decode_answer(protocol.encode(relayed.answer)) == status


@pytest.mark.parametrize(
    "banner",
    [*UNKNOWN_BANNERS.values(), Sentence("manager.release-too-old", {"node": "n2"})],
    ids=lambda item: item.code,
)
def test_this_release_shows_the_english_text_of_an_older_message_without_a_wrapper(banner: Sentence) -> None:
    """An installed command also asks a manager that has not been reloaded, or whose reload was refused."""
    reply = protocol.decode_answer(msgspec.msgpack.encode(status_with(banner, LATER_TEXT)))
    assert isinstance(reply, protocol.StatusReply)
    points = summarize_health(Cib.parse(reply.cib), NOW, reply)
    assert LATER_TEXT in " ".join(in_words(format_point(point, NOW)) for point in points).lower()
    assert [in_words(wait.localized_text or "") for wait in reply.wait_reasons] == [LATER_TEXT]
