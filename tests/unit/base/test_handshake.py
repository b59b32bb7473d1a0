"""Tests of the handshake and the encrypted session between two programs that share a secret."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from quorate.base import handshake
from quorate.base.handshake import AuthenticationError, Initiator, ProtocolId, Secret, SessionCipher, respond
from quorate.host.remote import link
from quorate.model.files.authkey import AuthKey

LANGUAGE = ProtocolId(b"quorate-enrol-2\n", b"label\0")
CODE, OTHER = Secret(b"k" * 28), Secret(b"m" * 28)


def pair() -> tuple[SessionCipher, SessionCipher]:
    caller = Initiator(LANGUAGE, CODE)
    reply, matched, there = respond(LANGUAGE, caller.hello, [OTHER, CODE])
    assert matched == CODE
    return caller.finish(reply), there


def test_both_sides_understand_each_other() -> None:
    here, there = pair()
    assert [there.open(here.seal(text)) for text in (b"one", b"two")] == [b"one", b"two"]
    assert here.open(there.seal(b"three")) == b"three"


def test_a_wrong_secret_or_protocol_is_rejected() -> None:
    for language, secret in (
        (LANGUAGE, OTHER),
        (LANGUAGE, Secret(CODE.value, 1)),
        (ProtocolId(LANGUAGE.magic, b"other\0"), CODE),
    ):
        with pytest.raises(AuthenticationError):
            respond(LANGUAGE, Initiator(language, secret).hello, [CODE])


@pytest.mark.parametrize("at", [0, 2, -1])
def test_a_changed_byte_is_found(at: int) -> None:
    here, there = pair()
    sealed = bytearray(here.seal(b"one"))
    sealed[at] ^= 1
    with pytest.raises(AuthenticationError):
        there.open(bytes(sealed))


@pytest.mark.parametrize("at", range(0, handshake.HELLO_BYTES, 9))
def test_a_modified_hello_or_reply_is_detected(at: int) -> None:
    caller = Initiator(LANGUAGE, CODE)
    reply, _, _ = respond(LANGUAGE, caller.hello, [CODE])
    with pytest.raises(AuthenticationError):
        respond(LANGUAGE, changed(caller.hello, at), [CODE])
    with pytest.raises(AuthenticationError):
        caller.finish(changed(reply, at))


def changed(data: bytes, at: int) -> bytes:
    return data[:at] + bytes((data[at] ^ 1,)) + data[at + 1 :]


def test_replayed_reflected_or_skipped_messages_are_rejected() -> None:
    for wrong in ("again", "left out", "sent back", "of another conversation"):
        here, there = pair()
        first, _, third = (here.seal(text) for text in (b"one", b"two", b"three"))
        assert there.open(first) == b"one"
        second = {"again": first, "left out": third, "sent back": there.seal(b"two")}.get(wrong) or pair()[0].seal(
            b"two"
        )
        with pytest.raises(AuthenticationError):
            there.open(second)
    caller = Initiator(LANGUAGE, CODE)
    with pytest.raises(AuthenticationError):
        caller.finish(caller.hello)  # a reflected hello


def test_the_wire_format_matches_released_remote_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    """The expected bytes are those of version 0.1.0 and later, for two fixed test keys."""

    class Chosen:
        numbers: Iterator[int] = iter((1, 2))

        @classmethod
        def generate(cls) -> X25519PrivateKey:
            return X25519PrivateKey.from_private_bytes(bytes((next(cls.numbers),)) * 32)

    monkeypatch.setattr(handshake, "X25519PrivateKey", Chosen)
    key = AuthKey(epoch=3, secret=bytes(range(32)))
    caller = link.ClusterHandshake(key)
    reply, there = link.respond_to_hello(caller.hello, (key,))
    here = caller.finish(reply)
    assert [data.hex() for data in (caller.hello[-32:], reply[-32:], here.seal(b"status"), there.seal(b"served"))] == [
        "d0d879ca679d16d211e524e78259be545beaf42504f55f281a2d70c6564b6796",
        "97cf1e63dceb41c8b6e6bf427034cf3fe56fbdff9b5ce63f0eedcbf9de4eeae6",
        "1a1b98c4cdaa79286f1c949472da21f5fe28f3f03fb6",
        "13b3adf50b86ea3f646ee51ebc6e81ee6ba64a3151e6",
    ]
    assert caller.hello.startswith(b"quorate-remote-1\3")
