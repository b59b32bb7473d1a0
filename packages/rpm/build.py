"""Build the packages quorate, quorate-arbiter and quorate-pacemaker in dist/ for `make rpm`.

The packages are for RHEL and its clones, Fedora and SUSE. They have the same content as the Debian packages, except for
the needrestart files, and run the same maintainer scripts. The Python interpreter is chosen at installation, because on
these systems a suitable one is often not `python3`. rpm has no diversions, so here quorate-pacemaker replaces Pacemaker's
packages, and has their command names and agents.

With --system-libraries, it builds noarch packages that use the distribution's Python libraries, in dist/system.
"""

from __future__ import annotations

import argparse
import os
import platform
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from packages import content, metadata
from packages.content import MANUAL_DIR, PREFIX, PYTHONS, TOP
from quorate.cli.setup import Installer
from quorate.tools.installation.layout import (
    DEFAULT_DAEMON_DIR,
    OCF_AGENTS_DIR,
    SBIN,
    Symlink,
    path_in_root,
    required_symlinks,
)

HERE = Path(__file__).resolve().parent
SCRIPTS = TOP / "packages/debian"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
REINSTALL_COMMAND = (
    "dnf reinstall ./quorate-[0-9]*.rpm (on SUSE: zypper install --force --allow-unsigned-rpm ./quorate-[0-9]*.rpm)"
)
STATE = "/var/lib/rpm-state/quorate"
PYTHON_LINK = PREFIX / "bin/python3"
PACEMAKER_AGENTS_DIR = OCF_AGENTS_DIR / "pacemaker"
# How the names of Pacemaker's commands begin. quorate's other commands are in the packages corosync, crmsh and dlm.
PACEMAKER_NAMES = ("attrd_", "cib", "crm_", "crmadmin", "iso8601", "pacemakerd", "stonith_")
OWNED_DIRS = (
    PREFIX,
    MANUAL_DIR,
    PACEMAKER_AGENTS_DIR,
    Path("/usr/lib/ocf/resource.d/quorate"),
    Path("/usr/lib/firewalld"),
    Path("/etc/ufw"),
    Path("/usr/share/licenses"),
)


def quorate(root: Path, architecture: str | None, fields: dict[str, str]) -> str:
    """Install the files of the package `quorate`, and return the spec file's `Provides: bundled(...)` lines."""
    links = content.install_programs(root, architecture, REINSTALL_COMMAND)
    shutil.rmtree(root / PREFIX.relative_to("/") / "share/quorate/needrestart")
    links = [link for link in links if link.path.parent.name != "restart.d"]
    content.install_symlinks(root, links)
    programs = root / PYTHON_LINK.parent.relative_to("/")
    (programs / "no-python").write_text(content.filled(HERE / "no-python", fields))
    (programs / "no-python").chmod(0o755)
    (programs / "python3").unlink()
    (programs / "python3").symlink_to("no-python")
    install_documents(root, "quorate")
    shutil.copyfile(TOP / "CHANGELOG.md", path_in_root(root, MANUAL_DIR / "CHANGELOG.md"))
    dist_infos = (root / PREFIX.relative_to("/")).rglob("*.dist-info")
    bundled = sorted(
        dist_info.stem.rsplit("-", 1) for dist_info in dist_infos if not dist_info.name.startswith("quorate-")
    )
    return "\n".join(
        f"Provides: bundled(python3dist({name.lower().replace('_', '-')})) = {version}" for name, version in bundled
    )


def arbiter(root: Path) -> None:
    content.install_arbiter(root)
    install_documents(root, "quorate-arbiter")


def pacemaker_provider(root: Path, quorate_root: Path) -> None:
    """Install the files of the package `quorate-pacemaker`. `quorate_root` has those of the package `quorate`."""
    agents = path_in_root(root, PACEMAKER_AGENTS_DIR)
    shutil.copytree(TOP / "agents/pacemaker", agents)
    links = {
        link.path: link
        for link in required_symlinks(PREFIX, quorate_root)
        if link.path.parent in (PACEMAKER_AGENTS_DIR, DEFAULT_DAEMON_DIR)
        or (link.path.parent == SBIN and link.command.startswith(PACEMAKER_NAMES))
    }
    controld = Symlink(PACEMAKER_AGENTS_DIR / "controld", PREFIX / "share/quorate/ocf/resource.d/quorate/controld")
    if path_in_root(quorate_root, controld.target).exists():
        links.setdefault(controld.path, controld)
    Installer(root=root).install(links.values(), [])
    install_documents(root, "quorate-pacemaker")


def install_documents(root: Path, package: str) -> None:
    directory = root / "usr/share/licenses" / package
    directory.mkdir(parents=True)
    for name in ("LICENSE", "NOTICE"):
        shutil.copyfile(TOP / name, directory / name)


