"""Reads a case: the keepalived.conf of each node, and the stand-ins for what these files refer to."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec

CASE_FILE = "case.toml"
RECORDER = "record"  # Each node has this notify script beside its keepalived.conf.
CONF_DIRECTORY = "/etc/keepalived"


class CaseError(Exception):
    """A case cannot be read or played."""


class Check(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The shell commands that make a check fail and pass. `repair` also runs at each boot."""

    fail: str
    repair: str


class Environment(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The content of case.toml."""

    networks: int = 1
    advert_s: float = 1
    check_s: float = 0  # The slowest check needs this long to change its verdict.
    delay_s: float = 0  # This is the longest `preempt_delay`.
    scripts: dict[str, str] = {}
    notify_scripts: tuple[str, ...] = ()
    checks: dict[str, Check] = {}


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """One configuration. The files are keyed by node, and the first node is the preferred one."""

    name: str
    environment: Environment
    imported_confs: dict[str, str]
    running_confs: dict[str, str]  # These differ only where keepalived cannot run a feature in a namespace.

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.imported_confs)


def load_case(directory: Path, *, adds_notify: bool = False) -> Case:
    """Return the case in a directory. Raises CaseError."""
    try:
        environment = msgspec.toml.decode((directory / CASE_FILE).read_bytes(), type=Environment)
    except (OSError, msgspec.DecodeError) as error:
        raise CaseError(f"{directory / CASE_FILE}: {error}") from None

    def load_confs(suffix: str) -> dict[str, str]:
        confs = {file.stem: file.read_bytes().decode() for file in sorted(directory.glob(f"n[1-9].{suffix}"))}
        return {node: add_notify(conf) if adds_notify else conf for node, conf in confs.items()}

    confs = load_confs("conf")
    if len(confs) < 2:
        raise CaseError(f"{directory} needs n1.conf and n2.conf")
    return Case(
        name=directory.name, environment=environment, imported_confs=confs, running_confs=confs | load_confs("running")
    )


def add_notify(conf: str) -> str:
    """Give each instance a `notify` script, unless the file has one."""
    if re.search(r"(?m)^\s*notify\s", conf):
        return conf
    return re.sub(r"(?m)^\s*vrrp_instance\s+\S+\s*\{", rf"\g<0>\n    notify {CONF_DIRECTORY}/{RECORDER}", conf)
