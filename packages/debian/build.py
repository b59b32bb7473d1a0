"""Build the packages quorate, quorate-arbiter and quorate-pacemaker in dist/ for `make deb`, using only dpkg-deb.

quorate-pacemaker has only documents, and provides Pacemaker's package names. `quorate` does not provide them itself,
because pacemaker-remote conflicts with every provider of `pacemaker`. Installing quorate would then remove it from a
running remote node.
"""

from __future__ import annotations

import email.utils
import gzip
import hashlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from packages import content, metadata
from packages.content import PREFIX, TOP
from quorate.tools.command_line.options import PACEMAKER_VERSION
from quorate.tools.installation.layout import NEEDRESTART_DIR, OWN_COMMANDS

HERE = Path(__file__).resolve().parent
PACKAGES = ("quorate", "quorate-arbiter", "quorate-pacemaker")
REINSTALL_COMMAND = "apt-get install --reinstall ./quorate_*.deb"  # the package may be in no repository
BUNDLED_COMMENT = """
Comment: The Python libraries in /usr/lib/quorate/lib/python3 have their copyright
 notices and licences in their own *.dist-info directories."""
CHANGELOG = """\
quorate ({version}) unstable; urgency=medium

  * Package the upstream release. Its changes are in changelog.gz.

 -- {maintainer}  {date}
"""


def format_copyright(is_bundled: bool) -> str:
    return content.filled(HERE / "copyright", {"BUNDLED": BUNDLED_COMMENT if is_bundled else ""})


def format_changelog(version: str) -> str:
    date = email.utils.formatdate(int(os.environ["SOURCE_DATE_EPOCH"])).replace("-0000", "+0000")
    return CHANGELOG.format(version=version, maintainer=metadata.maintainer(), date=date)


def control_fields(version: str, architecture: str) -> dict[str, str]:
    return {
        "VERSION": version,
        "ARCHITECTURE": architecture,
        "MAINTAINER": metadata.maintainer(),
        "HOMEPAGE": metadata.homepage_field("Homepage"),
        "LIBRARIES": "libc6 (>= 2.28)",
        "PACEMAKER_VERSION": PACEMAKER_VERSION,
    }


def install_documents(root: Path, package: str, version: str) -> None:
    directory = root / "usr/share/doc" / package
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "copyright").write_text(format_copyright(is_bundled=True))
    shutil.copyfile(TOP / "NOTICE", directory / "NOTICE")
    (directory / "changelog.gz").write_bytes(gzip.compress((TOP / "CHANGELOG.md").read_bytes(), mtime=0))
    (directory / "changelog.Debian.gz").write_bytes(gzip.compress(format_changelog(version).encode(), mtime=0))


def format_md5sums(root: Path) -> str:
    """Return the checksums for `dpkg --verify`. dpkg keeps those of the configuration files itself."""
    files = (file for file in sorted(root.rglob("*")) if file.is_file() and not file.is_symlink())
    return "".join(
        f"{hashlib.md5(file.read_bytes(), usedforsecurity=False).hexdigest()}  {file.relative_to(root)}\n"
        for file in files
        if not file.is_relative_to(root / "etc")
    )


def pack(root: Path, package: str, fields: dict[str, str]) -> Path:
    """Add the documents and the control files to a package's files, and return the package, which is next to `root`."""
    install_documents(root, package, fields["VERSION"])
    size = sum(file.lstat().st_size for file in root.rglob("*") if not file.is_dir()) // 1024
    md5sums = format_md5sums(root)
    control = root / "DEBIAN"
    control.mkdir()
    (control / "md5sums").write_text(md5sums)
    for template in sorted((HERE / package).iterdir()):
        text = content.filled(template, {**fields, "SIZE": str(size)})
        (control / template.name).write_text(text)
        (control / template.name).chmod(0o755 if text.startswith("#!") else 0o644)
    content.normalize_metadata(root)
    architecture = fields["ARCHITECTURE"] if package == "quorate" else "all"
    target = root.with_name(f"{package}_{fields['VERSION']}_{architecture}.deb")
    subprocess.run(
        ["dpkg-deb", "--root-owner-group", "-Zxz", "-z2", "--build", str(root), str(target)],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    return target


def install_quorate(root: Path, architecture: str | None) -> str:
    """Install the files of the package `quorate`, and return its triggers on the paths that other packages may own."""
    (root / "etc").mkdir(parents=True)
    (root / "etc/debian_version").touch()  # this file determines where the zsh completions go
    links = content.install_programs(root, architecture, REINSTALL_COMMAND)
    content.install_symlinks(root, links)
    (root / "etc/debian_version").unlink()
    return "\n".join(f"interest-noawait {path}" for path in content.contested_paths(links))


def install_arbiter(root: Path) -> None:
    content.install_arbiter(root)
    (root / NEEDRESTART_DIR.relative_to("/")).mkdir(parents=True)
    for name in OWN_COMMANDS[1:]:
        unit = f"{name}.service"
        (root / NEEDRESTART_DIR.relative_to("/") / unit).symlink_to(PREFIX / "share/quorate/needrestart" / unit)


def main() -> None:
    architecture = content.output("dpkg", "--print-architecture")
    content.check_architecture(architecture)
    fields = control_fields("-".join(content.release()), architecture)
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        fields["CONTESTED"] = install_quorate(work / "quorate", architecture)
        install_arbiter(work / "quorate-arbiter")
        files = [pack(work / package, package, fields) for package in PACKAGES]
        content.publish(files, content.DIST, (f"{package}_*.deb" for package in PACKAGES))
    metadata.write_checksums(content.DIST)


if __name__ == "__main__":
    main()
