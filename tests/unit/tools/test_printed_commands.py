"""Every command that a message or the docs suggest must be valid when copied."""

from __future__ import annotations

import pytest

from quorate.cli.takeover import takeover
from quorate.tools.failure import CommandFailed
from quorate.tools.shell.language.lexer import LanguageError

from .printed import NAMED, SOURCE, documented, parse_command, printed


def wrong(command: str) -> str:
    try:
        parse_command(command)
    except (CommandFailed, LanguageError, ValueError) as error:
        return str(error)
    except Exception as error:  # click raises its own exception classes
        return getattr(error, "message", None) or str(error)
    return ""


def test_every_printed_command_is_one() -> None:
    mentions = printed()
    assert len({mention.text for mention in mentions}) > 120  # make sure that the search finds them
    assert [
        f"{mention.place}: `{mention.text}`: {why}"
        for mention in mentions
        if mention.text not in NAMED and (why := wrong(mention.text))
    ] == []


def test_every_documented_command_is_valid() -> None:
    root = SOURCE.parents[1]
    mentions = [
        mention for page in [root / "README.md", *sorted((root / "docs").rglob("*.md"))] for mention in documented(page)
    ]
    assert len(mentions) > 300
    mistakes = [(mention.place, mention.text, wrong(mention.text)) for mention in mentions]
    passed = ("Missing", "File ")  # a page may omit a command's arguments, or name a file that only its reader has
    assert [one for one in mistakes if one[2] and not one[2].startswith(passed)] == []


@pytest.mark.parametrize("words", [["now", "n2"], ["n2", "now"]])
def test_a_takeover_takes_its_words_in_either_order(words: list[str]) -> None:
    assert takeover.make_context("takeover", words).params["decision_and_node"] == ("now", "n2")


@pytest.mark.parametrize(
    "command",
    [
        "quorate takeover now|no n2",
        "quorate takeover n2 soon",
        "quorate nodes",
        "crm configure commit force",
        "crm resource moove a",
        "crm configure property $id=x a=b",
        "crm configure property a",
        "crm_resource --moove",
        "quorate node remove",
    ],
)
def test_an_invalid_command_is_detected(command: str) -> None:
    assert wrong(command)
