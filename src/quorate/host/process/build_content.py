"""Decides which installed files belong to a build, and writes a copy of them in the layout of `quorate._build`.

`builds` decides where copies are kept, and for how long.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import site
import stat
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path

from quorate import _build
from quorate._commit import COMMIT_FILE, read_commit
from quorate.base import own_programs
from quorate.base.locations import PACKAGE_PREFIX, installation_prefixes

# The libraries of requirements.lock, and what their other versions need. One that is missing here is still imported,
# but from the installed files.
LIBRARIES = frozenset(
    "_cffi_backend anyio cffi click cryptography dbus_fast h11 httptools idna lxml msgspec prometheus_client "
    "prompt_toolkit pycparser sniffio starlette tomlkit typing_extensions uvicorn wcwidth webencodings".split()
)
FAPOLICYD_DIRECTORY = "/etc/fapolicyd"
_BYTECODE_DIRECTORY = "__pycache__"
_PACKAGE = f"{_build.SITE_PACKAGES}/quorate"
_MAIN_SCRIPT = """\
import runpy, sys
import quorate._build

runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)
"""


class Build:
    """The installed files that a node needs. The constructor and the methods raise OSError."""

    def __init__(self, package_dir: Path) -> None:
        self.package_dir = package_dir
        self.parts = {_PACKAGE: package_dir}  # The installed files and directories, by their paths in a copy.
        self._commands: list[str] = []
        share_dir = ""
        # fapolicyd lets only root execute a copied program or library.
        if not os.path.isdir(FAPOLICYD_DIRECTORY):
            self.parts |= {f"{_build.SITE_PACKAGES}/{path.name}": path for path in _libraries(package_dir)}
            if prefix := next(filter(_has_programs, installation_prefixes()), None):
                share_dir = os.path.realpath(prefix / _build.SHARE)
                self._commands = own_programs.command_names(prefix / "bin")
                programs = (f"bin/{name}" for name in (own_programs.CLIENT, *own_programs.MAIN_COMMANDS))
                self.parts |= {name: prefix / name for name in (_build.SHARE, *programs) if (prefix / name).exists()}
        self.origin = _build.Origin(
            str(package_dir), sys.prefix, sys.executable, own_programs.find_base_interpreter(), share_dir
        )

    def read_id(self) -> str:
        """Return a name that changes with the commit and with Python, and whenever a file is written or replaced.

        Hashing the contents would take too long.
        """
        facts = (self.package_dir, read_commit(str(self.package_dir)), sys.prefix, self.origin.base_interpreter)
        digest = hashlib.sha256(ascii((*facts, sys.version_info[:2], self._commands)).encode())
        for part, source in sorted(self.parts.items()):
            for name, status in _source_files(str(source), part):
                digest.update(os.fsencode(f"\0{name} {status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}"))
        return digest.hexdigest()[:16]

    def read_change_time(self) -> float:
        """Return the wall time at which a file was last written or replaced."""
        return max(status.st_ctime for source in self.parts.values() for _, status in _source_files(str(source), ""))

    def write(self, directory: Path, final_path: Path) -> None:
        """Write a copy into an empty directory, which will be renamed to `final_path`."""
        for name in ("bin", "sbin", "share", "lib", "lib/python3", _build.SITE_PACKAGES):
            (directory / name).mkdir()
            (directory / name).chmod(0o755)
            copy_owner(directory.parent.stat(), directory / name)
        for name, source in self.parts.items():
            _copy_tree(str(source), str(directory / name))
        for name, content in self._added_files().items():
            (directory / name).write_bytes(content)
            (directory / name).chmod(0o644)
        for name, target in self._links():
            (directory / name).symlink_to(target)
        for agent, script in own_programs.adapted_agents(directory / _build.SHARE, self.origin.base_interpreter):
            agent.write_bytes(script)
        interpreters = f"{PACKAGE_PREFIX}/{_build.INTERPRETER}", str(final_path / _build.INTERPRETER)
        for command in (directory / name for name in self.parts if name.startswith("bin/")):
            command.write_bytes(own_programs.with_interpreter(command.read_bytes(), *interpreters))

    def _added_files(self) -> dict[str, bytes]:
        home = os.path.dirname(os.path.realpath(self.origin.base_interpreter))
        # What was not copied, such as a distribution's libraries, is found where the installation finds it.
        site_dirs = [path for path in sys.path if path in (*site.getsitepackages(), site.USER_SITE)]
        fallback = "".join(f"import site; site.addsitedir({path!a})\n" for path in site_dirs)
        return {
            "pyvenv.cfg": os.fsencode(f"home = {home}\ninclude-system-site-packages = false\n"),
            f"{_build.SITE_PACKAGES}/installation.pth": fallback.encode(),
            f"{_build.SITE_PACKAGES}/__main__.py": _MAIN_SCRIPT.encode(),
            f"{_build.SITE_PACKAGES}/{_build.ORIGIN_FILE}": self.origin.encode(),
            # The copy of a checkout has no `.git` to read the commit from.
            f"{_PACKAGE}/{COMMIT_FILE}": f"{read_commit(str(self.package_dir))}\n".encode(),
        }

    def _links(self) -> Iterator[tuple[str, str]]:
        yield _build.INTERPRETER, self.origin.base_interpreter
        # The packages serve several versions, so that the system's Python can change under a running node.
        versions = {path.name for path in Path(sys.prefix).glob("lib/python3.*")}
        for version in sorted({*versions, Path(sysconfig.get_path("stdlib")).name}):
            yield f"lib/{version}", "python3"
            yield f"bin/{version}", "python3"
        for name in self._commands:
            yield f"sbin/{name}", f"../bin/{name}"
            if f"bin/{name}" not in self.parts:
                yield f"bin/{name}", own_programs.CLIENT


def is_editable(package_dir: Path) -> bool:
    """Return whether the package is imported from a checkout or through PYTHONPATH."""
    return package_dir.parent.name not in ("site-packages", "dist-packages")


def copy_owner(original: os.stat_result, path: str | Path) -> None:
    """Give `path` the owner of `original`, if this process is root and `original` belongs to another user.

    That user could otherwise not delete their installation after root has run from it.
    """
    if os.geteuid() == 0 != original.st_uid:
        os.chown(path, original.st_uid, original.st_gid, follow_symlinks=False)


def _has_programs(prefix: Path) -> bool:
    return (prefix / _build.SHARE).is_dir() and (prefix / "bin" / own_programs.CLIENT).exists()


def _libraries(package_dir: Path) -> Iterator[Path]:
    """Yield the libraries that were installed with the package, with their metadata and their shared objects."""
    directories = {package_dir.parent}
    if package_dir.parent == Path(sysconfig.get_path("purelib")):
        directories.add(Path(sysconfig.get_path("platlib")))  # Red Hat and SUSE keep compiled ones in lib64.
    for directory in filter(Path.is_dir, sorted(directories)):
        yield from (path for path in directory.iterdir() if re.split("[-.]", path.name)[0].lower() in LIBRARIES)


def _source_files(path: str, name: str) -> Iterator[tuple[str, os.stat_result]]:
    status = os.stat(path)
    if not stat.S_ISDIR(status.st_mode):
        yield name, status
        return
    for entry in sorted(os.listdir(path)):
        if not _is_ignored(entry) and entry != _BYTECODE_DIRECTORY:
            yield from _source_files(f"{path}/{entry}", f"{name}/{entry}")


def _is_ignored(name: str) -> bool:
    """Return whether a file is hidden (such as an editor's swap file), or is bytecode that Python is still writing."""
    return name.startswith(".") or ".pyc." in name


def _copy_tree(source: str, target: str) -> None:
    """Copy a directory tree, so that only the owner may write to the copy.

    Owners and modification times are preserved. Python would otherwise discard the cached bytecode.
    """
    status = os.stat(source)
    if stat.S_ISDIR(status.st_mode):
        os.mkdir(target, 0o700)
        for name in os.listdir(source):
            if not _is_ignored(name):
                _copy_tree(f"{source}/{name}", f"{target}/{name}")
    else:
        shutil.copyfile(source, target)
        os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))
    os.chmod(target, status.st_mode & 0o755)
    copy_owner(status, target)
