"""Finds what a service needs to let users log in through PAM: its PAM files, and the local accounts that those admit.

A password's hash leaves the node only as a keyed digest.

Source: pam.conf(5), pam_listfile(8), pam_shells(8), shadow(5), crypt(5).
"""

from __future__ import annotations

import glob
import os
import re
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import Sentence, say
from quorate.model.values import parse_digits

from .digests import FileDigester
from .paths import ServicePathFinder, is_below, load_text, read_text_file

ETC = Path("/etc")
ACCOUNTS_MAX = 1000
_FILES_MAX = 50
_DAY_SECONDS = 86_400
_SERVICE_SETTING = re.compile(r"""pam_?service(?:_name)?["\s=]+([\w.-]+)""", re.IGNORECASE)
# These change the user or run jobs, which needs no login.
_TOOLS = frozenset("su runuser sudo login passwd chpasswd newusers chsh chfn cron crond atd other".split())
# These packages install a PAM file, but ask it about their clients only with such a setting.
_ENABLING_SETTINGS = {
    "postgresql": r"^[ \t]*(?:host\w*|local)[ \t].*\bpam\b",
    **dict.fromkeys(("mariadb", "mysql"), r"auth(?:entication)?_pam"),
    "vsftpd": r"^local_enable=(?:yes|true|1)",
}
_SSH_METHOD = re.compile(
    r"^[ \t]*(password|kbdinteractive|challengeresponse)authentication[ \t=]+(yes|no)", re.MULTILINE
)
_SSH_BLOCK = re.compile(r"^[ \t]*(?:match|host)\s", re.MULTILINE)
_ADMINISTRATORS = ("sudo", "wheel", "admin")  # They often have a different password on each node.
_RULE = re.compile(r"^[ \t]*(-?)(auth|account|session)\s+(\[[^\]\n]*\]|\w+)\s+(\S+)([^#\n]*)", re.MULTILINE)
_INCLUDE = re.compile(r"^[ \t]*(?:@include|\w+\s+(?:include|substack))\s+(\S+)", re.MULTILINE)
_DEFAULT_FILES = {"pam_access.so": "security/access.conf", "pam_time.so": "security/time.conf"}
_MODULE_DIRECTORIES = ("/usr/lib/*/security", "/usr/lib*/security")


class PamRule(NamedTuple):
    path: str
    phase: str
    module: str
    arguments: Mapping[str, str]
    is_optional: bool
    is_required: bool


class PamStack:
    """The PAM files of a service, with all that they include."""

    def __init__(self, program_names: Iterable[str], texts: Collection[str]) -> None:
        names = [name for text in texts for name in _SERVICE_SETTING.findall(text)]
        names = names or [name for name in program_names if name not in _TOOLS]
        names = [name for name in names if os.path.isfile(ETC / "pam.d" / name)]
        used_names = {name for name in names if _is_enabled(name, texts)}
        self.has_logins = bool(used_names)
        self._has_only_keys = used_names == {"sshd"} and _refuses_ssh_passwords(texts)
        pending_paths = [str(ETC / "pam.d" / name) for name in names]
        self.texts: dict[str, str] = {}
        while pending_paths and len(self.texts) < _FILES_MAX:
            if (path := pending_paths.pop(0)) not in self.texts and (text := read_text_file(path)) is not None:
                self.texts[path] = re.sub(r"#.*", "", text).replace("\\\n", " ")
                pending_paths += (str(ETC / "pam.d" / name) for name in _INCLUDE.findall(self.texts[path]))
        self.rules = [
            PamRule(
                path,
                phase,
                module,
                dict(re.findall(r"\b(\w+)=(\S+)", rest)),
                is_optional=bool(dash) or control == "optional",
                is_required=control in ("required", "requisite"),
            )
            for path, text in self.texts.items()
            for dash, phase, control, module, rest in _RULE.findall(text)
            if module.endswith(".so")
        ]

    def uses(self, module: str) -> bool:
        return any(rule.module.endswith(module) and rule.phase != "session" for rule in self.rules)

    @property
    def checks_local_passwords(self) -> bool:
        has_rule = any(rule.module.endswith("pam_unix.so") and rule.phase == "auth" for rule in self.rules)
        return has_rule and not self._has_only_keys

    def add_paths(self, finder: ServicePathFinder) -> None:
        """Add its files, its modules and their lists. Of /etc/shells, only the shells of the accounts matter."""
        for path in self.texts:
            finder.add(path, path, is_optional=True, is_searched=False)
        for rule in (rule for rule in self.rules if not rule.is_optional):
            patterns = (os.path.join(directory, glob.escape(rule.module)) for directory in _MODULE_DIRECTORIES)
            paths = [path for pattern in patterns for path in glob.glob(pattern)][:1]
            paths += (
                f"{value}.db" if name == "db" else value
                for name, value in rule.arguments.items()
                if value.startswith("/") and "%" not in value and rule.phase != "session"
            )
            paths += [str(ETC / _DEFAULT_FILES[rule.module])] if rule.module in _DEFAULT_FILES else []
            for path in paths:
                finder.add(os.path.normpath(path), rule.path, is_optional=True, is_searched=False)

    def list_admitted(self, names: Iterable[str]) -> list[str]:
        """Return the users that no list of users keeps out."""
        admitted = list(names)
        for rule in self.rules:
            is_binding = rule.is_required and "apply" not in rule.arguments
            if is_binding and rule.module == "pam_listfile.so" and rule.arguments.get("item") == "user":
                if (text := read_text_file(rule.arguments.get("file", ""))) is not None:
                    listed_names, is_allowed = set(text.split()), rule.arguments.get("sense") == "allow"
                    admitted = [name for name in admitted if (name in listed_names) == is_allowed]
        return admitted


