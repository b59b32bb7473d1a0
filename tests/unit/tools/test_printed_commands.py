"""Every command that a message or the docs suggest must be valid when copied, and each job has one spelling."""

from __future__ import annotations

import re

import pytest

from generators.man_pages import help_table
from quorate.cli.takeover import takeover
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import COMPAT_COMMANDS
from quorate.tools.shell.language.lexer import LanguageError

from .printed import NAMED, SOURCE, documented, parse_command, printed

# The spelling that messages use for a job -> a pattern for its other spellings
SPELLINGS = {
    "crm status": r"crm_mon( -[1Arf]+)*$|crm cluster status",
    "crm resource move|ban|clear": r"crm_resource.* (-[MBU]|--move|--ban|--clear)\b",
    "crm resource cleanup": r"crm_resource.* (-C|--cleanup)\b|crm_failcount.* (-D|--delete)\b",
    "crm resource start|stop|restart": r"crm_resource.* --restart|crm resource meta \S+ set target-role St",
    "crm resource param|meta": r"crm_resource.* (-[pd]|--(set|delete)-parameter)\b",
    "crm node standby|online": r"crm_standby ",
    "crm configure property": r"crm_attribute (-n|--name) \S+ (-v|--update) \S+$",
    "quorate explain": r"crm resource why|crm_resource.* (-Y|--why)\b",
    "quorate doctor": r"crm cluster health",
}
# The files that need another spelling, with the reason
OTHER_SPELLINGS = {
    "cli/replay.py": "a replay cannot run crm",
    "console/metrics/own.py": "describes a metric by crm_mon's output",
    "migration/steps.py": "a migration replaces crm_mon, and leaves crm to crmsh",
    "tools/monitor/screen.py": "crm_mon names its own option",
    "tools/pacemaker_commands/crm_mon.py": "crm_mon names its own option",
    "tools/pacemaker_commands/crm_failcount.py": "its help compares it with crm_resource",
}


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


def test_messages_use_one_spelling_for_each_job() -> None:
    examples = {example.line for name in COMPAT_COMMANDS for example in help_table(name).examples}
    assert [
        f"{mention.place}: write `{spelling}`, not `{mention.text}`"
        for mention in printed()
        if mention.place.partition(":")[0] not in OTHER_SPELLINGS
        and not (mention.place.startswith("tools/pacemaker_commands/") and mention.text in examples)
        for spelling, pattern in SPELLINGS.items()
        if re.match(pattern, mention.text)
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
