"""The files that the packages of `make deb` and `make rpm` have in common.

The two formats differ in their control files and in paths that depend on the distribution.

One package serves every Python version in `PYTHONS`. Extension modules have the version in their file names, so the
wheels for all versions are unpacked into one directory. /usr/lib/quorate is a virtual environment of the system's
Python, in which each version's site-packages is a symlink to that directory. Paths that other packages may also own are
not part of the package: `quorate setup` creates symlinks at those that are free.

The packages of `sh packages/system.sh build` have the same layout without the wheels: a .pth file leads to the distribution's
libraries. Functions that take an `architecture` build that variant for None.

The build is reproducible: all timestamps are those of the commit.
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
from collections.abc import Iterable
from pathlib import Path

from quorate import __version__
from quorate.base.own_programs import with_interpreter
from quorate.cli.setup import Installer
from quorate.tools.installation.layout import (
    DEBIAN_DAEMON_DIR,
    DEFAULT_DAEMON_DIR,
    OCF_AGENTS_DIR,
    OWN_COMMANDS,
    PACKAGE_UNIT_DIRS,
    SBIN,
    Symlink,
    path_in_root,
    required_symlinks,
)
from quorate.tools.invocation import AGENT_COMMANDS, COMPAT_COMMANDS

TOP = Path(__file__).resolve().parents[1]
PYTHONS = ("3.11", "3.12", "3.13", "3.14", "3.15")  # from Debian 12's to the latest release
PLATFORMS = {"amd64": "x86_64-manylinux_2_28", "arm64": "aarch64-manylinux_2_28"}
PREFIX = Path("/usr/lib/quorate")
MANUAL_DIR = Path("/usr/share/doc/quorate")
DIST, SYSTEM_DIST = TOP / "dist", TOP / "dist/system"
# Debian's directory, and those of the RPM distributions. `include-system-site-packages` would also add what pip has put
# into /usr/local and into the caller's home directory.
SYSTEM_LIBRARIES_PTH = (
    'import sys; sys.path += ["/usr/lib/python3/dist-packages", '
    '"/usr/lib64/python%d.%d/site-packages" % sys.version_info[:2], '
    '"/usr/lib/python%d.%d/site-packages" % sys.version_info[:2]]\n'
)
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


def install_wheels(target: Path, version: str, architecture: str) -> None:
    """Install the locked dependencies for one Python version, which need not be this one."""
    wanted = ("--python-version", version, "--python-platform", PLATFORMS[architecture], "--only-binary", ":all:")
    place = ("--link-mode", "copy", "--target", str(target))
    uv = (sys.executable, "-P", "-m", "uv", "pip", "install", "-q", "--python", sys.executable)
    subprocess.run([*uv, *wanted, *place, "--no-deps", "-r", "requirements.lock"], cwd=TOP, check=True)
    for unneeded in NOT_NEEDED:
        shutil.rmtree(target / unneeded, ignore_errors=True)


def install_dependencies(packages: Path, architecture: str) -> None:
    """Install the locked dependencies for every Python version into one directory.

    Files they share must be identical.
    """
    for version in PYTHONS:
        with tempfile.TemporaryDirectory() as temporary:
            install_wheels(Path(temporary), version, architecture)
            merge_tree(Path(temporary), packages)


def merge_tree(source: Path, target: Path) -> None:
    for file in sorted(source.rglob("*")):
        destination = target / file.relative_to(source)
        if file.is_dir() or file.name in (
            ".lock",
            "INSTALLER",
            "REQUESTED",
            "RECORD",
            "WHEEL",
            "uv_cache.json",
            "direct_url.json",
        ):
            continue  # these files record how and from where a wheel was installed
        # A later wheel may repeat a library for the stable ABI, which serves all versions, with its own bill of materials.
        stem, is_repeated, _ = file.name.partition(".abi3t-")
        if is_repeated and destination.with_name(f"{stem}.abi3.so").exists():
            continue
        if file.parent.name == "sboms" and destination.exists():
            continue
        if destination.exists() and destination.read_bytes() != file.read_bytes():
            raise SystemExit(
                f"{file.relative_to(source)}: is not the same for {' and '.join(PYTHONS)}; these need packages of their own"
            )
        destination.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, destination)


def install_own_wheel(packages: Path, prefix: Path) -> None:
    """Install quorate's own modules into `packages` and its data files under `prefix`.

    The wheel's scripts are skipped, so that the short commands remain one file with many symlinks.
    """
    with tempfile.TemporaryDirectory() as temporary:
        output(sys.executable, "-P", "-m", "hatchling", "build", "-t", "wheel", "-d", temporary)
        with zipfile.ZipFile(next(Path(temporary).glob("*.whl"))) as wheel:
            for member in wheel.infolist():
                top, _, rest = member.filename.partition(".data/")
                kind, _, path = rest.partition("/")
                if kind == "scripts" or (kind == "data" and path.startswith("lib/systemd/")):
                    continue
                destination = prefix / path if kind == "data" else packages / member.filename
                destination.parent.mkdir(parents=True, exist_ok=True)
                destination.write_bytes(wheel.read(member))
                destination.chmod(0o755 if member.external_attr >> 16 & 0o100 else 0o644)
    (next(packages.glob("quorate-*.dist-info")) / "RECORD").unlink()


def use_package_python(agents: Path) -> None:
    """Make the agents below a directory run with the package's Python, because the system's `python3` may be too old."""
    for file in filter(Path.is_file, sorted(agents.rglob("*"))):
        file.write_bytes(with_interpreter(file.read_bytes(), "/usr/bin/python3", str(PREFIX / "bin/python3")))


def create_environment(prefix: Path, reinstall_command: str) -> None:
    """Create the virtual environment and its commands. `reinstall_command` is suggested if a module is missing."""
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
        text = LAUNCHER.format(
            prefix=PREFIX, module=module, first=PYTHONS[0], last=PYTHONS[-1], again=reinstall_command
        )
        (prefix / "bin" / name).write_text(text)
        (prefix / "bin" / name).chmod(0o755)
    (prefix / "sbin").mkdir()  # the commands for agents' PATH, without the python3 that would shadow the system's
    for name in (*COMPAT_COMMANDS, *AGENT_COMMANDS):
        (prefix / "bin" / name).symlink_to("quorate-command")
        (prefix / "sbin" / name).symlink_to(f"../bin/{name}")


def compress_man_pages(directory: Path) -> None:
    for page in sorted(directory.glob("man*/*")):
        page.with_name(page.name + ".gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()


def put_units(root: Path, names: tuple[str, ...]) -> None:
    directory = root / "usr/lib/systemd/system"
    directory.mkdir(parents=True)
    for name in names:
        shutil.copyfile(TOP / f"systemd/{name}.service", directory / f"{name}.service")


def install_programs(root: Path, architecture: str | None, reinstall_command: str) -> list[Symlink]:
    """Install everything of the package `quorate` except its licence and changelogs.

    Return the symlinks that `quorate setup` needs. `install_symlinks` then creates those that belong in the package.
    """
    prefix = root / PREFIX.relative_to("/")
    packages = prefix / "lib/python3/site-packages"
    packages.mkdir(parents=True)
    if architecture is None:
        (packages / "system-libraries.pth").write_text(SYSTEM_LIBRARIES_PTH)
    else:
        install_dependencies(packages, architecture)
    install_own_wheel(packages, prefix)
    path_in_root(root, MANUAL_DIR).parent.mkdir(parents=True)
    (prefix / "share/doc/quorate").rename(path_in_root(root, MANUAL_DIR))
    (prefix / "share/doc").rmdir()
    use_package_python(prefix / "share/quorate")
    create_environment(prefix, reinstall_command)
    compress_man_pages(prefix / "share/man")
    put_units(root, ("quorate", "quorate-remote", "quorate-updater"))
    put_firewall(root, "quorate")
    return required_symlinks(PREFIX, root)


def install_symlinks(root: Path, links: list[Symlink]) -> None:
    Installer(root=root).install(
        [link for link in links if not link.may_belong_to_other_package and link.command not in OWN_COMMANDS[1:]], []
    )


def contested_paths(links: list[Symlink]) -> list[str]:
    """Return the paths that other packages may own, for the package manager's triggers.

    quorate creates a symlink at such a path when the other package is removed, and gives it up when that is installed.
    """
    watched = (SBIN, DEBIAN_DAEMON_DIR, DEFAULT_DAEMON_DIR, OCF_AGENTS_DIR, PACKAGE_UNIT_DIRS[-1])
    return [
        str(link.path)
        for link in links
        if link.may_belong_to_other_package and any(link.path.is_relative_to(directory) for directory in watched)
    ]


def install_arbiter(root: Path) -> None:
    """Install the package `quorate-arbiter`. It has only symlinks and units, as its programs are in `quorate`."""
    (root / "usr/sbin").mkdir(parents=True)
    (root / "usr/share/man/man8").mkdir(parents=True)
    for name in OWN_COMMANDS[1:]:
        (root / "usr/sbin" / name).symlink_to(PREFIX / "bin" / name)
        page = f"share/man/man8/{name}.8.gz"
        (root / "usr" / page).symlink_to(PREFIX / page)
    put_units(root, OWN_COMMANDS[1:])
    put_firewall(root, "quorate-arbiter")


def put_firewall(root: Path, package: str) -> None:
    """Install the service definitions for firewalld and ufw. They open no port until they are enabled."""
    for source, target in (("firewalld", "usr/lib/firewalld/services"), ("ufw", "etc/ufw/applications.d")):
        (root / target).mkdir(parents=True)
        for file in sorted((TOP / "packages/firewall" / package / source).iterdir()):
            shutil.copyfile(file, root / target / file.name)


def filled(template: Path, fields: dict[str, str]) -> str:
    text = template.read_text()
    for name, value in fields.items():
        text = text.replace(f"@{name}@", value)
    return text


def normalize_metadata(root: Path) -> None:
    """Normalise permissions and timestamps, so that they are the same on every build machine."""
    made_at = int(os.environ["SOURCE_DATE_EPOCH"])
    for file in (root, *root.rglob("*")):
        if not file.is_symlink():
            file.chmod(0o755 if file.is_dir() or file.stat().st_mode & 0o100 else 0o644)
        os.utime(file, (made_at, made_at), follow_symlinks=False)


def release() -> tuple[str, str]:
    """Return the version and the commit time.

    The time is part of the package version, because a package manager skips a version that is already installed.
    """
    os.umask(0o022)
    if "SOURCE_DATE_EPOCH" not in os.environ:
        if not (TOP / ".git").exists():
            raise SystemExit("This is not a git checkout: set SOURCE_DATE_EPOCH to the time of the release")
        os.environ["SOURCE_DATE_EPOCH"] = output("git", "log", "-1", "--format=%ct")
    return __version__, time.strftime("%Y%m%d%H%M%S", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))


def publish(files: Iterable[Path], directory: Path, former_patterns: Iterable[str]) -> None:
    """Copy the files into the directory in place of the former build, because documented commands use wildcards."""
    directory.mkdir(parents=True, exist_ok=True)
    for former in [file for pattern in former_patterns for file in directory.glob(pattern)]:
        former.unlink()
    for file in sorted(files):
        print(Path(shutil.copy(file, directory)).relative_to(TOP))


def check_architecture(architecture: str) -> None:
    if architecture not in PLATFORMS:
        known = " and ".join(PLATFORMS)
        raise SystemExit(
            f"There are no compiled packages for {architecture}, only for {known}: install with pip, then run `quorate setup`"
        )
