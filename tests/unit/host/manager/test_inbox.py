"""In the manager's inbox, a client with a thousand requests delays neither the cluster nor the next client."""

from __future__ import annotations

from quorate.core import events
from quorate.host.manager.inbox import CONSECUTIVE_EVENTS_MAX, EventQueue
from quorate.model.messages import protocol


def asked(client: int, user: str, serial: int = 1, remote: str = "") -> events.Asked:
    return events.Asked(client=client, uid=1, user=user, request=protocol.StatusQuery(serial=serial), remote=remote)


def order(inbox: EventQueue, count: int) -> list[str]:
    """Take `count` events, and return the user and serial of each request or the type of any other event."""
    taken = [inbox.take(0) for _ in range(count)]
    return [
        f"{event.user} {event.request.serial}" if isinstance(event, events.Asked) else type(event).__name__
        for event in taken
    ]


def test_cluster_events_come_first_and_clients_take_turns() -> None:
    inbox = EventQueue()
    for serial in range(1_000):
        inbox.put(asked(1, "rita", serial))
    inbox.put(asked(2, "root"))
    inbox.put(events.TimerFired(name="fencing"))
    inbox.put(asked(-1, "root", 7))  # a request from the node itself
    assert order(inbox, 6) == ["TimerFired", "root 7", "rita 0", "root 1", "rita 1", "rita 2"]


def test_all_requests_from_one_remote_node_share_a_turn() -> None:
    inbox = EventQueue()
    for client in range(10, 20):
        inbox.put(asked(client, f"user{client}", remote="far"))
    inbox.put(asked(1, "root"))
    assert order(inbox, 3) == ["user10 1", "root 1", "user11 1"]
    assert not inbox.is_drained("remote far") and inbox.is_drained("user root")


def test_clients_are_served_under_a_flood_of_events() -> None:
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


def test_a_disconnect_comes_after_the_requests_of_the_client() -> None:
    """The client may have sent a change without waiting for the reply."""
    inbox = EventQueue()
    inbox.put(asked(1, "anna", 1))
    inbox.put(asked(1, "berta", 2))  # a proxy asks for several users
    inbox.put(events.ClientGone(client=1))
    inbox.put(events.ClientGone(client=2))
    assert order(inbox, 4) == ["ClientGone", "anna 1", "berta 2", "ClientGone"]
    assert not inbox
