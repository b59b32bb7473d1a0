"""Converts the agreed (cluster-wide) settings to plain TOML values and back, validating them by the same rules as
quorate.toml.

`to_raw` returns the values as they would be read from a file, and the caller changes them. `validate_raw` runs `parser`
on the result. Its errors name the setting instead of a line of a file.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import corosync as corosync_conf
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits
from quorate.model.words import LocalizedError, error_message

from . import Link, Mistake, Settings, SettingsError
from .agreed import AgreedSettings
from .options import SHARED_KEY_NAMES
from .parser import SettingsReader

RawTable = dict[str, Any]
_PLACEHOLDER_WATCHDOG_DEVICE = "/dev/watchdog"  # Only the timeout is cluster-wide, not the device.
_ROW_KEY = lazy_pattern(r"(nodes|links|arbiters)\[(\d+)\](?:\.(.*))?")


class SettingsChangeError(LocalizedError):
    """The change to the settings is not possible. The message has one line for each reason."""


def to_raw(agreed: AgreedSettings) -> RawTable:
    """Return the settings as plain values, including defaults. The caller may modify the result."""
    return {
        **{name: getattr(agreed, name) for name in SHARED_KEY_NAMES},
        "quorum": msgspec.structs.asdict(agreed.quorum),
        "nodes": [msgspec.structs.asdict(node) for node in agreed.nodes],
        "links": [_raw_link(link) for link in agreed.links],
        "arbiters": [_raw_arbiter(arbiter) for arbiter in agreed.arbiters],
    }


def _raw_link(link: Link) -> RawTable:
    row = {"name": link.name, "kind": link.kind, "number": link.number, **msgspec.structs.asdict(link)}
    return {key: dict(value) if key in ("addresses", "devices") else value for key, value in row.items()}


def _raw_arbiter(arbiter: Arbiter) -> RawTable:
    row = {**arbiter.values_by_key(), "options": dict(arbiter.options)}
    return row if arbiter.nature is Nature.VOTE else {key: row[key] for key in row if key not in ("votes", "hold")}


class _RawReader(SettingsReader):
    """A settings parser that takes plain values instead of TOML text."""

    def __init__(self, raw: RawTable) -> None:
        super().__init__("", "")
        self._raw = raw

    def _load(self) -> RawTable:
        return self._raw


def validate_raw(agreed: AgreedSettings, raw: RawTable) -> AgreedSettings:
    """Validate `raw` and return the new settings, with addresses in canonical form. `agreed` holds the current
    settings. Raises SettingsChangeError with all errors.
    """
    values = {**raw, "node": raw["nodes"][0]["name"]}
    if agreed.watchdog_ms:
        values["watchdog"] = {"device": _PLACEHOLDER_WATCHDOG_DEVICE, "timeout_ms": agreed.watchdog_ms}
    try:
        settings = _RawReader(values).settings(Settings)
        if settings.engine == "corosync":
            corosync_conf.format_conf(settings)
    except SettingsError as error:
        raise SettingsChangeError(
            say("changes.lines", sentences=tuple(_error_message(problem, raw) for problem in error.problems))
        ) from None
    except ValueError as error:
        raise SettingsChangeError(error_message(error)) from None
    return _with_change_state(agreed, settings)


def _with_change_state(agreed: AgreedSettings, settings: Settings) -> AgreedSettings:
    """Return the cluster-wide part of `settings`. The fields `epoch`, `cluster_id` and `previous_settings` track
    changes and are in no file, so they are taken from `agreed`.
    """
    return msgspec.structs.replace(
        AgreedSettings.from_settings(settings),
        epoch=agreed.epoch,
        cluster_id=agreed.cluster_id,
        previous_settings=agreed.previous_settings,
    )


def _error_message(problem: Mistake, raw: RawTable) -> LocalizedText:
    prefix = " ".join(_error_prefixes(problem.key, raw))
    return (
        say("changes.mistake", where=prefix, problem=problem.problem_and_remedy)
        if prefix
        else problem.problem_and_remedy
    )


def _error_prefixes(key: str, raw: RawTable) -> Iterator[str]:
    """Yield prefixes for an error, such as `link net0:` or `token_ms:`. Yield none if the message already names the
    setting.
    """
    if match := _ROW_KEY.fullmatch(key):
        table, number, subkey = match[1], parse_digits(match[2]) - 1, match[3] or ""
        if table != "nodes":
            yield f"{table.removesuffix('s')} {raw[table][number].get('name', '')}:"
        if subkey and subkey not in ("name", "addresses", "devices"):
            yield f"{subkey.removeprefix('options.')}:"
    elif key and key not in ("nodes", "links", "arbiters", "node"):
        yield f"{key.removeprefix('quorum.')}:"
