"""The manager's inbox: who asks a thousand questions delays neither the cluster nor the next one who asks."""

from __future__ import annotations

from quorate.core import events
from quorate.host.manager.inbox import CONSECUTIVE_EVENTS_MAX, EventQueue
from quorate.model.messages import protocol


def asked(client: int, user: str, serial: int = 1, remote: str = "") -> events.Asked:
    return events.Asked(client=client, uid=1, user=user, request=protocol.StatusQuery(serial=serial), remote=remote)


def order(inbox: EventQueue, count: int) -> list[str]:
    """Who asked, or what happened."""
    taken = [inbox.take(0) for _ in range(count)]
    return [
        f"{each.user} {each.request.serial}" if isinstance(each, events.Asked) else type(each).__name__
        for each in taken
    ]


def test_what_happens_comes_first_and_each_who_asks_in_turn() -> None:
    inbox = EventQueue()
    for serial in range(1_000):
        inbox.put(asked(1, "rita", serial))
    inbox.put(asked(2, "root"))
    inbox.put(events.TimerFired(name="fencing"))
    inbox.put(asked(-1, "root", 7))  # this node's own word
    assert order(inbox, 6) == ["TimerFired", "root 7", "rita 0", "root 1", "rita 1", "rita 2"]


def test_many_connections_and_names_from_a_remote_node_are_one() -> None:
    inbox = EventQueue()
    for client in range(10, 20):
        inbox.put(asked(client, f"user{client}", remote="far"))
    inbox.put(asked(1, "root"))
    assert order(inbox, 3) == ["user10 1", "root 1", "user11 1"]
    assert not inbox.is_drained("remote far") and inbox.is_drained("user root")


def test_who_asks_is_answered_also_when_much_happens() -> None:
    inbox = EventQueue()
    inbox.put(asked(1, "root"))
    for _ in range(2 * CONSECUTIVE_EVENTS_MAX):
        inbox.put(events.TimerFired(name="x"))
    assert order(inbox, CONSECUTIVE_EVENTS_MAX + 1)[-1] == "root 1"


def test_long_answers_get_a_third_of_the_time() -> None:
    inbox, now, spent = EventQueue(), 0, {True: 0, False: 0}
    for serial in range(100):
        inbox.put(asked(1, "olga", serial))
    for _ in range(10_000):
        inbox.put(events.TimerFired(name="x"))
    while now < 1_000_000:
        event, began = inbox.take(now), now
        is_question = isinstance(event, events.Asked)
        now += 50_000 if is_question else 1_000
        spent[is_question] += now - began
        inbox.record_handling_time(event, began, now)
    assert 0 < 2 * spent[True] <= spent[False] + 100_000


def test_the_end_of_a_client_comes_after_what_he_has_asked() -> None:
    """He may have sent a change, and not wait for the answer."""
    inbox = EventQueue()
    inbox.put(asked(1, "anna", 1))
    inbox.put(asked(1, "berta", 2))  # a proxy asks for several
    inbox.put(events.ClientGone(client=1))
    inbox.put(events.ClientGone(client=2))
    assert order(inbox, 4) == ["ClientGone", "anna 1", "berta 2", "ClientGone"]
    assert not inbox
