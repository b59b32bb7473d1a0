"""Tests of the form in which a wait reaches the commands of an earlier release."""

import pytest

from quorate.core.manager.cluster_wait import ClusterWait
from quorate.model.sentences import say
from quorate.model.words import in_words

NEWER = [
    say("manager.corosync-waits", nodes=("n2",), command="stonith_admin --confirm n2"),
    *(say(f"manager.{name}", node="n2", seconds=3) for name in ("quorum-regained", "second-boot", "stale-request")),
]


@pytest.mark.parametrize("message", NEWER, ids=lambda message: message.code)
def test_a_message_that_0_4_0_lacks_is_sent_as_text_in_one_that_it_has(message):
    reason = ClusterWait(code="nodes", localized_message=message).for_client
    assert reason.localized_text.code == "why.other"
    assert in_words(reason.localized_text) == reason.text == in_words(message)


def test_any_other_message_keeps_its_code():
    message = say("manager.rest-of-token", node="n2", seconds=3)
    assert ClusterWait(code="engine", localized_message=message).for_client.localized_text == message
