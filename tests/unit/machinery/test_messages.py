"""Tests of finding a message in a text by its code."""

import pytest

from quorate.model.sentences import say
from quorate.model.words import in_words
from tests.messages import has_message

CODE = "update.slow"
TEXT = in_words(say(CODE, node="n2", seconds=30))


def test_a_message_is_found_among_other_text_and_across_lines():
    assert has_message(f"Error: {TEXT}.", CODE)
    assert has_message(TEXT.replace(" ", "\n  "), CODE, node="n2", seconds="30")


def test_another_message_or_another_value_is_not_found():
    assert not has_message(TEXT, "update.late")
    assert not has_message(TEXT, CODE, node="n1")
    assert not has_message(TEXT, CODE, seconds="3")


def test_a_misspelt_code_or_field_fails_the_test():
    with pytest.raises(KeyError):
        has_message(TEXT, "update.no-such-code")
    with pytest.raises(AssertionError, match="has no field"):
        has_message(TEXT, CODE, nodes="n2")
