"""Reads a node's keepalived.conf and the files that it includes, from their place or from a copy of their directory."""

from __future__ import annotations

import os
import pwd
import shlex
import shutil
from collections.abc import Iterator
from glob import iglob
from itertools import islice
from pathlib import Path

import msgspec

from quorate.model.files.keepalived import FILE_BYTES_MAX, statement_tree
from quorate.model.files.saved_text import REMEDY, NotText, decode_text
from quorate.model.masks import mask_secrets
from quorate.model.migration import BehaviourDifference
from quorate.model.migration.keepalived.node import NodeConfiguration, interpret_node
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit

DIRECTORY = Path("/etc/keepalived")
CONF_NAME = "keepalived.conf"
_INCLUDED_FILES_MAX = 1000


def load_node(path: Path, node: str, peer: str, *, is_copy: bool) -> NodeConfiguration:
    """Return what keepalived does on `node`. `path` is its keepalived.conf, or the directory of that file.

    In a copy, includes below /etc/keepalived are looked up beside the copied file. Raises CommandFailed, MigrationError.
    """
    conf_path = path / CONF_NAME if os.path.isdir(path) else path
    includes = _Includes(conf_path.parent.absolute() if is_copy else None)
    tree = statement_tree(_load_text(conf_path), node, file=str(conf_path), include=includes.load)
    configuration = interpret_node(tree, str(conf_path), node, peer)
    differences = (*configuration.differences, *includes.differences.values())
    return msgspec.structs.replace(configuration, differences=differences)


def script_differences(configuration: NodeConfiguration) -> Iterator[BehaviourDifference]:
    """Yield a note for each script of this machine that has a password, cannot run, or seems to depend on keepalived."""
    commands = [
        command
        for role in configuration.roles
        for command in (
            *(track.check.command for track in role.tracks),
            *(command for notification in role.notifications for command in notification.commands.values()),
        )
        if command is not None
    ]
    for words, user in dict.fromkeys((command.words, command.user.partition(":")[0]) for command in commands):
        program, place = shutil.which(words[0]), " ".join(words)
        if (masked_command := mask_secrets(shlex.join(words))) != shlex.join(words):
            place = masked_command
            yield BehaviourDifference(
                place=place,
                consequence="its password becomes part of the configuration, which the group haclient can read; "
                "move it into a file that the program reads",
            )
        if user and not _is_user(user):
            consequence = (
                f"there is no user {user} here, so this script cannot run, and as a check it fails; create the user, "
                "or if that word is an argument, put the whole command in quotes"
            )
        elif program is None:
            consequence = "this program is missing here, or not executable; keepalived skips such a check, but under quorate it fails"
        elif any(_mentions_daemon(text) for text in (" ".join(words[1:]), *map(_script_text, (program, *words[1:2])))):
            consequence = (
                "it mentions keepalived; if it stops keepalived to give up the address, make it exit with 1 instead, "
                "and use it as a check without a weight"
            )
        else:
            continue
        yield BehaviourDifference(place=place, consequence=consequence)


def _is_user(name: str) -> bool:
    try:
        pwd.getpwnam(name)
    except KeyError:
        return False
    return True


def _mentions_daemon(text: str) -> bool:
    """Return whether a line of a script names the program, the unit or the PID file, and not just a directory."""
    return any(
        word.strip("\"'`();").rpartition("/")[2] in ("keepalived", "keepalived.service", "keepalived.pid")
        for line in text.splitlines()
        for word in line.partition("#")[0].split()
    )


def _script_text(path: str) -> str:
    """Return the text of a script, or "" for a binary and for what is not a readable file."""
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        return ""
    with open(path, "rb") as file:
        data = file.read(FILE_BYTES_MAX)
    return "" if b"\0" in data else data.decode(errors="replace")


class _Includes:
    """Finds and reads included files. `copy_directory` stands for /etc/keepalived if the files are another node's."""

    def __init__(self, copy_directory: Path | None) -> None:
        self._copy_directory = copy_directory
        self._file_count = 0
        self.differences: dict[str, BehaviourDifference] = {}

    def load(self, pattern: str, including_file: str) -> list[tuple[str, str]]:
        directory, relative_pattern = Path(including_file).parent, pattern
        if self._copy_directory is not None and os.path.isabs(pattern):
            if not Path(pattern).is_relative_to(DIRECTORY):
                raise CommandFailed(
                    Exit.NOINPUT,
                    f"{including_file} includes {pattern}, which is on the other node; copy it beside that file, and "
                    "make the include relative in the copy",
                )
            directory, relative_pattern = self._copy_directory, str(Path(pattern).relative_to(DIRECTORY))
        names = sorted(islice(iglob(relative_pattern, root_dir=directory), _INCLUDED_FILES_MAX + 1))
        self._file_count += len(names)
        if self._file_count > _INCLUDED_FILES_MAX:
            raise CommandFailed(
                Exit.DATAERR,
                f"{including_file}: `include {pattern}` leads to more than {_INCLUDED_FILES_MAX} files; check whether "
                "a file includes itself",
            )
        paths = [directory / name for name in names if not os.path.isdir(directory / name)]
        if not paths:
            consequence = f"`include {pattern}` matches no file; if it does on that node, copy those files too"
            self.differences[pattern] = BehaviourDifference(place=including_file, consequence=consequence)
        return [(str(path), _load_text(path)) for path in paths]


def _load_text(path: Path) -> str:
    """Return the text of a file in any encoding that keeps ASCII, or in UTF-16. Raises CommandFailed."""
    if os.path.exists(path) and not os.path.isfile(path):
        raise CommandFailed(Exit.NOINPUT, f"{path} is not a regular file; name a keepalived.conf")
    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandFailed(
            Exit.NOINPUT,
            f"{path} cannot be read ({error.strerror}); run this as root, and check --keepalived-conf and --peer-conf",
        ) from None
    if len(data) > FILE_BYTES_MAX:
        raise CommandFailed(Exit.DATAERR, f"{path} is longer than {FILE_BYTES_MAX // 1024} KiB; name a keepalived.conf")
    try:
        return decode_text(data, errors="replace").replace("\r\n", "\n").replace("\r", "\n")
    except NotText as error:
        raise CommandFailed(Exit.DATAERR, f"{path} {error}; {in_words(REMEDY)}") from None
