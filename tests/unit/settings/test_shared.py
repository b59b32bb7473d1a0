"""The keys that all nodes share: each takes the whole way from the table of keys, and none changes what earlier releases stored."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.agreement import counted_by
from quorate.model import entries
from quorate.model.settings import OPTIONS, Settings, effect
from quorate.model.settings.agreed import Agreed, differences
from quorate.model.settings.changes import options_set
from quorate.model.settings.options import OPTIONAL, SETTABLE, SHARED, SettingType
from quorate.model.settings.text import written
from quorate.model.words import in_words

FILE = """cluster = "demo"
node = "n1"
[[nodes]]
name = "n1"
id = 1
"""


def other_value(name: str) -> str:
    """One that is allowed and is not the default, as people type it."""
    option = next(each for each in OPTIONS if each.shared and each.name == name)
    if option.kind is SettingType.SWITCH:
        return str(not option.default).lower()
    if option.values:
        return str(next(each for each in option.values if each != option.default))
    assert option.minimum is not None and option.maximum is not None, "a number has bounds"
    allowed = range(option.minimum, option.maximum + 1)
    return str(next(each for each in (500, option.maximum, option.minimum) if each != option.default and each in allowed))


@pytest.mark.parametrize("kind", [Settings, Agreed])
def test_each_has_a_field(kind: type[msgspec.Struct]) -> None:
    defaults = {field.name: field.default for field in msgspec.structs.fields(kind)}
    assert set(SHARED) <= set(defaults), f"add the field to {kind.__name__}"
    assert {name: defaults[name] for name in OPTIONAL} == OPTIONAL, f"give the field of {kind.__name__} the default of the key"


def test_each_says_which_releases_know_it() -> None:
    assert set(entries.SETTING_RULES) == set(OPTIONAL), "add it to SETTING_RULES in src/quorate/model/entries.py"
    assert max(entries.SETTING_RULES.values()) <= entries.RULES, "raise RULES"


@pytest.mark.parametrize("name", SETTABLE)
def test_what_is_set_is_told_written_and_compared(name: str) -> None:
    file, value = Settings.parse(FILE, ""), other_value(name)
    former = Agreed.of(file)
    agreed = options_set(former, {name: value})
    assert str(getattr(agreed, name)).lower() == value
    for told in (effect.lines(former, agreed), differences(former, agreed)):
        assert [name in in_words(line) and value in in_words(line) for line in told] == [True]
    assert Agreed.parse(agreed.text) == agreed
    assert Settings.parse(written(FILE, agreed), "") == agreed.over(file) != file
    assert agreed.over(file).digest() != file.digest()
    assert counted_by(agreed) == counted_by(former), "it gives no right"


@pytest.mark.parametrize(
    ("line", "digest", "end"),
    [("", "fd26def033ba0cde07f70a2f6ad9db2e", ""), ("token_min_ms = 250\n", "a192e9af1708c7f6d8608eab249b706f", ',"token_min_ms":250')],
)
def test_digest_and_text_are_those_of_earlier_releases(line: str, digest: str, end: str) -> None:
    file = Settings.parse(line + FILE, "")
    assert file.digest() == digest
    assert msgspec.structs.replace(Agreed.of(file), epoch=2).text == (
        '{"cluster":"demo","nodes":[{"name":"n1","id":1,"votes":1}],"links":[],"engine":"heartbeat","token_ms":1000,'
        '"quorum":{"two_node":false,"wait_for_all":false,"last_man_standing":false,"last_man_standing_window_ms":10000,'
        '"auto_tie_breaker":false,"auto_tie_breaker_node":"lowest"},"epoch":2' + end + "}"
    )
