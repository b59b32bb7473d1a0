"""What the packages of `make deb` and `make rpm` contain. They differ in their control files and in what each system has elsewhere.

One package serves every Python in `PYTHONS`: compiled modules carry their version in their names, so the wheels for all of them lie in
one directory. /usr/lib/quorate is a virtual environment of the system's Python with that directory under each version's name. What
other packages have files of the same names for is no part of the package: `quorate setup` links it where the name is free.

The same commit gives the same bytes: all times are the commit's.
"""

from __future__ import annotations

import gzip
import os
import shutil
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path

from quorate.cli.setup import Installer
from quorate.tools.installation.layout import (
    DEBIAN_DAEMON_DIR,
    DEFAULT_DAEMON_DIR,
    OCF_AGENTS_DIR,
    OWN_COMMANDS,
    PACKAGE_UNIT_DIRS,
    SBIN,
    Symlink,
    required_symlinks,
)
from quorate.tools.invocation import COMPAT_COMMANDS

TOP = Path(__file__).resolve().parents[1]
PYTHONS = ("3.11", "3.12", "3.13", "3.14")  # Debian 12, Ubuntu 24.04, Debian 13, Ubuntu 26.04 and the next Debian
PLATFORMS = {"amd64": "x86_64-manylinux_2_28", "arm64": "aarch64-manylinux_2_28"}
PREFIX = Path("/usr/lib/quorate")
NOT_NEEDED = ("lxml/includes", "lxml/isoschematron", "bin", "include")
LAUNCHER = """\
#!{prefix}/bin/python3 -EP
import os
import sys

if not os.path.isdir("%s/lib/python%d.%d" % (sys.prefix, *sys.version_info[:2])):
    sys.exit("This package of quorate is for Python {first} to {last}, and %s is %d.%d: install a newer quorate"
             % (os.path.realpath(sys.executable), *sys.version_info[:2]))
try:
    from {module} import main
except ModuleNotFoundError as error:
    sys.exit("quorate is only partly installed (%s is missing): {again}" % error.name)
sys.exit(main())
"""


def output(*argv: str) -> str:
    return subprocess.run(argv, cwd=TOP, check=True, capture_output=True, text=True).stdout.strip()


def wheels(packages: Path, architecture: str) -> None:
    """The locked versions for each Python, laid over each other; a file that two of them have must be the same."""
    for version in PYTHONS:
        with tempfile.TemporaryDirectory() as place:
            subprocess.run(
                [
                    sys.executable,
                    "-P",
                    "-m",
                    "uv",
                    "pip",
                    "install",
                    "-q",
                    "--python",
                    sys.executable,
                    "--python-version",
                    version,
                    "--python-platform",
                    PLATFORMS[architecture],
                    "--only-binary",
                    ":all:",
                    "--no-deps",
                    "--link-mode",
                    "copy",
                    "--target",
                    place,
                    "-r",
                    "requirements.lock",
                ],
                cwd=TOP,
                check=True,
            )
            for each in NOT_NEEDED:
                shutil.rmtree(Path(place) / each, ignore_errors=True)
            lay_over(Path(place), packages)


def lay_over(source: Path, target: Path) -> None:
    for file in sorted(source.rglob("*")):
        at = target / file.relative_to(source)
        if file.is_dir() or file.name in (
            ".lock",
            "INSTALLER",
            "REQUESTED",
            "RECORD",
            "WHEEL",
            "uv_cache.json",
            "direct_url.json",
        ):
            continue  # the last ones say how and from where it was installed
        if at.exists() and at.read_bytes() != file.read_bytes():
            raise SystemExit(
                f"{file.relative_to(source)}: is not the same for {' and '.join(PYTHONS)}; these need packages of their own"
            )
        at.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, at)


def own_wheel(packages: Path, prefix: Path) -> None:
    """This project: its modules, and its data below the prefix. The short commands stay one file under many names."""
    with tempfile.TemporaryDirectory() as place:
        output(sys.executable, "-P", "-m", "hatchling", "build", "-t", "wheel", "-d", place)
        with zipfile.ZipFile(next(Path(place).glob("*.whl"))) as wheel:
            for member in wheel.infolist():
                top, _, rest = member.filename.partition(".data/")
                kind, _, path = rest.partition("/")
                if kind == "scripts" or (kind == "data" and path.startswith("lib/systemd/")):
                    continue
                at = prefix / path if kind == "data" else packages / member.filename
                at.parent.mkdir(parents=True, exist_ok=True)
                at.write_bytes(wheel.read(member))
                at.chmod(0o755 if member.external_attr >> 16 & 0o100 else 0o644)
    (next(packages.glob("quorate-*.dist-info")) / "RECORD").unlink()


