"""Tests of key rotation: which peers are waited for, which keys are accepted, and what must never happen."""

from __future__ import annotations

import pytest

from quorate.cli.key import format_status
from quorate.host.engine.rotation import REMINDER_INTERVAL_NS, KeyRotation
from quorate.host.engine.seal import DecryptionError, PacketCipher
from quorate.model.engine import wire
from quorate.model.files import authkey
from quorate.model.ids import SECOND

PEERS = {2: "n2", 3: "n3"}
UP = (2, 3)


def fresh(*epochs: int) -> KeyRotation:
    rotation = KeyRotation(PEERS, epochs)
    for peer in PEERS:
        rotation.on_packet(peer, 100 + peer, epochs[-1], False)
    return rotation


def test_the_old_key_is_used_until_all_peers_hold_the_new_one() -> None:
    rotation = fresh(1)
    assert not rotation.is_in_progress and rotation.reload((2, 1), UP, 0) == ""
    assert (rotation.send_epoch, rotation.accepted_epochs, rotation.wants_probe) == (1, (2, 1), True)
    rotation.on_packet(2, 102, 2, True)
    assert rotation.tick(UP, SECOND) == [] and rotation.send_epoch == 1
    rotation.on_packet(3, 103, 2, True)
    (report,) = rotation.tick(UP, 2 * SECOND)
    assert report.code == "key-sends" and rotation.send_epoch == 2 and not rotation.wants_probe


def test_a_peer_without_the_new_key_is_named_once_a_minute() -> None:
    rotation = fresh(2, 1)
    rotation.on_packet(2, 102, 2, True)
    reports = [report for second in range(130) for report in rotation.tick(UP, second * SECOND)]
    assert [(report.code, report.fields["nodes"]) for report in reports] == [("key-waiting", "n3")] * 2
    assert REMINDER_INTERVAL_NS == 60 * SECOND


def test_an_offline_peer_blocks_the_rotation_until_it_is_finished_by_hand() -> None:
    rotation = fresh(2, 1)
    rotation.on_packet(2, 102, 2, True)
    assert rotation.tick((2,), SECOND) == [] and rotation.send_epoch == 1
    assert rotation.reload((2,), (2,), SECOND) == "" and rotation.send_epoch == 2


def test_a_late_node_follows_a_rotation_that_others_have_finished() -> None:
    """n3 is dead and n2 uses only the new key, so otherwise n2 would never hear this node."""
    rotation = KeyRotation(PEERS, (2, 1))
    rotation.on_packet(2, 102, 2, False)
    (report,) = rotation.tick((2,), SECOND)
    assert report.code == "key-sends" and rotation.send_epoch == 2


def test_lagging_peers_are_known_at_each_stage() -> None:
    rotation = fresh(1)
    assert rotation.lagging_peers(UP) == ()
    rotation.reload((2, 1), UP, 0)
    rotation.on_packet(3, 103, 2, True)
    # An offline peer still needs the key file.
    assert rotation.lagging_peers(UP) == (2,) and rotation.lagging_peers(()) == (2,)
    rotation.on_packet(2, 102, 2, True)
    rotation.tick(UP, SECOND)
    rotation.on_packet(2, 102, 2, False)
    assert rotation.lagging_peers(UP) == (3,) and rotation.lagging_peers((2,)) == ()
    rotation.on_packet(3, 103, 2, False)
    assert rotation.lagging_peers(UP) == ()


def test_dropping_the_old_key_waits_for_peers_that_still_use_it() -> None:
    rotation = fresh(2, 1)
    for peer in PEERS:
        rotation.on_packet(peer, 100 + peer, 2, True)
    assert rotation.reload((2,), UP, 0) == "" and rotation.accepted_epochs == (2, 1)
    rotation.on_packet(2, 102, 2, False)
    (report,) = rotation.tick(UP, REMINDER_INTERVAL_NS)
    assert report.code == "key-old" and report.fields == {"epoch": "1", "nodes": "n3"}
    rotation.on_packet(3, 103, 2, False)
    (report,) = rotation.tick(UP, REMINDER_INTERVAL_NS + SECOND)
    assert report.code == "key-dropped" and rotation.accepted_epochs == (2,) and not rotation.is_in_progress


def test_the_status_of_a_finished_rotation_has_no_instructions() -> None:
    rotation = fresh(2, 1)
    for peer in PEERS:
        rotation.on_packet(peer, 100 + peer, 2, True)
        rotation.on_packet(peer, 100 + peer, 2, False)
    rotation.tick(UP, 0)
    assert "--finish" in format_status(rotation.status(UP))[-1]
    rotation.reload((2,), UP, 0)
    assert "epoch 1 is refused as soon as" in format_status(rotation.status(UP))[-1]
    rotation.tick(UP, SECOND)
    assert format_status(rotation.status(UP)) == [
        "this node sends with epoch 2 and accepts 2",
        "n2 sends with epoch 2",
        "n3 sends with epoch 2",
    ]


@pytest.mark.parametrize(
    ("running", "found", "said"),
    [
        ((1,), (2,), "no key in common with those in use"),
        ((2, 1), (2,), "n2 n3 has not got that key yet"),
        ((2,), (1,), "no key in common"),
    ],
)
def test_a_key_file_that_would_split_the_cluster_is_refused(
    running: tuple[int, ...], found: tuple[int, ...], said: str
) -> None:
    rotation = fresh(*running)
    before = (rotation.send_epoch, rotation.accepted_epochs)
    assert said in rotation.reload(found, UP, 0)
    assert (rotation.send_epoch, rotation.accepted_epochs) == before


