"""Works out what the kernel would let an account do with a file, without becoming that account."""

from __future__ import annotations

import errno
import os
import pwd
import struct
from functools import cache

# Source: acl(5), and include/uapi/linux/posix_acl_xattr.h for the layout.
_ACL_USER, _ACL_OWNING_GROUP, _ACL_GROUP = 0x02, 0x04, 0x08


@cache
def _groups_of(uid: int) -> frozenset[int]:
    try:
        account = pwd.getpwuid(uid)
    except KeyError:
        return frozenset()
    return frozenset(os.getgrouplist(account.pw_name, account.pw_gid))


def _read_acl(path: str) -> list[tuple[int, int, int]]:
    """Return the tag, rights and ID of each entry. Raises OSError."""
    try:
        return list(struct.iter_unpack("<HHI", os.getxattr(path, "system.posix_acl_access")[4:]))
    except OSError as error:
        if error.errno in (errno.ENODATA, errno.EOPNOTSUPP):
            return []
        raise


def is_allowed(uid: int, path: str, rights: int) -> bool:
    """Return whether a file itself grants `rights`, such as `os.R_OK`. Its parents do not count. Raises OSError."""
    status = os.stat(path)
    if uid in (0, status.st_uid):
        return uid == 0 or status.st_mode >> 6 & rights == rights
    group_bits = status.st_mode >> 3 & 7  # With an ACL, these are its mask.
    acl = _read_acl(path) or [(_ACL_OWNING_GROUP, group_bits, 0)]
    grants = [bits for tag, bits, number in acl if (tag, number) == (_ACL_USER, uid)] or [
        bits
        for tag, bits, number in acl
        if tag in (_ACL_OWNING_GROUP, _ACL_GROUP)
        and (number if tag == _ACL_GROUP else status.st_gid) in _groups_of(uid)
    ]
    if grants:
        return any(bits & group_bits & rights == rights for bits in grants)
    return status.st_mode & rights == rights