def environment(prefix: Path, again: str) -> None:
    """`again`: the command that installs the package once more."""
    (prefix / "pyvenv.cfg").write_text("home = /usr/bin\ninclude-system-site-packages = false\n")
    for version in PYTHONS:
        directory = prefix / f"lib/python{version}"
        directory.mkdir(parents=True)
        (directory / "site-packages").symlink_to("../python3/site-packages")
    (prefix / "bin").mkdir()
    (prefix / "bin/python3").symlink_to("/usr/bin/python3")
    shutil.copy(TOP / "scripts/quorate-command", prefix / "bin")
    modules = (
        "quorate.cli.main",
        "quorate.cli.quorate_arbiter",
        "quorate.cli.quorate_witness",
    )
    for name, module in zip(OWN_COMMANDS, modules, strict=True):
        text = LAUNCHER.format(prefix=PREFIX, module=module, first=PYTHONS[0], last=PYTHONS[-1], again=again)
        (prefix / "bin" / name).write_text(text)
        (prefix / "bin" / name).chmod(0o755)
    (prefix / "sbin").mkdir()  # for agents: the commands without the interpreter, which would stand before the system's
    for name in COMPAT_COMMANDS:
        (prefix / "bin" / name).symlink_to("quorate-command")
        (prefix / "sbin" / name).symlink_to(f"../bin/{name}")


def compress(directory: Path) -> None:
    for page in directory.iterdir():
        page.with_name(page.name + ".gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()


def put_units(root: Path, names: tuple[str, ...]) -> None:
    place = root / "usr/lib/systemd/system"
    place.mkdir(parents=True)
    for name in names:
        shutil.copyfile(TOP / f"systemd/{name}.service", place / f"{name}.service")


def programs(root: Path, architecture: str, again: str) -> list[Symlink]:
    """All of the package `quorate` but its documents. Returns the links of `quorate setup`: those that no other package has are made."""
    prefix = root / PREFIX.relative_to("/")
    packages = prefix / "lib/python3/site-packages"
    packages.mkdir(parents=True)
    wheels(packages, architecture)
    own_wheel(packages, prefix)
    environment(prefix, again)
    compress(prefix / "share/man/man8")
    put_units(root, ("quorate", "quorate-remote", "quorate-updater"))
    put_firewall(root, "quorate")
    return required_symlinks(PREFIX, root)


def place(root: Path, found: list[Symlink]) -> None:
    Installer(root=root).install(
        [link for link in found if not link.may_belong_to_other_package and link.command not in OWN_COMMANDS[1:]], []
    )


def contested(found: list[Symlink]) -> list[str]:
    """Files that quorate links when another package's go, and leaves when they come: the package manager tells of them."""
    watched = (SBIN, DEBIAN_DAEMON_DIR, DEFAULT_DAEMON_DIR, OCF_AGENTS_DIR, PACKAGE_UNIT_DIRS[-1])
    return [
        str(link.path)
        for link in found
        if link.may_belong_to_other_package and any(link.path.is_relative_to(each) for each in watched)
    ]


def arbiter(root: Path) -> None:
    """The package `quorate-arbiter`: its programs are in the other one; here are their names and units."""
    (root / "usr/sbin").mkdir(parents=True)
    for name in OWN_COMMANDS[1:]:
        (root / "usr/sbin" / name).symlink_to(PREFIX / "bin" / name)
    put_units(root, OWN_COMMANDS[1:])
    put_firewall(root, "quorate-arbiter")


def put_firewall(root: Path, package: str) -> None:
    """Services by name for firewalld and ufw. They open nothing by themselves."""
    for source, target in (("firewalld", "usr/lib/firewalld/services"), ("ufw", "etc/ufw/applications.d")):
        (root / target).mkdir(parents=True)
        for file in sorted((TOP / "packages/firewall" / package / source).iterdir()):
            shutil.copyfile(file, root / target / file.name)


def filled(template: Path, fields: dict[str, str]) -> str:
    text = template.read_text()
    for name, value in fields.items():
        text = text.replace(f"@{name}@", value)
    return text


def stamp(root: Path) -> None:
    """The same rights and times on every machine."""
    made_at = int(os.environ["SOURCE_DATE_EPOCH"])
    for file in (root, *root.rglob("*")):
        if not file.is_symlink():
            file.chmod(0o755 if file.is_dir() or file.stat().st_mode & 0o100 else 0o644)
        os.utime(file, (made_at, made_at), follow_symlinks=False)


def release() -> tuple[str, str]:
    """The version, and the commit's time: a package manager does not install a package whose version is there already."""
    os.umask(0o022)
    os.environ.setdefault("SOURCE_DATE_EPOCH", output("git", "log", "-1", "--format=%ct"))
    made_at = int(os.environ["SOURCE_DATE_EPOCH"])
    return output(sys.executable, "-P", "-m", "hatchling", "version"), time.strftime(
        "%Y%m%d%H%M%S", time.gmtime(made_at)
    )


def check(architecture: str) -> None:
    if architecture not in PLATFORMS:
        known = " and ".join(PLATFORMS)
        raise SystemExit(
            f"There are no compiled packages for {architecture}, only for {known}: install with pip, then run `quorate setup`"
        )
