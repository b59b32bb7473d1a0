"""Tests that the commands of 0.4.0 can show the status of this release's manager, although they lack some of its messages."""

from __future__ import annotations

import ast
from pathlib import Path

import msgspec
import pytest

from quorate.model.messages import newer_messages, protocol, remote
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from tests.surface import source
from tests.unit.diagnosis.doctor.states import NOW
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX

from .late_imports_helpers import modules_of, output_of

RELEASE_0_4_0 = "c1dfdbae3"
LIST_CODES = """
import pkgutil
from quorate.model.words import english, table

for part in pkgutil.iter_modules(english.__path__):
    print(*(f"{part.name}.{name}" for name in table("english", part.name)))
"""
SHOW_STATUS = f"""
import sys
from quorate.diagnosis.doctor import format_point, summarize_health
from quorate.model.cib import Cib
from quorate.model.messages import protocol, remote
from quorate.model.words import in_words

to_client, to_remote = (bytes.fromhex(word) for word in sys.argv[1:])
for reply in (protocol.decode_answer(to_client), remote.decode_to_remote(to_remote).answer):
    print(*(in_words(format_point(point, {NOW})) for point in summarize_health(Cib.parse(reply.cib), {NOW}, reply)))
"""
BANNERS = [
    say("manager.disk-stale", name="disk"),
    say("manager.device-says-off", device="power", target="n2"),
    say("manager.device-unreachable", node="n1", device="power", target="n2", why="timeout"),
    say("manager.fencing-fails", reason=say("reasons.withdrawn", node="n2"), device="power"),
]


@pytest.fixture(scope="module")
def released_source(tmp_path_factory: pytest.TempPathFactory) -> str:
    return modules_of(RELEASE_0_4_0, tmp_path_factory.mktemp("release"))


def status_with(banner: Sentence) -> protocol.StatusReply:
    return MATRIX["all is well"][0].reply(banners=(in_words(banner),), banner_messages=(banner,))


def produced_codes(codes: set[str]) -> set[str]:
    """Return those of the codes that the core or the model names, or may complete from a prefix."""
    literals, prefixes = set[str](), set[str]()
    for path, tree in (*source.parse_files_with("say(", "core"), *source.parse_files_with("say(", "model")):
        if not path.is_relative_to(Path("model/words")):
            literals.update(source.string_literals(tree))
            arguments = (call.args[0] for call in source.find_calls(tree, "say") if call.args)
            heads = (argument.values[0] for argument in arguments if isinstance(argument, ast.JoinedStr))
            prefixes.update(str(head.value) for head in heads if isinstance(head, ast.Constant))
    return {code for code in codes if code in literals or code.startswith(tuple(prefixes))}


def test_every_message_that_0_4_0_lacks_is_listed(released_source: str) -> None:
    released_codes = set(output_of(LIST_CODES, PYTHONPATH=released_source).decode().split())
    codes = set(output_of(LIST_CODES).decode().split())
    assert newer_messages.PLAIN_TEXT_CODE in released_codes
    assert produced_codes(codes - released_codes) == newer_messages.NEWER_MESSAGES


@pytest.mark.parametrize("banner", BANNERS, ids=lambda banner: banner.code)
def test_0_4_0_shows_a_newer_banner_on_a_member_and_on_a_remote_node(released_source: str, banner: Sentence) -> None:
    status = status_with(banner)
    frames = protocol.encode(status), remote.encode(remote.Answered(client=1, answer=status))
    output = output_of(SHOW_STATUS, *(frame.hex() for frame in frames), PYTHONPATH=released_source)
    assert output.decode().lower().count(in_words(banner).lower()) == 2


@pytest.mark.parametrize("banner", BANNERS, ids=lambda banner: banner.code)
def test_this_release_gets_the_original_messages(banner: Sentence) -> None:
    wait = protocol.WaitReason(code="fencing", text=in_words(banner), localized_text=banner)
    status = msgspec.structs.replace(status_with(banner), wait_reasons=(wait,))
    relayed = remote.decode_to_remote(remote.encode(remote.Answered(client=1, answer=status)))
    assert isinstance(relayed, remote.Answered)
    assert protocol.decode_answer(protocol.encode(status)) == status
    assert protocol.decode_answer(protocol.encode(relayed.answer)) == status


def test_a_message_of_a_later_release_stays_wrapped() -> None:
    message = say(newer_messages.PLAIN_TEXT_CODE, text="new", original=Sentence("manager.not-yet-known", {}))
    assert newer_messages.unwrap(message) == message
