"""Tests for the key file: its format, damaged files, and wrong permissions or owners."""

from __future__ import annotations

import stat

import pytest

from quorate.model.files.authkey import AuthKey, AuthKeyError, check_and_parse_key_file, format_key_file, parse_key_file
from tests.messages import pattern_of

KEY = AuthKey(epoch=3, secret=bytes(range(32)))
TEXT = format_key_file([KEY])


def test_keys_survive_a_round_trip() -> None:
    assert parse_key_file(TEXT, "authkey") == (KEY,)


def test_the_highest_epoch_comes_first() -> None:
    older = AuthKey(epoch=2, secret=bytes(32))
    assert [key.epoch for key in parse_key_file(format_key_file([older, KEY]), "authkey")] == [3, 2]


def test_a_key_is_never_shown() -> None:
    assert "secret" not in repr(KEY)


@pytest.mark.parametrize(
    "text",
    [
        TEXT.replace("key 3", "key 4"),  # the check covers the epoch
        TEXT.replace("key 3", "key 0"),
        TEXT.replace("key 3", "key 256"),
        TEXT[:-12],
        TEXT.replace("AAEC", "AAED"),
        "key 1 AAAA 12345678\n",
        "secret\n",
    ],
)
def test_a_damaged_file_is_refused_without_showing_it(text: str) -> None:
    with pytest.raises(AuthKeyError, match=r"authkey, line \d+: this is not a key") as caught:
        parse_key_file(text, "authkey")
    assert "AAEC" not in str(caught.value)


def test_a_file_without_a_key_is_refused() -> None:
    with pytest.raises(AuthKeyError, match=pattern_of("keys.none")):
        parse_key_file("# nothing\n", "authkey")


def test_too_many_keys_and_the_same_epoch_twice() -> None:
    with pytest.raises(AuthKeyError, match=pattern_of("keys.epoch-twice", epoch="3")):
        parse_key_file(TEXT + TEXT, "authkey")
    many = [AuthKey(epoch=epoch, secret=bytes(32)) for epoch in (1, 2, 3)]
    with pytest.raises(AuthKeyError, match=pattern_of("keys.too-many", count="3", most="2")):
        parse_key_file(format_key_file(many), "authkey")


@pytest.mark.parametrize(
    ("mode", "owner", "words"),
    [
        (stat.S_IFREG | 0o644, 0, "others may read or write it"),
        (stat.S_IFREG | 0o620, 0, "others may read or write it"),
        (stat.S_IFREG | 0o600, 1001, "belongs to user 1001"),
        (stat.S_IFDIR | 0o700, 0, "is not a regular file"),
    ],
)
def test_owner_and_permissions_are_checked(mode: int, owner: int, words: str) -> None:
    with pytest.raises(AuthKeyError, match=words):
        check_and_parse_key_file(TEXT.encode(), mode=mode, owner_uid=owner, reader_uid=1000, source="authkey")


def test_the_readers_own_and_roots_files_are_accepted() -> None:
    for owner in (0, 1000):
        assert check_and_parse_key_file(
            TEXT.encode(), mode=stat.S_IFREG | 0o600, owner_uid=owner, reader_uid=1000, source="k"
        ) == (KEY,)


def test_a_huge_file_is_refused() -> None:
    with pytest.raises(AuthKeyError, match=pattern_of("keys.too-long")):
        check_and_parse_key_file(b"#" * 5000, mode=stat.S_IFREG | 0o600, owner_uid=0, reader_uid=0, source="authkey")