def files_section(root: Path) -> Iterator[str]:
    """Yield the lines of the %files section. Directories that belong to other packages are not claimed."""
    for file in sorted(root.rglob("*")):
        path = Path("/") / file.relative_to(root)
        if file.is_dir() and not file.is_symlink():
            if any(path.is_relative_to(directory) for directory in OWNED_DIRS) and path != OWNED_DIRS[-1]:
                yield f'%dir "{path}"'
        elif path.is_relative_to(MANUAL_DIR):
            yield f'%doc "{path}"'
        elif path.is_relative_to(OWNED_DIRS[-1]):
            yield f'%license "{path}"'
        elif path == PYTHON_LINK:
            yield f'%ghost "{path}"'
        elif file.is_symlink() and not path.is_relative_to(PREFIX):
            yield f'%missingok "{path}"'  # `quorate setup --remove` deletes these before rpm does
        else:
            yield f'{"%config(noreplace) " if path.is_relative_to("/etc") else ""}"{path}"'


def scripts() -> dict[str, str]:
    """Return the maintainer scripts of the Debian packages, without their shebang lines."""
    named = {"prerm": "quorate/prerm", "postinst": "quorate/postinst"}
    named |= {f"arbiter-{name}": f"quorate-arbiter/{name}" for name in named}
    return {name: (SCRIPTS / file).read_text().partition("\n")[2].replace("%", "%%") for name, file in named.items()}


def names(has_system_libraries: bool = False) -> dict[str, str]:
    """Return the template fields of the scripts and the spec file that are known before anything is built."""
    newest_first = [f"python{python}" for python in reversed(PYTHONS)]
    suse_packages = [python.replace(".", "") for python in newest_first]
    fields = {
        "SUSE_LIBRARIES": ", ".join(f"({package} if {package}-base)" for package in suse_packages),
        "PREFIX": str(PREFIX),
        "STATE": STATE,
        "FIRST": PYTHONS[0],
        "LAST": PYTHONS[-1],
        "NEWEST_FIRST": "" if has_system_libraries else " ".join(newest_first),  # Only python3 has these libraries.
        "LIBRARIES": ", ".join(f"python3dist({name}) >= {low}" for name, low in metadata.library_versions().items()),
        "MAINTAINER": os.environ.get("RPM_PACKAGER") or metadata.maintainer(),
        "HOMEPAGE": metadata.homepage_field("URL"),
        "PYTHONS": f"({' or '.join(f'/usr/bin/{python}' for python in newest_first)})",
    }
    parts = {"CHOOSE": "choose-python", "WRITABLE": "writable-usr"}
    return {**fields, **{name: content.filled(HERE / file, fields).replace("%", "%%") for name, file in parts.items()}}


def build(roots: dict[str, Path], fields: dict[str, str], machine: str, work: Path) -> list[Path]:
    """Build each package from its directory in `roots`, and return the package files, which are below `work`."""
    (work / "lists").mkdir()
    for package, root in roots.items():
        content.normalize_metadata(root)
        (work / "lists" / package).write_text("\n".join(files_section(root)) + "\n")
    places = {"TREES": " ".join(f"{root}/." for root in roots.values()), "LISTS": str(work / "lists")}
    date = time.strftime("%a %b %d %Y", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))
    spec = work / "quorate.spec"
    spec.write_text(content.filled(HERE / "quorate.spec", fields | places | {"DATE": date}))
    defined = {
        "_topdir": work,
        "_rpmdir": work / "made",
        "_buildhost": "localhost",
        "use_source_date_epoch_as_buildtime": 1,
        "clamp_mtime_to_source_date_epoch": 1,
        "_build_name_fmt": "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm",
    }
    options = [word for name, value in defined.items() for word in ("--define", f"{name} {value}")]
    if machine == "noarch":
        options += ["--with", "system_libraries"]
    done = subprocess.run(
        ["rpmbuild", "-bb", "--target", machine, *options, str(spec)], capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise SystemExit(f"rpmbuild: {done.stderr.strip()}")
    return sorted((work / "made").glob("*.rpm"))


def main() -> None:
    parser = argparse.ArgumentParser(description="Build the RPM packages.")
    parser.add_argument("--system-libraries", action="store_true", help="use the distribution's Python libraries")
    has_system_libraries = parser.parse_args().system_libraries
    version, release = content.release()
    if has_system_libraries:
        machine, architecture, directory = "noarch", None, content.SYSTEM_DIST
    else:
        machine, directory = platform.machine(), content.DIST
        architecture = ARCHITECTURES.get(machine, machine)
        content.check_architecture(architecture)
    fields = {**names(has_system_libraries), **scripts(), "VERSION": version, "RELEASE": release}
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        roots = {package: work / "trees" / package for package in ("quorate", "quorate-arbiter", "quorate-pacemaker")}
        for root in roots.values():
            root.mkdir(parents=True)
        fields["BUNDLED"] = quorate(roots["quorate"], architecture, fields)
        arbiter(roots["quorate-arbiter"])
        pacemaker_provider(roots["quorate-pacemaker"], roots["quorate"])
        content.publish(build(roots, fields, machine, work), directory, ["quorate-*.rpm"])
    metadata.write_checksums(directory)


if __name__ == "__main__":
    os.umask(0o022)
    main()
