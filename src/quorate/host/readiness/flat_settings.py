"""Puts the lines of a file of `name = value` settings into one order, where their order means nothing to the service.

Equal nodes differ in it. For example, `postconf -e` appends its arguments in a random order.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping

# The syntax does not show whether a setting applies to those after it, so only these programs' files are sorted.
_UNORDERED_FILE = re.compile(r".*/(?:vsftpd|postgresql|dnsmasq|pdns|powerdns)\b.*\.conf|.*\.properties")
_SETTING = re.compile(r"(?!include|conf-(?:file|dir|script))([\w.-]+)=", re.IGNORECASE)
_OWN_NAME = re.compile(r"\$[{(]?my(?:hostname|domain)\b")
_Setting = tuple[str, dict[int, str]]  # its name, and its lines by their number


def in_fixed_order(path: str, lines: dict[int, str]) -> dict[int, str]:
    """Return the significant lines of a file, sorted by setting if it has only settings that are independent."""
    is_postfix = os.path.basename(path) == "main.cf"  # Its variables are expanded only when they are used.
    if not is_postfix and not _UNORDERED_FILE.fullmatch(path):
        return lines
    if (settings := _split_settings(lines)) is None:
        return lines
    if is_postfix:
        settings = _without_greeting_name(settings)
    elif not _are_independent(settings):
        return lines
    settings.sort(key=lambda setting: setting[0])
    return {number: line for _, setting_lines in settings for number, line in setting_lines.items()}


def _are_independent(settings: list[_Setting]) -> bool:
    """Return False if a setting is repeated, uses a variable, or goes on in a line that only looks like another."""
    lines = (line for _, setting_lines in settings for line in setting_lines.values())
    is_repeated = len({name.lower() for name, _ in settings}) < len(settings)
    return not is_repeated and not any("$" in line or line.endswith("\\") for line in lines)


def _split_settings(lines: Mapping[int, str]) -> list[_Setting] | None:
    """Return the settings with their continuation lines, or None if a line is something else, such as a section."""
    settings: list[_Setting] = []
    for number, line in lines.items():
        if match := _SETTING.match(line):
            settings.append((match[1], {number: line}))
        elif line.startswith(" ") and settings:
            settings[-1][1][number] = line
        else:
            return None
    return settings


def _without_greeting_name(settings: list[_Setting]) -> list[_Setting]:
    """Drop Postfix's `myhostname` if it only says how the machine introduces itself, and decides no mail's route.

    Source: postconf(5), by which `mydestination` and `myorigin` default to it.
    """
    values = {name: " ".join(lines.values()) for name, lines in settings}
    users = {name for name, value in values.items() if _OWN_NAME.search(value)} - {"smtpd_banner", "smtp_helo_name"}
    if users or "mydestination" not in values or "myorigin" not in values:
        return settings
    return [setting for setting in settings if setting[0] != "myhostname"]
