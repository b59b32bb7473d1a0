from __future__ import annotations

import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.tools.shell.language.lexer import (
    LanguageError,
    logical_lines,
    normalize_typography,
    quote_value,
    split_line,
    tokenize_arguments,
)


def test_words_are_split_as_a_shell_does() -> None:
    assert split_line(r'primitive x Dummy params fake="a b \"c\"" state=\/x') == [
        "primitive",
        "x",
        "Dummy",
        "params",
        'fake=a b "c"',
        "state=/x",
    ]


def test_an_open_quote_is_refused() -> None:
    with pytest.raises(LanguageError, match="quotation mark"):
        split_line("params fake=it's")


def test_an_argument_with_blanks_was_quoted_already() -> None:
    assert tokenize_arguments(["params", 'fake=it is "so"', r"state=a\b"]) == [
        "params",
        'fake=it is "so"',
        r"state=a\b",
    ]


def test_an_xpath_keeps_its_quotation_marks_on_a_command_line() -> None:
    """The outer quotes are removed, whether they enclose the whole argument or only the part after the colon."""
    path = "xpath://nvpair[@name='passwd']"
    for argument in (path, "xpath:\"//nvpair[@name='passwd']\"", "'xpath://nvpair[@name=\"passwd\"]'"):
        assert tokenize_arguments(["deny", argument])[1].replace('"', "'") == path
    assert tokenize_arguments(["xpath://nvpair[contains(@name,'-web#')]"]) == [
        "xpath://nvpair[contains(@name,'-web#')]"
    ]
    assert tokenize_arguments(['xpath://nvpair[@name="a"]', "fake='[a]'"]) == ['xpath://nvpair[@name="a"]', "fake=[a]"]


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        ("fake=“a b”", 'fake="a b"'),
        ("fake=‘a b’", "fake='a b'"),
        ("„x“", '"x"'),
    ],
)
def test_typographic_quotes_are_read_as_quotes(text: str, plain: str) -> None:
    assert normalize_typography(text) == (plain, "typographic quotation marks were read as plain ones")


def test_an_apostrophe_inside_a_word_is_not_a_quote() -> None:
    assert normalize_typography("fake=it’s") == ("fake=it’s", "")


def test_continued_lines_keep_their_number_and_comments() -> None:
    text = "# first\nprimitive x \\\n  Dummy \\\n  params a=1\n\ngroup g x\n"
    lines = list(logical_lines(text))
    assert [(line.number, line.text, line.comments) for line in lines] == [
        (2, "primitive x Dummy params a=1", ("# first",)),
        (6, "group g x", ()),
    ]


@pytest.mark.parametrize("value", ["10.0.0.1", "a", "-INFINITY", "2.1.5-a3", "a_b"])
def test_plain_values_are_shown_without_quotes(value: str) -> None:
    assert quote_value(value) == value


@pytest.mark.parametrize("value", ["", "a b", "/x", "a:b", 'a"b', "a\\b", "é"])
def test_other_values_are_quoted_and_come_back(value: str) -> None:
    assert quote_value(value).startswith('"')
    assert split_line(f"x={quote_value(value)}") == [f"x={value}"]


@given(st.text(st.sampled_from(" \t\r\n'\"\\ab=$é\u00a0"), max_size=16))
def test_any_line_has_the_words_that_a_shell_gives_it(text: str) -> None:
    try:
        expected = shlex.split(text)
    except ValueError:
        with pytest.raises(LanguageError):
            split_line(text)
    else:
        assert split_line(text) == expected


@pytest.mark.parametrize(
    ("argument", "words"),
    [
        (r"password=DOMAIN\user", [r"password=DOMAIN\user"]),
        ("password=a\\", ["password=a\\"]),
        ("password=wr'ong", ["password=wr'ong"]),
        (r"password=wr\'ong", ["password=wr'ong"]),
        ("ip=10.0.0.1\u00a0cidr_netmask=24", ["ip=10.0.0.1", "cidr_netmask=24"]),
        ("description=two words\u00a0here", ["description=two words here"]),
        ("fake='a\u00a0b'", ["fake=a b"]),
    ],
)
def test_an_argument_is_what_was_typed(argument: str, words: list[str]) -> None:
    assert tokenize_arguments([argument]) == words
