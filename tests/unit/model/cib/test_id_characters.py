"""Every version of Python accepts the same IDs. `make test ONLY=lowest` runs this on the oldest one too."""

import sys

import pytest

from quorate.model.cib.id_characters import is_valid_id, replace_invalid_characters


def test_the_number_of_valid_characters_is_the_same_in_every_python():
    characters = list(map(chr, range(sys.maxunicode + 1)))
    counts = sum(map(is_valid_id, characters)), sum(is_valid_id("a" + character) for character in characters)
    assert counts == (146827, 147600), "add the new characters of this Python to id_characters.py"


@pytest.mark.parametrize("text", ["web-\U0002ebf0", "\U00031350", "数据库", "_a.b-c"])
def test_a_valid_id_is_kept(text):
    assert is_valid_id(text) and replace_invalid_characters(text) == text


@pytest.mark.parametrize("text", ["", "1a", "\U00011f50a", "a b", "a\n", "a\U0001f600"])
def test_an_invalid_id_is_refused(text):
    assert not is_valid_id(text)
