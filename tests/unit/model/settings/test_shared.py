"""Tests that each setting shared by all nodes works end to end from the table of keys, and that none changes what
earlier releases stored.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.file_comparison import voting_settings
from quorate.model.secrets import names_a_secret
from quorate.model.settings import SETTINGS_KEYS, Settings, effect
from quorate.model.settings.agreed import AgreedSettings, describe_differences
from quorate.model.settings.changes import set_options
from quorate.model.settings.options import SETTABLE_KEY_NAMES, SettingType
from quorate.model.settings.text import update_settings_text
from quorate.model.shared_settings import SHARED_KEYS
from quorate.model.words import in_words

FILE = """cluster = "demo"
node = "n1"
token_ms = 1000
[[nodes]]
name = "n1"
id = 1
"""


def other_value(name: str) -> str:
    """Return a valid value other than the default, as a user would type it."""
    option = next(candidate for candidate in SETTINGS_KEYS if candidate.shared and candidate.name == name)
    if option.kind is SettingType.BOOLEAN:
        return str(not option.default).lower()
    if option.allowed_values:
        return str(next(candidate for candidate in option.allowed_values if candidate != option.default))
    if option.kind is SettingType.TEXT:
        return f"{option.default}-other"
    assert option.minimum is not None and option.maximum is not None, "a number has bounds"
    allowed = range(option.minimum, option.maximum + 1)
    return str(
        next(
            candidate
            for candidate in (500, option.maximum, option.minimum)
            if candidate != option.default and candidate in allowed
        )
    )


@pytest.mark.parametrize("kind", [Settings, AgreedSettings])
def test_the_declared_keys_are_the_last_fields(kind: type[msgspec.Struct]) -> None:
    """Messages and the stored text have the fields in this order."""
    assert kind.__struct_fields__[-len(SHARED_KEYS) :] == tuple(SHARED_KEYS)


@pytest.mark.parametrize("name", SETTABLE_KEY_NAMES)
def test_reports_show_its_value(name: str) -> None:
    assert not names_a_secret(name)


@pytest.mark.parametrize(("new", "former", "meanwhile"), [(250, 400, 400), (400, 250, 400), (250, 0, 0), (0, 250, 0)])
def test_during_a_change_the_declaration_says_which_value_counts(new: int, former: int, meanwhile: int) -> None:
    first, other = (
        AgreedSettings.from_settings(Settings.parse(f"token_min_ms = {value}\n{FILE}", "")) for value in (new, former)
    )
    assert first.with_longer_timeouts(other).token_min_ms == meanwhile


@pytest.mark.parametrize("name", SETTABLE_KEY_NAMES)
def test_a_value_that_is_set_is_described_written_and_compared(name: str) -> None:
    file, value = Settings.parse(FILE, ""), other_value(name)
    former = AgreedSettings.from_settings(file)
    agreed = set_options(former, {name: value})
    assert str(getattr(agreed, name)).lower() == value
    for description in (effect.describe_change(former, agreed), describe_differences(former, agreed)):
        assert [name in in_words(line) and value in in_words(line) for line in description] == [True]
    assert AgreedSettings.parse(agreed.text) == agreed
    assert Settings.parse(update_settings_text(FILE, agreed), "") == agreed.apply_to(file) != file
    assert agreed.apply_to(file).digest() != file.digest()
    assert voting_settings(agreed) == voting_settings(former), "it gives no right"


@pytest.mark.parametrize(
    ("line", "digest", "end"),
    [
        ("", "fd26def033ba0cde07f70a2f6ad9db2e", ""),
        ("token_min_ms = 250\n", "a192e9af1708c7f6d8608eab249b706f", ',"token_min_ms":250'),
    ],
)
def test_digest_and_text_are_those_of_earlier_releases(line: str, digest: str, end: str) -> None:
    file = Settings.parse(line + FILE, "")
    assert file.digest() == digest
    assert msgspec.structs.replace(AgreedSettings.from_settings(file), epoch=2).text == (
        '{"cluster":"demo","nodes":[{"name":"n1","id":1,"votes":1}],"links":[],"engine":"heartbeat","token_ms":1000,'
        '"quorum":{"two_node":false,"wait_for_all":false,"last_man_standing":false,"last_man_standing_window_ms":10000,'
        '"auto_tie_breaker":false,"auto_tie_breaker_node":"lowest"},"epoch":2' + end + "}"
    )
