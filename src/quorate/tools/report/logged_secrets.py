"""Finds the passwords that a node's logs may contain. Agents also write to syslog, where quorate cannot mask them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from quorate.model.cib import Cib
from quorate.model.cib.masks import owner_id
from quorate.model.masking.agent_output import collect_secrets
from quorate.model.secrets import MARK, Secret, validate_secret
from quorate.model.state.history import DIRECTORY as HISTORY

from ..failure import CommandFailed


def load_logged_secrets(state_dir: Path, since: int, until: int) -> tuple[str, ...]:
    """Return the secrets of the configurations at both ends of a period, and of the latest one."""
    from ..history.reader import ConfigurationHistory

    try:
        history = ConfigurationHistory(state_dir / HISTORY)
        entries = (*history.latest_changes(1), history.entry_at_time(since), history.entry_at_time(until))
    except CommandFailed:  # A report must also work on a broken node, and its list of changes has this error.
        return ()
    cibs = (entry.cib for entry in entries if entry is not None and entry.compressed_cib)
    return tuple(dict.fromkeys(secret for cib in cibs for secret in _find_secrets(cib, state_dir)))


def _find_secrets(cib: Cib, state_dir: Path) -> Iterator[str]:
    # The log is useless without the names of nodes and resources.
    names = {element.get("uname") or element.get("id") for element in cib.configuration.iter("*")}
    for element in cib.configuration.iter("nvpair", "recipient", "docker", "podman"):
        name, owner = element.get("name", ""), owner_id(element)
        value = configured = element.get("value") or element.get("options") or ""
        if value == MARK and not validate_secret(Secret(resource=owner, parameter=name, value=None, changed_at=0)):
            with contextlib.suppress(OSError):  # No agent of this node gets the value then.
                value = (state_dir / "secrets" / owner / name).read_text(encoding="utf-8", errors="replace")
        yield from (secret for secret in collect_secrets({name: value}, {name: configured}) if secret not in names)
