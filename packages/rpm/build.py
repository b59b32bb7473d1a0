"""`make rpm`: dist/quorate-VERSION.ARCH.rpm and dist/quorate-arbiter-VERSION.noarch.rpm, for RHEL and its clones, Fedora and SUSE.

They contain what the Debian packages do, but for the files of needrestart, and run the same scripts. Which Python they use is chosen on
the machine: there it is often not `python3`.
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from packages import content
from packages.content import PREFIX, PYTHONS, TOP

HERE = Path(__file__).resolve().parent
SCRIPTS = TOP / "packages/debian"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
AGAIN = "dnf reinstall ./quorate-[0-9]*.rpm (on SUSE: zypper install --force --allow-unsigned-rpm ./quorate-[0-9]*.rpm)"
STATE = "/var/lib/rpm-state/quorate"
CHOSEN = PREFIX / "bin/python3"
OWN = (
    PREFIX,
    Path("/usr/lib/ocf/resource.d/quorate"),
    Path("/usr/lib/firewalld"),
    Path("/etc/ufw"),
    Path("/usr/share/licenses"),
)


def quorate(root: Path, architecture: str, fields: dict[str, str]) -> str:
    """Returns what the spec file says of the Python packages in it."""
    found = content.programs(root, architecture, AGAIN)
    shutil.rmtree(root / PREFIX.relative_to("/") / "share/quorate/needrestart")
    found = [link for link in found if link.path.parent.name != "restart.d"]
    content.place(root, found)
    programs = root / CHOSEN.parent.relative_to("/")
    (programs / "no-python").write_text(content.filled(HERE / "no-python", fields))
    (programs / "no-python").chmod(0o755)
    (programs / "python3").unlink()
    (programs / "python3").symlink_to("no-python")
    documents(root, "quorate")
    described = (root / PREFIX.relative_to("/")).rglob("*.dist-info")
    bundled = sorted(each.stem.rsplit("-", 1) for each in described if not each.name.startswith("quorate-"))
    return "\n".join(
        f"Provides: bundled(python3dist({name.lower().replace('_', '-')})) = {version}" for name, version in bundled
    )


def arbiter(root: Path) -> None:
    content.arbiter(root)
    documents(root, "quorate-arbiter")


def documents(root: Path, package: str) -> None:
    place = root / "usr/share/licenses" / package
    place.mkdir(parents=True)
    shutil.copyfile(TOP / "LICENSE", place / "LICENSE")


def listed(root: Path) -> Iterator[str]:
    """For %files. Directories that are other packages' stay theirs."""
    for file in sorted(root.rglob("*")):
        place = Path("/") / file.relative_to(root)
        if file.is_dir() and not file.is_symlink():
            if any(place.is_relative_to(each) for each in OWN) and place != OWN[-1]:
                yield f'%dir "{place}"'
        elif place == CHOSEN:
            yield f'%ghost "{place}"'
        elif file.is_symlink() and not place.is_relative_to(PREFIX):
            yield f'%missingok "{place}"'  # before rpm removes them, `quorate setup --remove` has
        else:
            yield f'{"%config(noreplace) " if place.is_relative_to("/etc") else ""}"{place}"'


def scripts() -> dict[str, str]:
    """Those of the Debian packages, without their first line."""
    named = {"prerm": "quorate/prerm", "postinst": "quorate/postinst"}
    named |= {f"arbiter-{name}": f"quorate-arbiter/{name}" for name in named}
    return {name: (SCRIPTS / file).read_text().partition("\n")[2].replace("%", "%%") for name, file in named.items()}


def names() -> dict[str, str]:
    """What the scripts and the spec file know before anything is built."""
    newest_first = [f"python{each}" for each in reversed(PYTHONS)]
    fields = {
        "PREFIX": str(PREFIX),
        "STATE": STATE,
        "FIRST": PYTHONS[0],
        "LAST": PYTHONS[-1],
        "NEWEST_FIRST": " ".join(newest_first),
        "PYTHONS": f"({' or '.join(f'/usr/bin/{each}' for each in newest_first)})",
    }
    parts = {"CHOOSE": "choose-python", "WRITABLE": "writable-usr"}
    return {**fields, **{name: content.filled(HERE / file, fields).replace("%", "%%") for name, file in parts.items()}}


def build(spec: Path, machine: str, work: Path) -> list[Path]:
    defined = {
        "_topdir": work,
        "_rpmdir": work / "made",
        "_buildhost": "localhost",
        "use_source_date_epoch_as_buildtime": 1,
        "clamp_mtime_to_source_date_epoch": 1,
        "_build_name_fmt": "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm",
    }
    options = [word for name, value in defined.items() for word in ("--define", f"{name} {value}")]
    done = subprocess.run(
        ["rpmbuild", "-bb", "--target", machine, *options, str(spec)], capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise SystemExit(f"rpmbuild: {done.stderr.strip()}")
    (TOP / "dist").mkdir(exist_ok=True)
    for former in (TOP / "dist").glob("quorate-*.rpm"):
        former.unlink()
    return [Path(shutil.copy(package, TOP / "dist")) for package in sorted((work / "made").glob("*.rpm"))]


def main() -> None:
    version, release = content.release()
    machine = platform.machine()
    architecture = ARCHITECTURES.get(machine, machine)
    content.check(architecture)
    fields = {**names(), **scripts(), "VERSION": version, "RELEASE": release}
    with tempfile.TemporaryDirectory() as place:
        work = Path(place)
        roots = {package: work / "trees" / package for package in ("quorate", "quorate-arbiter")}
        for root in roots.values():
            root.mkdir(parents=True)
        fields["BUNDLED"] = quorate(roots["quorate"], architecture, fields)
        arbiter(roots["quorate-arbiter"])
        (work / "lists").mkdir()
        for package, root in roots.items():
            content.stamp(root)
            (work / "lists" / package).write_text("\n".join(listed(root)) + "\n")
        fields |= {"TREES": " ".join(f"{root}/." for root in roots.values()), "LISTS": str(work / "lists")}
        spec = work / "quorate.spec"
        spec.write_text(content.filled(HERE / "quorate.spec", fields))
        for made in build(spec, machine, work):
            print(made.relative_to(TOP))


if __name__ == "__main__":
    os.umask(0o022)
    main()
