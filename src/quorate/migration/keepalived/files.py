"""Reads a node's keepalived.conf and the files that it includes, from their place or from a copy of their directory."""

from __future__ import annotations

import os
from glob import iglob
from itertools import islice
from pathlib import Path

import msgspec

from quorate.migration.core.keepalived.differences import Difference
from quorate.migration.core.keepalived.node import interpret_node
from quorate.migration.core.keepalived.roles import NodeConfiguration
from quorate.migration.small_files import decode_file
from quorate.model.files.keepalived import FILE_BYTES_MAX, statement_tree
from quorate.tools.failure import CommandFailed, Exit

DIRECTORY = Path("/etc/keepalived")
CONF_NAME = "keepalived.conf"
_INCLUDED_FILES_MAX = 1000


def load_node(path: Path, node: str, *peers: str, is_copy: bool) -> NodeConfiguration:
    """Return what keepalived does on `node`. `path` is its keepalived.conf, or the directory of that file.

    In a copy, includes below /etc/keepalived are looked up beside the copied file. Raises CommandFailed, MigrationError.
    """
    conf_path = path / CONF_NAME if os.path.isdir(path) else path
    includes = _Includes(conf_path.parent.absolute() if is_copy else None)
    tree = statement_tree(_load_text(conf_path), node, file=str(conf_path), include=includes.load)
    configuration = interpret_node(tree, str(conf_path), node, *peers)
    differences = (*configuration.differences, *includes.differences.values())
    return msgspec.structs.replace(configuration, differences=differences)


def locate_in_copy(copy: Path, path: str) -> str | None:
    """Return where a copy of another node's /etc/keepalived has a file of that node, or None."""
    directory = copy if os.path.isdir(copy) else copy.parent
    return str(directory / Path(path).relative_to(DIRECTORY)) if Path(path).is_relative_to(DIRECTORY) else None


class _Includes:
    """Finds and reads included files. `copy_directory` stands for /etc/keepalived if the files are another node's."""

    def __init__(self, copy_directory: Path | None) -> None:
        self._copy_directory = copy_directory
        self._file_count = self._byte_count = 0
        self.differences: dict[str, Difference] = {}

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
        self._byte_count += sum(os.path.getsize(path) for path in paths if os.path.isfile(path))
        if self._byte_count > FILE_BYTES_MAX:
            raise CommandFailed(
                Exit.DATAERR,
                f"{including_file}: with `include {pattern}`, the included files are longer than "
                f"{FILE_BYTES_MAX // 1024} KiB; check what the pattern matches, and whether a file includes itself",
            )
        if not paths:
            consequence = f"`include {pattern}` matches no file; if it does on that node, copy those files too"
            self.differences[pattern] = Difference(place=including_file, consequence=consequence)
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
    return decode_file(data, path)
