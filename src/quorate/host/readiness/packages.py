"""Readiness facts about packages (dpkg or rpm): which ones a service needs, their versions, and whether their files are
unmodified.

A `ReadinessFact` is one observation (kind, name, value). The readiness check compares these facts between nodes to find
out whether a node could start a service.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from quorate.base.checks.programs import output
from quorate.model.readiness import ReadinessFact

_CHECKED_MAX = 12  # packages that are verified, and paths that are looked up with rpm. Digests cover the other files.
_DEPENDENCY_DEPTH_MAX = 4
_IGNORED_DIRECTORIES = (
    "/usr/share/doc",
    "/usr/share/man",
    "/usr/share/info",
    "/usr/share/locale",
    "/usr/share/lintian",
)
_VERIFY_LINE = re.compile(r"^(?P<marks>\S+)\s+(?:(?P<kind>[a-z])\s+)?(?P<path>/.*)$")
_UNFINISHED_STATES = ("H", "U", "F")  # half installed, unpacked, half configured
_USR_MERGED_DIRECTORIES = ("/bin/", "/sbin/", "/lib/", "/lib64/")


class Package(msgspec.Struct, frozen=True, kw_only=True):
    """An installed package."""

    version: str
    state: str = "ii"  # dpkg's status abbreviation; "ii" if it is properly installed
    dependencies: tuple[str, ...] = ()
    alternatives: tuple[str, ...] = ()  # The dependencies for which another package may stand in.


def list_installed_packages() -> Mapping[str, Package]:
    """Return the installed packages by name, or an empty mapping if there is neither dpkg nor rpm."""
    if shutil.which("dpkg-query"):
        query_format = "${Package}\\t${db:Status-Abbrev}\\t${Version}\\t${Pre-Depends},${Depends}\\n"
        rows = (line.split("\t") for line in output(["dpkg-query", "-W", "-f", query_format]).splitlines())
        return {
            row[0]: Package(
                version=row[2],
                state=row[1].strip(),
                dependencies=_dependency_names(row[3]),
                alternatives=_dependency_names(",".join(part for part in row[3].split(",") if "|" in part)),
            )
            for row in rows
            if len(row) == 4 and row[1][1:2] not in ("n", "c")
        }
    if shutil.which("rpm"):
        rows = (
            line.split("\t")
            for line in output(["rpm", "-qa", "--qf", "%{NAME}\\t%{VERSION}-%{RELEASE}\\n"]).splitlines()
        )
        return {row[0]: Package(version=row[1]) for row in rows if len(row) == 2}
    return {}


def _dependency_names(text: str) -> tuple[str, ...]:
    """Return the package names in a dependency field, including all alternatives. Packages that are not installed are
    filtered out later.
    """
    return tuple(
        dict.fromkeys(re.split(r"[\s(:]", part.strip())[0] for part in re.split(r"[,|]", text) if part.strip())
    )


def owning_packages(paths: Iterable[str]) -> dict[str, str]:
    """Return the owning package, by path, for the paths that belong to one."""
    if not shutil.which("dpkg-query"):
        return _owners_by_rpm(paths)
    aliases: dict[str, str] = {}
    for path in paths:
        real_path = os.path.realpath(path)
        for alias in (
            path,
            real_path,
            *(
                variant.removeprefix("/usr")
                for variant in (path, real_path)
                if variant.removeprefix("/usr").startswith(_USR_MERGED_DIRECTORIES)
            ),
        ):
            aliases.setdefault(alias, path)
    owner_by_path: dict[str, str] = {}
    for line in output(["dpkg-query", "-S", *aliases]).splitlines() if aliases else ():
        names, _, path = line.partition(": ")
        if path in aliases and not names.startswith("diversion"):
            owner_by_path.setdefault(aliases[path], names.split(",")[0].split(":")[0])
    return owner_by_path


def list_package_paths(files: Iterable[str]) -> list[str]:
    """Return what the packages of these files have installed in /etc and /var."""
    if not (names := sorted(set(owning_packages(files).values()))):
        return []
    argv = ["dpkg-query", "-L", *names] if shutil.which("dpkg-query") else ["rpm", "-ql", *names]
    return [line for line in output(argv).splitlines() if line.startswith(("/etc/", "/var/"))]


def _owners_by_rpm(paths: Iterable[str]) -> dict[str, str]:
    if not shutil.which("rpm"):
        return {}
    owner_by_path = {}
    for path in list(paths)[:_CHECKED_MAX]:
        name = output(["rpm", "-qf", "--qf", "%{NAME}", path])
        if name and " " not in name:
            owner_by_path[path] = name
    return owner_by_path


def with_dependencies(
    names: Iterable[str], installed_packages: Mapping[str, Package], *, has_alternatives: bool = True
) -> tuple[str, ...]:
    """Return these packages and their dependencies."""
    package_names = dict.fromkeys(name for name in names if name in installed_packages)
    frontier = tuple(package_names)
    for _ in range(_DEPENDENCY_DEPTH_MAX):
        frontier = tuple(
            dependency
            for name in frontier
            for dependency in installed_packages[name].dependencies
            if dependency in installed_packages
            and dependency not in package_names
            and (has_alternatives or dependency not in installed_packages[name].alternatives)
        )
        package_names |= dict.fromkeys(frontier)
    return tuple(package_names)


def package_facts(
    installed_packages: Mapping[str, Package], files: Iterable[str], programs: Iterable[str]
) -> Iterator[ReadinessFact]:
    """Yield the facts about the packages that own a service's files.

    `installed_packages` are all packages of this node. `files` are all existing files that the service refers to.
    `programs` are those that it runs.
    """
    if not installed_packages:
        return
    owner_by_path = owning_packages(dict.fromkeys((*programs, *files)))
    for path, name in owner_by_path.items():
        yield ReadinessFact("from", path, name)  # a "from" fact names the package that owns a path
    required_names = with_dependencies(owner_by_path.values(), installed_packages, has_alternatives=False)
    for name in with_dependencies(owner_by_path.values(), installed_packages):
        yield ReadinessFact("package", name, installed_packages[name].version)
        if name not in required_names:
            yield ReadinessFact("alternative", name, "yes")
        if installed_packages[name].state[1:2] in _UNFINISHED_STATES:
            yield ReadinessFact("unfinished", name, installed_packages[name].state)
    program_packages = tuple(dict.fromkeys(owner_by_path[path] for path in programs if path in owner_by_path))[
        :_CHECKED_MAX
    ]
    yield from _damaged_file_facts(program_packages)


def _damaged_file_facts(package_names: tuple[str, ...]) -> Iterator[ReadinessFact]:
    """Yield the files that differ from their packages. Configuration files may differ."""
    if not package_names:
        return
    argv = ["dpkg", "--verify", *package_names] if shutil.which("dpkg") else ["rpm", "--verify", *package_names]
    for line in output(argv).splitlines():
        match = _VERIFY_LINE.match(line.strip())
        if match is None or match["kind"] is not None or match["path"].startswith(_IGNORED_DIRECTORIES):
            continue
        if match["marks"] == "missing":
            yield ReadinessFact("damaged", match["path"], "missing")
        elif "5" in match["marks"]:  # the file's checksum differs
            yield ReadinessFact("damaged", match["path"], "changed")
