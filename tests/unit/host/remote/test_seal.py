"""Tests of the encrypted connection to a remote node.

Only a holder of its key can connect or send anything that is read.
"""

from __future__ import annotations

import pytest

from quorate.base.handshake import HELLO_BYTES, AuthenticationError
from quorate.host.remote.link import ClusterHandshake, respond_to_hello
from quorate.model.files import remote_key
from quorate.model.files.authkey import AuthKey, AuthKeyError

CLUSTER = (AuthKey(epoch=2, secret=bytes(range(32))), AuthKey(epoch=1, secret=bytes(32)))
FAR = remote_key.derive_remote_key(CLUSTER, "shop", "far")


def test_both_sides_read_each_other() -> None:
    caller = ClusterHandshake(FAR.keys[0])
    assert len(caller.hello) == HELLO_BYTES
    reply, there = respond_to_hello(caller.hello, FAR.keys)
    assert len(reply) == HELLO_BYTES
    here = caller.finish(reply)
    for message in (b"one", b"", b"three"):
        assert there.open(here.seal(message)) == message
        assert here.open(there.seal(message)) == message


@pytest.mark.parametrize("name", ["near", "Far"])
def test_the_key_of_another_remote_node_is_rejected(name: str) -> None:
    other = remote_key.derive_remote_key(CLUSTER, "shop", name)
    with pytest.raises(AuthenticationError):
        respond_to_hello(ClusterHandshake(other.keys[0]).hello, FAR.keys)
    caller = ClusterHandshake(FAR.keys[0])
    honest, _ = respond_to_hello(caller.hello, FAR.keys)
    forged = honest[:-32] + bytes(32)
    with pytest.raises(AuthenticationError):
        caller.finish(forged)


def test_a_key_that_is_not_here_is_named() -> None:
    with pytest.raises(AuthenticationError, match="epoch 2.*remote-key"):
        respond_to_hello(ClusterHandshake(FAR.keys[0]).hello, FAR.keys[1:])


def test_modified_replayed_or_skipped_messages_are_rejected() -> None:
    caller = ClusterHandshake(FAR.keys[0])
    reply, there = respond_to_hello(caller.hello, FAR.keys)
    here = caller.finish(reply)
    first, second = here.seal(b"first"), here.seal(b"second")
    with pytest.raises(AuthenticationError):
        there.open(second)  # the first message was skipped
    # A replayed hello: the recorded messages that follow do not decrypt.
    _, there = respond_to_hello(caller.hello, FAR.keys)
    with pytest.raises(AuthenticationError):
        there.open(first)


def test_the_key_file_round_trips() -> None:
    assert remote_key.parse_remote_key_file(remote_key.render(FAR), "x") == FAR
    assert all(key.secret not in [cluster_key.secret for cluster_key in CLUSTER] for key in FAR.keys)


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("", "there is no key"),
        ("key 1 AAAA 0000\n", "the key of a whole cluster"),
        (remote_key.render(FAR).replace("far", "fax"), "damaged"),
        (
            remote_key.render(FAR) + remote_key.render(remote_key.derive_remote_key(CLUSTER, "shop", "near")),
            "one remote node",
        ),
    ],
)
def test_an_invalid_key_file_is_refused_with_the_remedy(text: str, says: str) -> None:
    with pytest.raises(AuthKeyError, match=says) as caught:
        remote_key.parse_remote_key_file(text, "/etc/quorate/remotekey")
    assert "quorate remote-key" in str(caught.value)


def test_a_key_file_with_an_undecodable_name_is_refused() -> None:
    with pytest.raises(AuthKeyError):
        remote_key.parse_remote_key_file(remote_key.render(FAR).replace("remote far ", "remote far\udcff "), "x")