def _is_enabled(name: str, texts: Iterable[str]) -> bool:
    pattern = _ENABLING_SETTINGS.get(name)
    return pattern is None or any(re.search(pattern, text, re.IGNORECASE | re.MULTILINE) for text in texts)


def _refuses_ssh_passwords(texts: Iterable[str]) -> bool:
    """Return whether both ways to give a password are off for all clients. Source: sshd_config(5)."""
    refused_methods: set[str] = set()
    for text in map(str.lower, texts):
        if any(answer == "yes" for _, answer in _SSH_METHOD.findall(text)):
            return False
        refused_methods.update(method for method, _ in _SSH_METHOD.findall(_SSH_BLOCK.split(text, 1)[0]))
    return "password" in refused_methods and len(refused_methods) > 1


class LocalAccounts:
    """The accounts in this node's own files, which are read when first needed. The methods raise OSError."""

    def __init__(self, digester: FileDigester, disks: Collection[str]) -> None:
        self._digester, self._disks = digester, disks

    @cached_property
    def _users(self) -> dict[str, list[str]]:
        return _read_table("passwd", 7)

    @cached_property
    def _shadow(self) -> dict[str, list[str]]:
        return _read_table("shadow", 9)

    @cached_property
    def _groups(self) -> dict[str, list[str]]:
        return _read_table("group", 4)

    @cached_property
    def _shells(self) -> list[str]:
        return (read_text_file(str(ETC / "shells")) or "").split()

    def list_logins(self, stack: PamStack) -> list[str]:
        """Return the users who can log in to a service with a password, without the machine's administrators."""
        if not stack.has_logins or not stack.uses("pam_unix.so"):
            return []
        administrators = {name for group in _ADMINISTRATORS for name in self._members(group)}
        return stack.list_admitted(
            name
            for name, row in self._users.items()
            if row[2] != "0" and name not in administrators and self._state(name) == "open"
            if not stack.uses("pam_shells.so") or self._shell(name) in self._shells
        )

    def service_facts(self, stack: PamStack) -> Iterator[ReadinessFact | Sentence]:
        names = self.list_logins(stack)
        if len(names) > ACCOUNTS_MAX:
            yield say("readiness.too-many-logins", most=ACCOUNTS_MAX)
        if names and stack.uses("pam_shells.so"):
            yield ReadinessFact("needs-shell", str(ETC / "shells"), "yes")
        for name in names[:ACCOUNTS_MAX]:
            facts = self.account_facts(name)
            yield from (fact for fact in facts if fact.kind != "password" or stack.checks_local_passwords)

    def list_homes(self, stack: PamStack) -> list[str]:
        return [os.path.normpath(self._users[name][5]) for name in self.list_logins(stack)[:ACCOUNTS_MAX]]

    def account_facts(self, name: str) -> Iterator[ReadinessFact]:
        """Yield whether a user can log in. A "password" is the digest of its hash, that of its salt, and its day."""
        yield ReadinessFact("login", name, state := self._state(name))
        if state != "open":
            return
        _, password, day, *_ = self._shadow[name]
        digests = (self._digester.digest(f"{name}:{text}") for text in (password, password.rpartition("$")[0]))
        yield ReadinessFact("password", name, " ".join((*digests, day if day.isdecimal() else "0")))
        yield ReadinessFact("login-home", name, self._home_state(name))
        if self._shell(name) not in self._shells:
            yield ReadinessFact("unlisted-shell", name, self._shell(name))

    def _shell(self, name: str) -> str:
        return self._users[name][6] or "/bin/sh"

    def _members(self, group: str) -> list[str]:
        return self._groups[group][3].split(",") if group in self._groups else []

    def _state(self, name: str) -> str:
        if name not in self._users:
            return ""
        if name not in self._shadow or self._shadow[name][1][:1] in ("", "!", "*"):
            return "locked"
        changed, _, lifetime, _, _, end = (
            parse_digits(text) if text.isdecimal() else None for text in self._shadow[name][2:8]
        )
        today = time.time() // _DAY_SECONDS
        is_outdated = changed == 0 or (changed is not None and lifetime is not None and changed + lifetime < today)
        return "expired" if is_outdated or (end and end <= today) else "open"

    def _home_state(self, name: str) -> str:
        """Return what the user may do in the home directory. On shared storage, that follows from the user's ID."""
        _, _, uid, gid, _, home, _ = self._users[name]
        if is_below(home, self._disks) or is_below(os.path.realpath(home), self._disks):
            return f"uid {uid}"
        try:
            status = os.stat(home)
        except (FileNotFoundError, NotADirectoryError):
            return "missing"
        gids = {gid, *(row[2] for row in self._groups.values() if name in row[3].split(","))}
        rights = status.st_mode >> (6 if str(status.st_uid) == uid else 3 if str(status.st_gid) in gids else 0)
        return "closed" if not rights & 1 else "writable" if rights & 2 else "read-only"


def _read_table(name: str, column_count: int) -> dict[str, list[str]]:
    if (text := load_text(str(ETC / name))) is None:
        raise OSError(0, "it is too long, or no text", str(ETC / name))
    rows = (line.split(":") for line in reversed(text.splitlines()))
    return {row[0]: row for row in sorted(rows, key=lambda row: row[0]) if len(row) == column_count}
