"""What the agents `check`, `notify` and `notifier` share: they run an administrator's script by keepalived's rules.

No shell interprets a command. Its words are split at blanks, and quotes keep words together.

Source: keepalived.conf(5), "SCRIPTS".
"""

import errno
import grp
import os
import pwd
import shlex
import shutil
import stat
import subprocess
import sys

from ocf_contract import (
    CONFIGURED,
    GENERIC,
    INSTALLED,
    PERM,
    SUCCESS,
    UNIMPLEMENTED,
    Failure,
    meta,
    parameter,
    set_exit_reason,
)

DEFAULT_USER = "keepalived_script"  # If it does not exist, scripts run as the agent's user.
_CLUSTER_VARIABLES = ("OCF_", "__OCF_", "HA_", "PCMK_", "CRM_")
SHORTAGE_ERRNOS = (errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE)


class Shortage(Failure):
    """The node lacks processes, memory or descriptors. That says nothing about a script or a service."""

    def __init__(self, error):
        super().__init__(GENERIC, f"this node is short of resources: {error.strerror}")


def state_path(name):
    directory = os.environ.get("HA_RSCTMP") or "/run/resource-agents"
    os.makedirs(directory, mode=0o755, exist_ok=True)
    return os.path.join(directory, name)


def replace_file(name, text):
    """Write a state file so that another agent never reads a part of it. Raises OSError."""
    new_path = state_path(f".{name}")
    try:
        with open(os.open(new_path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8") as file:
            file.write(text)
        os.replace(new_path, state_path(name))
    except OSError as error:
        if error.errno != errno.ENOSPC or not os.path.exists(state_path(name)):
            raise
        _overwrite_file(state_path(name), text.encode())


def _overwrite_file(path, data):
    """Reuse the space that a file has on a full file system. Blanks cover the rest of its old content."""
    with open(path, "r+b") as file:
        if data:
            os.posix_fallocate(file.fileno(), 0, len(data))  # What does not fit must not be written in part.
        file.write(data.ljust(os.path.getsize(path)))


def is_probe(action):
    return action == "monitor" and meta("interval", "0") == "0"


def is_enabled(name):
    return parameter(name, "false").lower() not in ("false", "no", "off", "0")


def command_words(name):
    """Return the words of the command in this parameter. Raises Failure."""
    try:
        return shlex.split(parameter(name))
    except ValueError as error:
        raise Failure(CONFIGURED, f"{name}={parameter(name)!r}: {error}") from None


def whole_number(name, default, least=1):
    """Return the value of a numeric parameter. Raises Failure."""
    text = parameter(name, str(default))
    if not (text.isascii() and text.isdecimal() and len(text) < 7 and int(text) >= least):
        raise Failure(CONFIGURED, f"{name}={text!r}: give a whole number of at least {least}")
    return int(text)


def start_script(words, user, is_secure):
    """Start a script in a session of its own, as "USER[:GROUP]" or as the default user. Raises Failure."""
    account, gid = _identity(user)
    program = shutil.which(words[0])
    if program is None:
        raise Failure(INSTALLED, f"{words[0]} is {'not executable' if os.path.exists(words[0]) else 'missing'}")
    if account.pw_uid == 0 and is_secure:
        _check_only_root_can_change(program)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(_CLUSTER_VARIABLES)}
    if environment.get("LC_ALL") == "C":  # The cluster sets it for agents. Under keepalived, LANG applies.
        del environment["LC_ALL"]
    options = {"env": {**environment, "HOME": account.pw_dir, "USER": account.pw_name, "LOGNAME": account.pw_name}}
    options |= {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    if (account.pw_uid, gid) != (os.geteuid(), os.getegid()):
        options |= {"user": account.pw_uid, "group": gid, "extra_groups": os.getgrouplist(account.pw_name, gid)}
    argv = [os.path.abspath(program), *words[1:]]
    try:
        try:
            return subprocess.Popen(argv, cwd="/", start_new_session=True, **options)
        except OSError as error:
            if error.errno != errno.ENOEXEC:
                raise
        return subprocess.Popen(["/bin/sh", *argv], cwd="/", start_new_session=True, **options)  # It has no `#!` line.
    except OSError as error:
        if error.errno in SHORTAGE_ERRNOS:
            raise Shortage(error) from None
        raise Failure(PERM, f"{program} cannot be run as {account.pw_name}: {error.strerror}") from None


def _identity(user):
    name, _, group = user.partition(":")
    try:
        account = pwd.getpwnam(name or DEFAULT_USER)
    except KeyError:
        if name:
            raise Failure(INSTALLED, f"there is no user {name} on this node") from None
        account = pwd.getpwuid(os.geteuid())
    try:
        return account, grp.getgrnam(group).gr_gid if group else account.pw_gid
    except KeyError:
        raise Failure(INSTALLED, f"there is no group {group} on this node") from None


def _check_only_root_can_change(program):
    for path in (os.path.abspath(program), os.path.realpath(program)):
        while True:
            info = os.stat(path)
            is_shared = info.st_mode & stat.S_IWOTH or (info.st_mode & stat.S_IWGRP and info.st_gid != 0)
            is_sticky_directory = stat.S_ISDIR(info.st_mode) and info.st_mode & stat.S_ISVTX
            if info.st_uid != 0 or (is_shared and not is_sticky_directory):
                raise Failure(PERM, f"{program} is not run as root, because another user can change {path}")
            if path == os.path.dirname(path):
                break
            path = os.path.dirname(path)


def run_agent(metadata, act):
    """Execute the action that the command line names, and return the exit code."""
    action = sys.argv[1] if len(sys.argv) > 1 else os.environ.get("__OCF_ACTION", "")
    if action in ("meta-data", "metadata"):
        sys.stdout.write(metadata)
        return SUCCESS
    if action not in ("start", "stop", "monitor", "reload-agent", "validate-all"):
        sys.stderr.write(f"usage: {sys.argv[0]} {{start|stop|monitor|reload-agent|validate-all|meta-data}}\n")
        return UNIMPLEMENTED
    try:
        return act(action)
    except Failure as failure:
        set_exit_reason(str(failure))
        return failure.code
