"""`quorate setup`: after an installation with pip, pipx or uv, does the system integration that the Debian package does
by itself.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

import click
import msgspec

from quorate.tools.failure import Exit, fail
from quorate.tools.installation import prefix
from quorate.tools.installation.accounts import create_account, missing_accounts
from quorate.tools.installation.layout import (
    MARK,
    OWN_COMMANDS,
    UNITS,
    UNITS_OF_PACKAGES,
    Symlink,
    Unit,
    inside,
    links,
    units,
)
from quorate.tools.node_files import write_atomically

# Installs and removes symbolic links and systemd units. Files that are not quorate's own are never touched.


class SetupResult(msgspec.Struct):
    """The paths that were handled, by outcome. In a dry run, the outcome that they would have."""

    changed: list[Path] = msgspec.field(default_factory=list)
    kept: int = 0  # the number of paths that were already correct
    foreign: list[Path] = msgspec.field(default_factory=list)  # paths that are taken by another program's file


class SetupWork(msgspec.Struct, frozen=True):
    """Installs and removes links and units below `root`. With `dry_run`, it only reports what it would do."""

    root: Path = Path("/")
    dry: bool = False

    def install(self, links: Iterable[Symlink], units: Iterable[Unit]) -> SetupResult:
        result = SetupResult()
        for link in links:
            path = inside(self.root, link.place)
            if _is_link_to(path, link.target):
                result.kept += 1
            elif os.path.lexists(path) and not (path.is_symlink() and not path.exists()):
                result.foreign.append(link.place)
            else:  # the path is free, or is a dangling link
                result.changed.append(link.place)
                self._link(path, link.target)
        for unit in units:
            self._install_unit(unit, result)
        return result

    def _link(self, path: Path, target: Path) -> None:
        if not self.dry:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.unlink(missing_ok=True)
            path.symlink_to(target)

    def _install_unit(self, unit: Unit, result: SetupResult) -> None:
        path = inside(self.root, unit.place)
        if (
            path.exists()
            and (present := path.read_text(errors="replace")) != unit.text
            and not present.startswith(MARK)
        ):
            result.foreign.append(unit.place)
        elif path.exists() and present == unit.text:
            result.kept += 1
        elif not path.exists() and (packaged := self._packaged_unit_path(unit)) is not None:
            result.foreign.append(packaged)
        else:
            result.changed.append(unit.place)
            if not self.dry:
                write_atomically(path, unit.text, 0o644)

    def _packaged_unit_path(self, unit: Unit) -> Path | None:
        """Return the path of a packaged unit of the same name, if there is one."""
        paths = (directory / unit.place.name for directory in UNITS_OF_PACKAGES)
        return next((path for path in paths if inside(self.root, path).exists()), None)

    def remove(self, links: Iterable[Symlink], units: Iterable[Unit]) -> SetupResult:
        result = SetupResult()
        for path, is_own in (
            *((link.place, _is_link_to(inside(self.root, link.place), link.target)) for link in links),
            *((unit.place, _is_written_by_setup(inside(self.root, unit.place))) for unit in units),
        ):
            if is_own:
                result.changed.append(path)
                if not self.dry:
                    inside(self.root, path).unlink()
        return result


def _is_link_to(path: Path, target: Path) -> bool:
    """Return whether `path` is a link whose text is `target`. The link is not resolved, because the target may be a
    link too.
    """
    return path.is_symlink() and os.readlink(path) == str(target)


def _is_written_by_setup(path: Path) -> bool:
    return path.exists() and path.read_text(errors="replace").startswith(MARK)


_HOMES = ("/home/", "/root/")
RPM_DATABASES = ("var/lib/rpm", "usr/lib/sysimage/rpm")
READ_ONLY = (
    "/usr is read-only on this machine, and nothing was changed; call this while the system builds its next image or snapshot, "
    "on SUSE with: transactional-update run {program} setup"
)


@click.command()
@click.option("--dry-run", is_flag=True, help="Only show what would be done.")
@click.option(
    "--remove", is_flag=True, help="Remove what this command has installed. The configuration and the state stay."
)
@click.option("--quiet", is_flag=True, help="Print only what could not be installed.")
@click.option(
    "--root",
    type=click.Path(file_okay=False, exists=True, path_type=Path),
    default="/",
    help="Set up the image of a machine in this directory, where quorate is installed.",
)
def setup(dry_run: bool, remove: bool, quiet: bool, root: Path) -> int:
    """Install quorate's commands, manual pages, completions, agents, systemd units and users on this machine.

    You need it after an installation with pip, pipx or uv. It starts nothing, and does not change files of other programs."""
    try:
        install_prefix = prefix()
        if not remove and not (prefix_in_root := inside(root, install_prefix)).joinpath("share/quorate").is_dir():
            return fail(
                Exit.ERROR,
                f"{prefix_in_root}: quorate is not installed there; install it first, because this only links it",
            )
        symlinks, services = links(install_prefix, root), units(install_prefix, root)
        if remove and not dry_run and (running := _running_service(services, root)):
            return fail(
                Exit.ERROR, f"{running} runs, and nothing was removed: stop it first, with `systemctl stop {running}`"
            )
        work = SetupWork(root=root.absolute(), dry=dry_run)
        if not dry_run and _is_read_only(root, symlinks, remove):
            return fail(Exit.ERROR, READ_ONLY.format(program=install_prefix / "bin/quorate"))
        done = work.remove(symlinks, services) if remove else work.install(symlinks, services)
        if any(path.parent == UNITS for path in done.changed) and not dry_run:
            _reload_systemd(root)
        accounts_to_create = [] if remove else missing_accounts(root)
    except PermissionError as error:
        message = f"{error.filename}: cannot be changed by this user; run it as root (`--dry-run` needs no privileges)"
        return fail(Exit.INSUFFICIENT_PRIV, message)
    except (OSError, subprocess.CalledProcessError) as error:
        return fail(Exit.ERROR, f"{error}")
    for account in accounts_to_create:
        if not dry_run and (problem := create_account(account, root)):
            click.echo(
                f"warning: {account.name} could not be made: {problem}; make it: {shlex.join(account.command)}",
                err=True,
            )
        elif not quiet:
            click.echo(f"{'would make' if dry_run else 'made'} in {account.file}: {account.name}")
    if not quiet:
        _tell(done, install_prefix, dry_run, remove)
    _print_conflicts(done, install_prefix, root)
    if not remove and services and str(install_prefix).startswith(_HOMES):
        click.echo(
            f"warning: {install_prefix} is in a home directory, where the lock service and the witness cannot read it, because they run as "
            "users of their own; for them, install into /opt (pipx: PIPX_HOME=/opt/pipx; uv: UV_TOOL_DIR=/opt/uv)",
            err=True,
        )
    return Exit.OK


def _is_read_only(root: Path, symlinks: list[Symlink], remove: bool) -> bool:
    """Return whether something in /usr must change although /usr is read-only."""
    usr = root.absolute() / "usr"
    if not usr.is_dir() or not os.statvfs(usr).f_flag & os.ST_RDONLY:
        return False
    plan = SetupWork(root=root.absolute(), dry=True)
    result = plan.remove(symlinks, []) if remove else plan.install(symlinks, [])
    return any(path.is_relative_to("/usr") for path in result.changed)


def _tell(result: SetupResult, install_prefix: Path, dry_run: bool, remove: bool) -> None:
    verb = ("would remove" if remove else "would make") if dry_run else ("removed" if remove else "made")
    by_directory: dict[Path, list[str]] = {}
    for path in result.changed:
        by_directory.setdefault(path.parent, []).append(path.name)
    for directory, names in by_directory.items():
        click.echo(f"{verb} in {directory}: {' '.join(names)}")
    if not result.changed:
        click.echo("nothing to remove" if remove else f"everything of {install_prefix} is in place")
    elif not remove and not dry_run:
        click.echo(
            "Nothing was started. Next: `quorate init` writes a first configuration, `quorate doctor` says what is missing."
        )


def _print_conflicts(result: SetupResult, install_prefix: Path, root: Path) -> None:
    """Report other programs' files that occupy quorate's paths, grouped by package if dpkg or rpm knows it."""
    owners: dict[str, list[str]] = {}
    for path, owner in _owners(result.foreign, root).items():
        owners.setdefault(owner, []).append(path.name)
    for owner, names in owners.items():
        click.echo(
            f"note: {owner} has {' '.join(names)}. They stay as they are; quorate's own are in {install_prefix}, and take these places "
            "at the next `quorate setup` after the others are gone",
            err=True,
        )


def _owners(paths: list[Path], root: Path) -> dict[Path, str]:
    """Return, for each path, a description of the package or program that owns it."""
    owners = {}
    database = root / "var/lib/dpkg"
    if paths and database.is_dir() and shutil.which("dpkg-query"):
        argv = ["dpkg-query", f"--admindir={database}", "-S", *map(str, paths)]
        for line in subprocess.run(
            argv, capture_output=True, text=True, errors="replace", check=False
        ).stdout.splitlines():
            package, _, path = line.partition(": ")
            owners[Path(path)] = f"the package {package.partition(':')[0]}"
    # without this check, rpm would create a database
    elif paths and any((root / rpm_database).is_dir() for rpm_database in RPM_DATABASES) and shutil.which("rpm"):
        owners = _owners_by_rpm(paths, root)
    return {file: owners.get(file, "another program") for file in paths}


def _owners_by_rpm(paths: list[Path], root: Path) -> dict[Path, str]:
    """Ask rpm which packages own these files.

    It prints one line for each file: the package name, or a sentence. Its database may be locked if rpm itself has
    called `quorate setup`.
    """
    argv = ["rpm", f"--root={root.absolute()}", "--query", "--queryformat", "%{NAME}\\n", "--file", *map(str, paths)]
    try:
        lines = subprocess.run(
            argv, capture_output=True, text=True, errors="replace", check=False, timeout=10
        ).stdout.splitlines()
    except subprocess.TimeoutExpired:
        return {}
    if len(lines) != len(paths):
        return {}
    return {path: f"the package {name}" for path, name in zip(paths, lines, strict=True) if " " not in name}


def _running_service(services: Iterable[Unit], root: Path) -> str:
    """Return the name of one of the services that is running, or ""."""
    if root != Path("/") or not os.path.isdir("/run/systemd/system"):
        return ""
    names = {unit.place.stem for unit in services} or set(OWN_COMMANDS)
    active = (
        n
        for n in sorted(names)
        if subprocess.run(["systemctl", "is-active", "--quiet", n], check=False).returncode == 0
    )
    return next(active, "")


def _reload_systemd(root: Path) -> None:
    if root == Path("/") and os.path.isdir("/run/systemd/system"):
        subprocess.run(["systemctl", "daemon-reload"], check=True)
