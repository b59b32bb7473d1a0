"""Build a Debian source package, and from it packages that use the distribution's Python libraries, in dist/system.

The directory debian/ is generated from the same control files and scripts as the packages of `make deb`. Its rules call
this module with the argument `install`. Nothing is downloaded.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from packages import content, metadata
from packages.content import TOP
from packages.debian import build

# No release of Debian has a newer httptools. This one accepts folded header lines, which the newer ones refuse.
DEBIAN_VERSIONS = {"httptools": "0.1.1"}
SCRIPTS = ("postinst", "prerm", "postrm")
# The source paragraph has these fields, or dpkg-gencontrol computes them.
GENERATED_FIELDS = re.compile(r"^(Version|Maintainer|Homepage|Installed-Size|Section|Priority): .*\n", re.MULTILINE)


def library_dependencies() -> str:
    versions = metadata.library_versions() | DEBIAN_VERSIONS
    return ", ".join(f"python3-{name} (>= {version})" for name, version in versions.items())


def format_control() -> str:
    fields = {**build.control_fields("${binary:Version}", "all"), "LIBRARIES": library_dependencies(), "SIZE": ""}
    paragraphs = [content.filled(build.HERE / "source-package/control", fields)]
    for package in build.PACKAGES:
        paragraph = GENERATED_FIELDS.sub("", content.filled(build.HERE / package / "control", fields))
        paragraphs.append(paragraph.replace("\nDepends: ", "\nDepends: ${misc:Depends}, "))
    return "\n".join(paragraphs)


def write_debian_directory(debian: Path, version: str) -> None:
    shutil.copytree(build.HERE / "source-package", debian)
    (debian / "control").write_text(format_control())
    (debian / "changelog").write_text(build.format_changelog(version))
    (debian / "copyright").write_text(build.format_copyright(is_bundled=False))
    for package in build.PACKAGES:
        for script in SCRIPTS:
            if (source := build.HERE / package / script).exists():
                text = source.read_text().removesuffix("exit 0\n")
                (debian / f"{package}.{script}").write_text(f"{text}#DEBHELPER#\nexit 0\n")


def install(debian: Path) -> None:
    """Put the files of the packages where debhelper expects them."""
    triggers = build.install_quorate(debian / "quorate", None)
    (debian / "quorate.triggers").write_text(content.filled(build.HERE / "quorate/triggers", {"CONTESTED": triggers}))
    build.install_arbiter(debian / "quorate-arbiter")


def main() -> None:
    version, revision = content.release()
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        content.output(sys.executable, "-P", "-m", "hatchling", "build", "-t", "sdist", "-d", temporary)
        with tarfile.open(next(work.glob("*.tar.gz")).rename(work / f"quorate_{version}.orig.tar.gz")) as archive:
            archive.extractall(work, filter="data")
        (tree,) = (path for path in work.iterdir() if path.is_dir())
        tree = tree.rename(work / f"quorate-{version}")
        write_debian_directory(tree / "debian", f"{version}-{revision}")
        argv = ["dpkg-buildpackage", "--no-sign", "-sa", "--ignore-builtin-builddeps"]  # It needs no compiler.
        if subprocess.run(argv, cwd=tree, check=False).returncode:
            raise SystemExit("dpkg-buildpackage has failed. docs/dev/packaging.md says what the build needs")
        content.publish(
            [file for file in work.iterdir() if file.is_file()], content.SYSTEM_DIST, ("quorate_*", "quorate-*.deb")
        )
    metadata.write_checksums(content.SYSTEM_DIST)


if __name__ == "__main__":
    if sys.argv[1:] == ["install"]:
        install(TOP / "debian")
    else:
        main()
