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
from quorate.tools.installation.accounts import make, missing
from quorate.tools.installation.places import (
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
from quorate.tools.node_files import write_whole

# Installs and removes symbolic links and systemd units. Files that are not quorate's own are never touched.


class SetupResult(msgspec.Struct):
    """The paths that were handled, by outcome. In a dry run, the outcome that they would have."""

    changed: list[Path] = msgspec.field(default_factory=list)
    kept: int = 0  # the number of paths that were already correct
    foreign: list[Path] = msgspec.field(default_factory=list)  # paths that are taken by another program's file


class SetupWork(msgspec.Struct, frozen=True):
    """Installs and removes links and units below `root`. With `dry`, it only reports what it would do."""

    root: Path = Path("/")
    dry: bool = False

    def place(self, links: Iterable[Symlink], units: Iterable[Unit]) -> SetupResult:
        done = SetupResult()
        for link in links:
            at = inside(self.root, link.place)
            if _leads_to(at, link.target):
                done.kept += 1
            elif os.path.lexists(at) and not (at.is_symlink() and not at.exists()):
                done.foreign.append(link.place)
            else:  # the path is free, or is a dangling link
                done.changed.append(link.place)
                self._link(at, link.target)
        for unit in units:
            self._place_unit(unit, done)
        return done

    def _link(self, at: Path, target: Path) -> None:
        if not self.dry:
            at.parent.mkdir(parents=True, exist_ok=True)
            at.unlink(missing_ok=True)
            at.symlink_to(target)

    def _place_unit(self, unit: Unit, done: SetupResult) -> None:
        at = inside(self.root, unit.place)
        if at.exists() and (present := at.read_text(errors="replace")) != unit.text and not present.startswith(MARK):
            done.foreign.append(unit.place)
        elif at.exists() and present == unit.text:
            done.kept += 1
        elif not at.exists() and (packaged := self._packaged(unit)) is not None:
            done.foreign.append(packaged)
        else:
            done.changed.append(unit.place)
            if not self.dry:
                write_whole(at, unit.text, 0o644)

    def _packaged(self, unit: Unit) -> Path | None:
        """Return the path of a packaged unit of the same name, if there is one."""
        places = (directory / unit.place.name for directory in UNITS_OF_PACKAGES)
        return next((place for place in places if inside(self.root, place).exists()), None)

    def remove(self, links: Iterable[Symlink], units: Iterable[Unit]) -> SetupResult:
        done = SetupResult()
        for place, is_own in (
            *((link.place, _leads_to(inside(self.root, link.place), link.target)) for link in links),
            *((unit.place, _is_written(inside(self.root, unit.place))) for unit in units),
        ):
            if is_own:
                done.changed.append(place)
                if not self.dry:
                    inside(self.root, place).unlink()
        return done


def _leads_to(at: Path, target: Path) -> bool:
    """Return whether `path` is a link whose text is `target`. The link is not resolved, because the target may be a
    link too.
    """
    return at.is_symlink() and os.readlink(at) == str(target)


def _is_written(at: Path) -> bool:
    return at.exists() and at.read_text(errors="replace").startswith(MARK)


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
        installed = prefix()
        if not remove and not (there := inside(root, installed)).joinpath("share/quorate").is_dir():
            return fail(
                Exit.ERROR, f"{there}: quorate is not installed there; install it first, because this only links it"
            )
        wanted, services = links(installed, root), units(installed, root)
        if remove and not dry_run and (running := _running(services, root)):
            return fail(
                Exit.ERROR, f"{running} runs, and nothing was removed: stop it first, with `systemctl stop {running}`"
            )
        work = SetupWork(root=root.absolute(), dry=dry_run)
        if not dry_run and _is_read_only(root, wanted, remove):
            return fail(Exit.ERROR, READ_ONLY.format(program=installed / "bin/quorate"))
        done = work.remove(wanted, services) if remove else work.place(wanted, services)
        if any(place.parent == UNITS for place in done.changed) and not dry_run:
            _reload_systemd(root)
        wanting = [] if remove else missing(root)
    except PermissionError as error:
        told = f"{error.filename}: cannot be changed by this user; run it as root (`--dry-run` needs no rights)"
        return fail(Exit.INSUFFICIENT_PRIV, told)
    except (OSError, subprocess.CalledProcessError) as error:
        return fail(Exit.ERROR, f"{error}")
    for account in wanting:
        if not dry_run and (problem := make(account, root)):
            click.echo(
                f"warning: {account.name} could not be made: {problem}; make it: {shlex.join(account.command)}",
                err=True,
            )
        elif not quiet:
            click.echo(f"{'would make' if dry_run else 'made'} in {account.file}: {account.name}")
    if not quiet:
        _tell(done, installed, dry_run, remove)
    _tell_foreign(done, installed, root)
    if not remove and services and str(installed).startswith(_HOMES):
        click.echo(
            f"warning: {installed} is in a home directory, where the lock service and the witness cannot read it, because they run as "
            "users of their own; for them, install into /opt (pipx: PIPX_HOME=/opt/pipx; uv: UV_TOOL_DIR=/opt/uv)",
            err=True,
        )
    return Exit.OK


def _is_read_only(root: Path, wanted: list[Symlink], remove: bool) -> bool:
    """Return whether something in /usr must change although /usr is read-only."""
    usr = root.absolute() / "usr"
    if not usr.is_dir() or not os.statvfs(usr).f_flag & os.ST_RDONLY:
        return False
    plan = SetupWork(root=root.absolute(), dry=True)
    done = plan.remove(wanted, []) if remove else plan.place(wanted, [])
    return any(place.is_relative_to("/usr") for place in done.changed)


def _tell(done: SetupResult, installed: Path, dry_run: bool, remove: bool) -> None:
    verb = ("would remove" if remove else "would make") if dry_run else ("removed" if remove else "made")
    by_directory: dict[Path, list[str]] = {}
    for place in done.changed:
        by_directory.setdefault(place.parent, []).append(place.name)
    for directory, names in by_directory.items():
        click.echo(f"{verb} in {directory}: {' '.join(names)}")
    if not done.changed:
        click.echo("nothing to remove" if remove else f"everything of {installed} is in place")
    elif not remove and not dry_run:
        click.echo(
            "Nothing was started. Next: `quorate init` writes a first configuration, `quorate doctor` says what is missing."
        )


def _tell_foreign(done: SetupResult, installed: Path, root: Path) -> None:
    """Report other programs' files that occupy quorate's paths, grouped by package if dpkg or rpm knows it."""
    owners: dict[str, list[str]] = {}
    for place, owner in _owners(done.foreign, root).items():
        owners.setdefault(owner, []).append(place.name)
    for owner, names in owners.items():
        click.echo(
            f"note: {owner} has {' '.join(names)}. They stay as they are; quorate's own are in {installed}, and take these places "
            "at the next `quorate setup` after the others are gone",
            err=True,
        )


def _owners(places: list[Path], root: Path) -> dict[Path, str]:
    known = {}
    database = root / "var/lib/dpkg"
    if places and database.is_dir() and shutil.which("dpkg-query"):
        asked = ["dpkg-query", f"--admindir={database}", "-S", *map(str, places)]
        for line in subprocess.run(
            asked, capture_output=True, text=True, errors="replace", check=False
        ).stdout.splitlines():
            package, _, path = line.partition(": ")
            known[Path(path)] = f"the package {package.partition(':')[0]}"
    # without this check, rpm would create a database
    elif places and any((root / each).is_dir() for each in RPM_DATABASES) and shutil.which("rpm"):
        known = _owners_by_rpm(places, root)
    return {place: known.get(place, "another program") for place in places}


def _owners_by_rpm(places: list[Path], root: Path) -> dict[Path, str]:
    """Ask rpm which packages own these files.

    It prints one line for each file: the package name, or a sentence. Its database may be locked if rpm itself has
    called `quorate setup`.
    """
    asked = ["rpm", f"--root={root.absolute()}", "--query", "--queryformat", "%{NAME}\\n", "--file", *map(str, places)]
    try:
        lines = subprocess.run(
            asked, capture_output=True, text=True, errors="replace", check=False, timeout=10
        ).stdout.splitlines()
    except subprocess.TimeoutExpired:
        return {}
    if len(lines) != len(places):
        return {}
    return {place: f"the package {name}" for place, name in zip(places, lines, strict=True) if " " not in name}


def _running(services: Iterable[Unit], root: Path) -> str:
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