def test_an_isolated_node_accepts_any_key_file() -> None:
    rotation = KeyRotation(PEERS, (1,))
    assert rotation.reload((2,), (), 0) == "" and (rotation.send_epoch, rotation.accepted_epochs) == (2, (2,))


def test_a_peer_cannot_return_to_an_older_key() -> None:
    rotation = fresh(2, 1)
    for peer in PEERS:
        rotation.on_packet(peer, 100 + peer, 2, True)
    rotation.tick(UP, 0)
    assert "lacks epoch 2" in rotation.reload((1,), UP, 0) and rotation.send_epoch == 2
    rotation.on_packet(2, 102, 2, False)
    assert rotation.is_superseded(2, 102, 1) and not rotation.is_superseded(2, 102, 2)
    assert not rotation.is_superseded(2, 555, 1), "another run begins anew"
    assert not rotation.is_superseded(3, 103, 1)


def test_a_change_may_be_given_up_while_nobody_sends_with_the_newer() -> None:
    rotation = fresh(2, 1)
    assert rotation.reload((1,), UP, 0) == "" and rotation.send_epoch == 1
    (report,) = rotation.tick(UP, 0)
    assert report.code == "key-dropped" and rotation.accepted_epochs == (1,)


def test_a_restarted_peer_must_show_the_new_key_again() -> None:
    rotation = fresh(2, 1)
    for peer in PEERS:
        rotation.on_packet(peer, 100 + peer, 2, True)
    rotation.on_packet(3, 900, 1, False)
    assert rotation.tick(UP, 0) == [] and rotation.send_epoch == 1
    lines = format_status(rotation.status(UP))
    assert lines[0] == "this node sends with epoch 1 and accepts 2 and 1"
    assert "n3 sends with epoch 1; epoch 2 has not been seen on it" in lines and "copy the key file" in lines[-1]


def test_epochs_wrap_around() -> None:
    assert authkey.next_epoch(255) == 1 and authkey.is_newer_epoch(1, 255) and not authkey.is_newer_epoch(255, 1)
    assert authkey.is_newer_epoch(2, 1) and not authkey.is_newer_epoch(1, 1)
    keys = [authkey.AuthKey(epoch=epoch, secret=bytes([epoch]) * 32) for epoch in (255, 1)]
    assert [key.epoch for key in authkey.parse_key_file(authkey.format_key_file(keys), "f")] == [1, 255]


OLD, NEW = (authkey.AuthKey(epoch=epoch, secret=bytes([epoch]) * 32) for epoch in (1, 2))


def opened(seal: PacketCipher, datagram: bytes) -> bytes:
    return seal.unseal(wire.unpack_header(datagram), datagram, 0)


def test_sequences_go_on_across_keys_so_one_window_covers_both() -> None:
    sender, receiver = PacketCipher((OLD,), "c", 1, 7), PacketCipher((NEW, OLD), "c", 2, 8)
    first = sender.seal(0, b"first")
    sender.set_accepted_epochs((NEW, OLD), (2, 1))
    probe = sender.seal(0, b"probe", epoch=2)
    sender.set_send_epoch(2)
    second = sender.seal(0, b"second")
    headers = [wire.unpack_header(datagram) for datagram in (first, probe, second)]
    assert [header.sequence for header in headers] == [1, 2, 3] and [header.key_epoch for header in headers] == [
        1,
        2,
        2,
    ]
    assert [opened(receiver, datagram) for datagram in (first, probe, second)] == [b"first", b"probe", b"second"]


def test_a_dropped_key_opens_nothing_even_of_an_admitted_run() -> None:
    sender, receiver = PacketCipher((OLD,), "c", 1, 7), PacketCipher((NEW, OLD), "c", 2, 8)
    old = sender.seal(0, b"x")
    assert opened(receiver, old) == b"x"
    receiver.admit_incarnation(wire.unpack_header(old))
    receiver.set_accepted_epochs((), (2,))
    with pytest.raises(DecryptionError) as caught:
        opened(receiver, old)
    assert caught.value.code == "key-epoch" and receiver.secrets == {2: NEW.secret}


def test_an_admitted_run_keeps_its_place_under_its_new_key() -> None:
    sender, receiver = PacketCipher((NEW, OLD), "c", 1, 7), PacketCipher((NEW, OLD), "c", 2, 8)
    sender.set_send_epoch(1)
    first = sender.seal(0, b"x")
    opened(receiver, first)
    receiver.admit_incarnation(wire.unpack_header(first))
    sender.set_send_epoch(2)
    opened(receiver, sender.seal(0, b"y"))
    strangers = PacketCipher((NEW,), "c", 3, 1)
    for incarnation in range(100):  # a flood of forged incarnations
        strangers = PacketCipher((NEW,), "c", 3, incarnation + 1)
        opened(receiver, strangers.seal(0, b"z"))
    for _ in range(200):
        try:
            opened(receiver, PacketCipher((NEW,), "c", 3, 1000 + _).seal(0, b"z"))
        except DecryptionError:
            break
    assert opened(receiver, sender.seal(0, b"still")) == b"still"
