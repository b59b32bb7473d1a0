"""Tests of the form in which a wait reaches the commands, whose release may lack its message."""

import msgspec
import pytest

from quorate.core.manager.cluster_wait import ClusterWait
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.words import in_words

MESSAGES = [
    say("manager.rest-of-token", node="n2", seconds=3),
    say("manager.corosync-waits", nodes=("n2",), command="stonith_admin --confirm n2"),
    *(say(f"manager.{name}", node="n2", seconds=3) for name in ("quorum-regained", "second-boot", "stale-request")),
]


def encode_status_with(message):
    wait = ClusterWait(code="nodes", localized_message=message)
    return protocol.encode(protocol.StatusReply(serial=1, wait_reasons=(wait.for_client,)))


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: message.code)
def test_a_message_is_sent_with_its_text_in_one_that_every_release_has(message):
    data = encode_status_with(message)
    (reason,) = msgspec.msgpack.decode(data, type=protocol.StatusReply).wait_reasons
    assert reason.localized_text.code == "why.other"
    assert reason.localized_text.fields.get("node") == message.fields.get("node")
    assert in_words(reason.localized_text) == reason.text == in_words(message)


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: message.code)
def test_this_release_gets_the_original_message_and_can_translate_it(message):
    (reason,) = protocol.decode_answer(encode_status_with(message)).wait_reasons
    assert reason.localized_text == message
