"""`make deb`: dist/quorate_VERSION_ARCH.deb and dist/quorate-arbiter_VERSION_all.deb, with dpkg-deb alone."""

from __future__ import annotations

import gzip
import subprocess
import tempfile
from pathlib import Path

from packages import content
from packages.content import PREFIX, TOP
from quorate.tools.installation.layout import NEEDRESTART_DIR, OWN_COMMANDS

HERE = Path(__file__).resolve().parent
AGAIN = "apt-get install --reinstall ./quorate_*.deb"  # no repository has it
COPYRIGHT = """\
quorate is free software under the terms of the GNU General Public License, version 2 or later:
/usr/share/common-licenses/GPL-2

The Python packages in /usr/lib/quorate/lib/python3 have their licences in their own *.dist-info directories.
"""


def documents(root: Path, package: str) -> None:
    place = root / "usr/share/doc" / package
    place.mkdir(parents=True)
    (place / "copyright").write_text(COPYRIGHT)
    (place / "changelog.gz").write_bytes(gzip.compress((TOP / "CHANGELOG.md").read_bytes(), mtime=0))


def pack(root: Path, package: str, fields: dict[str, str]) -> Path:
    control = root / "DEBIAN"
    control.mkdir()
    size = sum(file.lstat().st_size for file in root.rglob("*") if not file.is_dir()) // 1024
    for template in sorted((HERE / package).iterdir()):
        text = content.filled(template, {**fields, "SIZE": str(size)})
        (control / template.name).write_text(text)
        (control / template.name).chmod(0o755 if text.startswith("#!") else 0o644)
    content.stamp(root)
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
    (root / "etc/debian_version").touch()  # it says where the completions of zsh belong
    found = content.programs(root, fields["ARCHITECTURE"], AGAIN)
    content.place(root, found)
    (root / "etc/debian_version").unlink()
    documents(root, "quorate")
    triggers = "\n".join(f"interest-noawait {place}" for place in content.contested(found))
    return pack(root, "quorate", {**fields, "CONTESTED": triggers})


def arbiter(root: Path, fields: dict[str, str]) -> Path:
    content.arbiter(root)
    (root / NEEDRESTART_DIR.relative_to("/")).mkdir(parents=True)
    for name in OWN_COMMANDS[1:]:
        unit = f"{name}.service"
        (root / NEEDRESTART_DIR.relative_to("/") / unit).symlink_to(PREFIX / "share/quorate/needrestart" / unit)
    documents(root, "quorate-arbiter")
    return pack(root, "quorate-arbiter", fields)


def main() -> None:
    version = "-".join(content.release())
    architecture = content.output("dpkg", "--print-architecture")
    content.check(architecture)
    fields = {"VERSION": version, "ARCHITECTURE": architecture}
    for make in (quorate, arbiter):
        with tempfile.TemporaryDirectory() as place:
            root = Path(place) / "root"
            root.mkdir()
            print(make(root, fields).relative_to(TOP))


if __name__ == "__main__":
    main()
