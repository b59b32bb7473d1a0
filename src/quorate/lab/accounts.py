"""Gives the nodes of a lab the users and groups that `quorate setup` creates, whether or not this machine has them."""

from __future__ import annotations

import grp
import pwd
from pathlib import Path

from quorate.tools.installation.accounts import ADMIN_GROUP, ADMIN_USER, missing_accounts

_SYSTEM_IDS = range(999, 100, -1)  # As useradd --system counts.


def account_files() -> dict[str, tuple[str, int]]:
    """Return this machine's /etc/passwd and /etc/group with the missing accounts, as files of a lab's plan."""
    users, groups = (Path(path).read_text().splitlines() for path in ("/etc/passwd", "/etc/group"))
    group_ids = {group.gr_name: group.gr_gid for group in grp.getgrall()}
    used_ids = {*group_ids.values(), *(user.pw_uid for user in pwd.getpwall())}
    free_ids = (number for number in _SYSTEM_IDS if number not in used_ids)
    for account, number in zip(missing_accounts(), free_ids, strict=False):
        group = ADMIN_GROUP if account.name == ADMIN_USER else account.name
        if group not in group_ids:
            group_ids[group] = number
            groups.append(f"{group}:x:{number}:")
        if account.name != ADMIN_GROUP:
            users.append(f"{account.name}:x:{number}:{group_ids[group]}::/nonexistent:/usr/sbin/nologin")
    return {"/etc/passwd": ("\n".join(users) + "\n", 0o644), "/etc/group": ("\n".join(groups) + "\n", 0o644)}
