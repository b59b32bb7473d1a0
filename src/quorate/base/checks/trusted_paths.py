"""Checks whether another user can modify the file that a path leads to. Root checks this before it executes or loads a
file.

A path is trusted if only trusted users can write the file, each directory above it, and each symbolic link on the way.
No other user can change such a path, so the result is still valid when the file is used.
"""

from __future__ import annotations

import functools
import grp
import os
import pwd
import re
import shutil
import stat
from collections.abc import Iterable, Sequence

from quorate.base.kernel import decode_name
from quorate.model.sentences import Sentence, say

_LINKS_MAX = 40  # as in the kernel
_ACL = "system.posix_acl_access"
_SHEBANG_BYTES_MAX = 256  # as in the kernel
_INTERPRETER = re.compile(r"(?:ba|da|k|z)?sh|env|java|node|(?:perl|php|python|ruby)[\d.]*")


def foreign_writer(paths: Iterable[str], uid: int = 0) -> Sentence | None:
    """Return a message if an untrusted user can modify one of the paths, or else None. Root and `uid` are trusted.

    A path that does not exist counts as modifiable by the users who can create it.
    """
    trusted_uids = _administrator_uids() | {uid}
    return next(filter(None, (_examine_path(path, trusted_uids) for path in dict.fromkeys(paths))), None)


def command_paths(argv: Sequence[str]) -> tuple[str, ...]:
    """Return the files that a command line executes: its program, other programs among its arguments, and an
    interpreter's script.
    """
    program = shutil.which(argv[0]) or argv[0]
    is_interpreter = any(_INTERPRETER.fullmatch(os.path.basename(argument)) for argument in argv)
    files = [
        argument
        for argument in argv[1:]
        if os.path.isfile(argument) and (is_interpreter or os.access(argument, os.X_OK))
    ]
    return tuple(path for file in (program, *files) for path in with_interpreter(file))


def with_interpreter(program: str) -> tuple[str, ...]:
    """Return the program, and the interpreter that its first line names."""
    try:
        if not os.path.isfile(program):
            return (program,)
        with open(os.open(program, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as file:
            head = file.read(_SHEBANG_BYTES_MAX) or b""
    except OSError:
        return (program,)  # then it cannot be executed as a script either
    shebang = head[2:].partition(b"\n")[0].partition(b"\0")[0].split() if head.startswith(b"#!") else []
    arguments = [os.fsdecode(field) for field in shebang]
    if arguments and os.path.basename(arguments[0]) == "env":
        arguments += filter(None, map(shutil.which, arguments[1:]))
    return (program, *dict.fromkeys(argument for argument in arguments if argument.startswith("/")))


@functools.cache
def _administrator_uids() -> frozenset[int]:
    """Return the uids that are always trusted.

    They are root, the owner of "/" and the owner of this code. In a user namespace, the owner of "/" is the host's
    root. The owner of this code could make root run anything anyway.
    """
    return frozenset((0, os.stat("/").st_uid, os.stat(__file__).st_uid))


def _examine_path(path: str, trusted_uids: frozenset[int]) -> Sentence | None:
    """Resolve the path one component at a time, as the kernel does, and examine each directory that is passed."""
    if "\0" in path:
        return None  # no file has such a name
    current_path, link_count = "/", 0
    remaining_names = os.path.join(os.getcwd() if not path.startswith("/") else "/", path).split("/")[::-1]
    try:
        while remaining_names:
            name = remaining_names.pop()
            if name in ("", ".", ".."):
                current_path = os.path.dirname(current_path) if name == ".." else current_path
                continue
            directory_status, entry = os.lstat(current_path), os.path.join(current_path, name)
            writer_message = _examine_entry(current_path, directory_status, trusted_uids)
            if writer_message is not None and not (
                directory_status.st_mode & stat.S_ISVTX and directory_status.st_uid in trusted_uids
            ):
                return writer_message
            try:
                status = os.lstat(entry)
            except (FileNotFoundError, NotADirectoryError):
                return writer_message
            # In a sticky directory, only the owner can replace an entry.
            if writer_message is not None and status.st_uid not in trusted_uids:
                return say("drill.owned-by", path=decode_name(entry), user=_user_name(status.st_uid))
            if not stat.S_ISLNK(status.st_mode):
                current_path = entry
                continue
            link_count += 1
            if link_count > _LINKS_MAX:
                return None  # the kernel refuses it, too
            target = os.readlink(entry)
            remaining_names += target.split("/")[::-1]
            current_path = "/" if target.startswith("/") else current_path
        status = os.lstat(current_path)
        return (
            None
            if stat.S_ISCHR(status.st_mode) and current_path == os.devnull
            else _examine_entry(current_path, status, trusted_uids)
        )
    except OSError as error:
        return say("drill.rights-unknown", path=decode_name(path), error=str(error.strerror))


def _examine_entry(path: str, status: os.stat_result, trusted_uids: frozenset[int]) -> Sentence | None:
    """Return a message that says which untrusted user can write this one file or directory, or None."""
    if status.st_uid not in trusted_uids:
        return say("drill.owned-by", path=decode_name(path), user=_user_name(status.st_uid))
    if status.st_mode & stat.S_IWOTH:
        return say("drill.world-writable", path=decode_name(path))
    if status.st_mode & stat.S_IWGRP:  # with an ACL, these bits are its mask
        if _has_acl(path):
            return say("drill.acl-writable", path=decode_name(path))
        name, members = _group_members(status.st_gid)
        if members is None or not members <= trusted_uids:
            return say("drill.group-writable", path=decode_name(path), group=name)
    return None


def _has_acl(path: str) -> bool:
    try:
        return bool(os.getxattr(path, _ACL))
    except OSError:
        return False  # it has none, or the file system has no ACLs


def _group_members(gid: int) -> tuple[str, frozenset[int] | None]:
    """Return the name and the members of a group. The members are None if they cannot be listed, as with a directory
    service.
    """
    try:
        group = grp.getgrgid(gid)
        with open("/etc/group", errors="replace") as file:
            is_local = any(line.startswith(f"{group.gr_name}:") for line in file)
        members = {pwd.getpwnam(name).pw_uid for name in group.gr_mem} | {
            user.pw_uid for user in pwd.getpwall() if user.pw_gid == gid
        }
    except (KeyError, OSError):
        return str(gid), None
    return decode_name(group.gr_name), frozenset(members) if is_local else None


def _user_name(uid: int) -> str:
    try:
        return decode_name(pwd.getpwuid(uid).pw_name)
    except KeyError:
        return str(uid)
