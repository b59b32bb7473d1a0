"""Build the packages quorate, quorate-arbiter and quorate-pacemaker in dist/ for `make deb`, using only dpkg-deb."""

from __future__ import annotations

import gzip
import subprocess
import tempfile
from pathlib import Path

from packages import content
from packages.content import PREFIX, TOP
from quorate.tools.installation.layout import NEEDRESTART_DIR, OWN_COMMANDS
from quorate.tools.options import PACEMAKER_VERSION

HERE = Path(__file__).resolve().parent
REINSTALL_COMMAND = "apt-get install --reinstall ./quorate_*.deb"  # the package is in no repository
COPYRIGHT = """\
quorate is free software under the terms of the GNU General Public License, version 2 or later:
/usr/share/common-licenses/GPL-2

The Python packages in /usr/lib/quorate/lib/python3 have their licences in their own *.dist-info directories.
"""


def install_documents(root: Path, package: str) -> None:
    directory = root / "usr/share/doc" / package
    directory.mkdir(parents=True)
    (directory / "copyright").write_text(COPYRIGHT)
    (directory / "changelog.gz").write_bytes(gzip.compress((TOP / "CHANGELOG.md").read_bytes(), mtime=0))


def pack(root: Path, package: str, fields: dict[str, str]) -> Path:
    control = root / "DEBIAN"
    control.mkdir()
    size = sum(file.lstat().st_size for file in root.rglob("*") if not file.is_dir()) // 1024
    for template in sorted((HERE / package).iterdir()):
        text = content.filled(template, {**fields, "SIZE": str(size)})
        (control / template.name).write_text(text)
        (control / template.name).chmod(0o755 if text.startswith("#!") else 0o644)
    content.normalize_metadata(root)
    target = (
        TOP / "dist" / f"{package}_{fields['VERSION']}_{'all' if package != 'quorate' else fields['ARCHITECTURE']}.deb"
    )
    target.parent.mkdir(exist_ok=True)
    for former in target.parent.glob(f"{package}_*.deb"):
        former.unlink()  # the documented commands install `quorate_*.deb`
    subprocess.run(
        ["dpkg-deb", "--root-owner-group", "-Zzstd", "--build", str(root), str(target)],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    return target


def quorate(root: Path, fields: dict[str, str]) -> Path:
    (root / "etc").mkdir()
    (root / "etc/debian_version").touch()  # this file determines where the zsh completions go
    links = content.install_programs(root, fields["ARCHITECTURE"], REINSTALL_COMMAND)
    content.install_symlinks(root, links)
    (root / "etc/debian_version").unlink()
    install_documents(root, "quorate")
    triggers = "\n".join(f"interest-noawait {path}" for path in content.contested_paths(links))
    return pack(root, "quorate", {**fields, "CONTESTED": triggers})


def arbiter(root: Path, fields: dict[str, str]) -> Path:
    content.install_arbiter(root)
    (root / NEEDRESTART_DIR.relative_to("/")).mkdir(parents=True)
    for name in OWN_COMMANDS[1:]:
        unit = f"{name}.service"
        (root / NEEDRESTART_DIR.relative_to("/") / unit).symlink_to(PREFIX / "share/quorate/needrestart" / unit)
    install_documents(root, "quorate-arbiter")
    return pack(root, "quorate-arbiter", fields)


def pacemaker_provider(root: Path, fields: dict[str, str]) -> Path:
    """Build the package that provides Pacemaker's package names.

    These are not provided by `quorate` itself, because pacemaker-remote conflicts with every provider of `pacemaker`.
    Installing quorate would then remove it from a running remote node.
    """
    install_documents(root, "quorate-pacemaker")
    return pack(root, "quorate-pacemaker", {**fields, "PACEMAKER_VERSION": PACEMAKER_VERSION})


def main() -> None:
    version = "-".join(content.release())
    architecture = content.output("dpkg", "--print-architecture")
    content.check_architecture(architecture)
    fields = {"VERSION": version, "ARCHITECTURE": architecture}
    for make in (quorate, arbiter, pacemaker_provider):
        with tempfile.TemporaryDirectory() as temporary:
            root = Path(temporary) / "root"
            root.mkdir()
            print(make(root, fields).relative_to(TOP))


if __name__ == "__main__":
    main()
