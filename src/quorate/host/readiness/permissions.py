"""Readiness facts about what may block a fully installed service: the firewall, AppArmor and SELinux, and its users and
groups with their limits.

A `ReadinessFact` is one observation (kind, name, value). The readiness check compares these facts between nodes to find
out whether a node could start a service.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import re
import shutil
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path

from quorate.base.checks.programs import output
from quorate.base.optional_files import read_text_or_empty
from quorate.host.linux.accounts import group_name
from quorate.host.sockets.credentials import group_id
from quorate.model.readiness import ReadinessFact
from quorate.model.values import parse_digits

APPARMOR_PROFILES = Path("/sys/kernel/security/apparmor/profiles")
SELINUX_ENFORCE = Path("/sys/fs/selinux/enforce")
PAM_LIMITS_PATHS = ("/etc/security/limits.conf", "/etc/security/limits.d")
_HOOKS = ("input", "output")
_RULE_COUNTERS = re.compile(
    r"(?:(?<!\s)\s++)?counter packets \d+ bytes \d+|\[\d+:\d+\]\s*|(?:(?<!\s)\s++)?# handle \d+"
)
# fail2ban adds its rules at the first ban, so they soon differ between nodes. They block only the banned clients.
_CHAIN_TARGET = re.compile(r"\b(?:jump|goto) ([\w.-]+)")
_FAIL2BAN_CHAIN = re.compile(r"\b(?:chain|jump|-j) f2b-")


def firewall_facts() -> Iterator[ReadinessFact]:
    """Yield the firewall rules for incoming and outgoing packets, one per line and without counters. Named sets are not
    read, because programs fill them at run time.
    """
    if shutil.which("nft"):
        ruleset = output(["nft", "list", "ruleset"])
        rules_by_hook = {hook: list(_nftables_rules(ruleset, hook)) for hook in _HOOKS}
    elif shutil.which("iptables-save"):
        lines = output(["iptables-save", "-t", "filter"]).splitlines()
        lines = [_RULE_COUNTERS.sub("", line).strip() for line in lines]
        rules_by_hook = {
            hook: [line for line in lines if line.startswith((f":{hook.upper()}", f"-A {hook.upper()}"))]
            for hook in _HOOKS
        }
    else:
        return
    for hook, rules in rules_by_hook.items():
        yield ReadinessFact("firewall", hook, "\n".join(rule for rule in rules if not _FAIL2BAN_CHAIN.search(rule)))


def _nftables_rules(text: str, hook: str) -> Iterator[str]:
    """Yield the rules of all chains that are attached to a hook or that those lead to, except fail2ban's."""
    chains: list[tuple[str, list[str]]] = []
    chain: list[str] = []
    for line in text.splitlines():
        rule_text = _RULE_COUNTERS.sub("", line).strip()
        if rule_text.startswith("chain "):
            chains.append((rule_text.split()[1], chain := []))
        elif rule_text == "}":
            chain = []
        elif rule_text:
            chain.append(rule_text)
    chains = [(name, rules) for name, rules in chains if not name.startswith("f2b-")]
    pending = [rules for _, rules in chains if any(f"hook {hook}" in rule for rule in rules)]
    while pending:
        yield from (rules := pending.pop(0))
        targets = {target for rule in rules for target in _CHAIN_TARGET.findall(rule)}
        pending += [rules for name, rules in chains if name in targets]
        chains = [(name, rules) for name, rules in chains if name not in targets]


def confinement_facts(programs: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield whether AppArmor confines each program, and whether SELinux is enforcing."""
    modes = dict(re.findall(r"^(\S+) \((\w+)\)$", read_text_or_empty(APPARMOR_PROFILES), re.MULTILINE))
    for program in programs:
        mode = modes.get(program) or modes.get(program.rpartition("/")[2])
        yield ReadinessFact("confined", program, "enforce" if mode == "enforce" else "no")
    is_enforcing = read_text_or_empty(SELINUX_ENFORCE).strip() == "1"
    yield ReadinessFact("confined", "SELinux", "enforce" if is_enforcing else "no")


def limit_facts(users: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield the limits that pam_limits sets for each of the users."""
    files = [Path(PAM_LIMITS_PATHS[0]), *sorted(Path(PAM_LIMITS_PATHS[1]).glob("*.conf"))]
    rows: list[list[str]] = []
    for file in files:
        rows += [line.partition("#")[0].split() for line in read_text_or_empty(file).splitlines()]
    for user in users:
        user_limits = {(row[1], row[2]): row[3] for row in rows if len(row) == 4 and row[0] in ("*", user)}
        yield ReadinessFact(
            "limits",
            user,
            ", ".join(f"{kind} {name} {value}" for (kind, name), value in sorted(user_limits.items())) or "none",
        )


# The users and groups that a service needs: their existence, IDs, supplementary groups, shell and account expiry.


_USER_PARAMETER = re.compile(
    r"(?:^|_)(?:user|runas|pgdba|owner|group)$|^(?:db|os|run)?(?:user|group)(?:name)?$", re.IGNORECASE
)
_USER_DIRECTIVE = re.compile(
    r"^\s*(?:user|group|run_?as_?user|run_?as_?group)\b[\s=]+[\"']?([a-z_][\w-]*)(?:\s+([a-z_][\w-]*))?",
    re.IGNORECASE | re.MULTILINE,
)
_NAME = re.compile(r"[A-Za-z_][\w.-]*\$?")
_IGNORED_NAMES = ("root", "nobody", "nogroup")
_PROCESS_UID = re.compile(r"^Uid:\s+(\d+)", re.MULTILINE)
_DYNAMIC_UIDS = range(61184, 65520)  # Source: systemd.exec(5), `DynamicUser=`
_DAY_SECONDS = 86_400


def named_users(parameters: Mapping[str, str], texts: Iterable[str]) -> tuple[str, ...]:
    """Return the users and groups that parameters name, or lines such as `user www-data;`. Shell variables are ignored."""
    names = [
        value.partition(":")[0]
        for name, value in parameters.items()
        if _USER_PARAMETER.search(name) and _NAME.fullmatch(value.partition(":")[0])
    ]
    for text in texts:
        names += [name for match in _USER_DIRECTIVE.finditer(text) for name in match.groups() if name]
    return tuple(dict.fromkeys(name for name in names if name not in _IGNORED_NAMES))


def process_users(pids: Iterable[int]) -> tuple[str, ...]:
    """Return the users that a service's processes run as, except those that systemd makes up for one run."""
    names = []
    for pid in sorted(pids):
        if match := _PROCESS_UID.search(read_text_or_empty(f"/proc/{pid}/status")):
            with contextlib.suppress(KeyError):  # A process needs no account.
                names += [] if int(match[1]) in _DYNAMIC_UIDS else [pwd.getpwuid(int(match[1])).pw_name]
    return tuple(dict.fromkeys(name for name in names if name not in _IGNORED_NAMES))


def user_facts(names: Iterable[str], owners: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield the facts about a service's users and groups.

    `names` are user or group names. `owners` are the "user:group" owners of the service's files.
    """
    users = dict.fromkeys(names)
    groups = dict.fromkeys(users)
    for owner in owners:
        user, _, group = owner.partition(":")
        users[user] = groups[group] = None
    for name in groups:
        if name not in _IGNORED_NAMES and (gid := group_id(name)) is not None:
            yield ReadinessFact("group", name, "present")
            yield ReadinessFact("group-number", name, str(gid))
    for name in users:
        if name in _IGNORED_NAMES:
            continue
        try:
            account = pwd.getpwnam(name)
        except KeyError:
            continue
        yield ReadinessFact("user", name, "present")
        yield ReadinessFact("user-number", name, str(account.pw_uid))
        yield ReadinessFact("shell", name, account.pw_shell)
        group_names = sorted(
            {grp_name for gid in os.getgrouplist(name, account.pw_gid) if (grp_name := group_name(gid))}
        )
        yield ReadinessFact("groups-of", name, " ".join(group_names))
        if _has_account_expired(name):
            yield ReadinessFact("account-ended", name, "ended")  # the account has expired


def local_group_facts(
    names: Collection[str], owners: Collection[str], disk_gids: Iterable[int]
) -> Iterator[ReadinessFact]:
    """Yield the groups that only give access to local files, such as `ssl-cert`. Their IDs may differ between nodes.

    `names` and `owners` are as in `user_facts`. `disk_gids` are the groups of its files on the cluster's disks.
    """
    groups = {owner.partition(":")[2] for owner in owners}.difference(names)
    shared_gids = set(disk_gids)
    for user in (*names, *(owner.partition(":")[0] for owner in owners)):
        with contextlib.suppress(KeyError):  # The name is that of a group, or the owner has no account.
            shared_gids.add(pwd.getpwnam(user).pw_gid)
    yield from (
        ReadinessFact("local-group", name, "yes") for name in sorted(groups) if group_id(name) not in shared_gids
    )


def _has_account_expired(name: str) -> bool:
    """Return whether the account has expired (`chage -E`), in which case `su` to it fails."""
    try:
        with open("/etc/shadow", encoding="utf-8", errors="replace") as file:
            row = next((fields for line in file if (fields := line.rstrip("\n").split(":"))[0] == name), None)
    except OSError:
        return False
    return (
        row is not None and len(row) > 7 and row[7].isdecimal() and parse_digits(row[7]) * _DAY_SECONDS <= time.time()
    )
