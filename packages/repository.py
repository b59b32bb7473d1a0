"""Build signed apt and dnf repositories from finished packages, for `make repository`.

The key comes from the user's GnuPG keyring, and only its public part is published. The apt repository is a flat one,
because one package serves all distributions. The RPM packages are signed as copies, so the originals keep their checksums.
"""

from __future__ import annotations

import argparse
import email.utils
import gzip
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from packages.content import DIST

PUBLIC_KEY_FILE = "quorate.asc"
# The programs that each format needs, with their packages on Debian.
PROGRAMS = {"deb": {"dpkg-scanpackages": "dpkg-dev"}, "rpm": {"rpmsign": "rpm", "createrepo_c": "createrepo-c"}}


def run(*words: str, directory: Path | None = None) -> bytes:
    """Run a program, and return its output. Raises SystemExit."""
    done = subprocess.run(words, cwd=directory, capture_output=True, check=False)
    if done.returncode:
        raise SystemExit(f"{words[0]} failed, and nothing was changed: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout


def require_programs(programs: dict[str, str]) -> None:
    if missing := [package for program, package in programs.items() if shutil.which(program) is None]:
        raise SystemExit(f"Programs are missing. On Debian or Ubuntu, run: apt-get install {' '.join(missing)}")


def find_fingerprint(key: str) -> str:
    """Return the fingerprint of the only secret key with this name that can sign. Raises SystemExit."""
    advice = "`gpg --list-secret-keys` lists your keys."
    if not key.strip():
        raise SystemExit(f"Name the OpenPGP key that signs the repository: make repository KEY=FINGERPRINT. {advice}")
    require_programs({"gpg": "gpg"})
    command = ["gpg", "--batch", "--with-colons", "--list-secret-keys", "--", key]
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        raise SystemExit(f"GnuPG has no secret key {key}. {advice}\n{done.stderr.strip()}")
    # Source: GnuPG's doc/DETAILS. Field 12 has an S if the key or a subkey can sign now, and a D if it is disabled.
    fingerprints, can_sign = [], False
    for fields in (line.split(":") for line in done.stdout.splitlines()):
        if fields[0] == "sec":
            can_sign = "S" in fields[11] and "D" not in fields[11]
        elif fields[0] == "fpr" and can_sign:
            fingerprints.append(fields[9])
            can_sign = False
    if not fingerprints:
        raise SystemExit(f"The key {key} cannot sign: it has expired, is revoked, or is only for encryption. {advice}")
    if len(fingerprints) > 1:
        raise SystemExit(f"Several keys match {key}. Pass one of these as KEY: {', '.join(fingerprints)}")
    return fingerprints[0]


def sign(file: Path, signature: Path, fingerprint: str, mode: str = "--detach-sign") -> None:
    run(
        "gpg",
        "--local-user",
        fingerprint,
        "--digest-algo",
        "SHA512",
        "--armor",
        "--output",
        str(signature),
        mode,
        str(file),
    )


def index_debs(directory: Path, fingerprint: str) -> None:
    index = run("dpkg-scanpackages", "--multiversion", ".", directory=directory)
    lines = ["Origin: quorate", "Label: quorate", f"Date: {email.utils.formatdate(usegmt=True)}", "SHA256:"]
    for name, data in {"Packages": index, "Packages.gz": gzip.compress(index, mtime=0)}.items():
        (directory / name).write_bytes(data)
        lines.append(f" {hashlib.sha256(data).hexdigest()} {len(data)} {name}")
    release = directory / "Release"
    release.write_text("\n".join(lines) + "\n")
    sign(release, directory / "InRelease", fingerprint, "--clearsign")
    sign(release, directory / "Release.gpg", fingerprint)


def index_rpms(directory: Path, fingerprint: str) -> None:
    # rpm 6 has renamed the key's macro. Debian's rpm looks for a program gpg2, which may be missing.
    macros = {"_gpg_name": fingerprint, "_openpgp_sign_id": fingerprint, "__gpg": shutil.which("gpg")}
    options = [word for name, value in macros.items() for word in ("--define", f"{name} {value}")]
    run("rpmsign", *options, "--resign", *map(str, sorted(directory.iterdir())))
    run("createrepo_c", "--no-database", str(directory))
    sign(directory / "repodata/repomd.xml", directory / "repodata/repomd.xml.asc", fingerprint)


def build_repository(source: Path, target: Path, key: str) -> str:
    """Replace `target` with the repositories of the packages in `source`, and return a report. Raises SystemExit."""
    fingerprint = find_fingerprint(key)
    packages = {suffix: files for suffix in PROGRAMS if (files := sorted(source.glob(f"quorate*.{suffix}")))}
    if not packages:
        raise SystemExit(f"{source} has no packages of quorate. Run `make deb` or `make rpm` first.")
    require_programs({program: package for suffix in packages for program, package in PROGRAMS[suffix].items()})
    target.parent.mkdir(parents=True, exist_ok=True)
    lines = []
    with tempfile.TemporaryDirectory(dir=target.parent.resolve()) as temporary:
        staged = Path(temporary, "new")
        for suffix, name, index in (("deb", "apt", index_debs), ("rpm", "rpm", index_rpms)):
            if suffix not in packages:
                lines.append(f"{target / name} is left out, because {source} has no .{suffix} file (make {suffix}).")
                continue
            (staged / name).mkdir(parents=True)
            for file in packages[suffix]:
                shutil.copyfile(file, staged / name / file.name)
            index(staged / name, fingerprint)
            lines.append(f"{target / name}: {', '.join(file.name for file in packages[suffix])}")
        public_key = run("gpg", "--armor", "--export-options", "export-minimal", "--export", fingerprint)
        (staged / PUBLIC_KEY_FILE).write_bytes(public_key)
        if target.exists():
            target.rename(Path(temporary, "old"))
        staged.rename(target)
    lines.append(f"{target / PUBLIC_KEY_FILE}: the public key {fingerprint}")
    return "\n".join([*lines, "To host and use it, see docs/setup/install.md."])


def main() -> None:
    parser = argparse.ArgumentParser(description="Build signed apt and dnf repositories, in dist/repository.")
    parser.add_argument("--key", default="", help="the fingerprint or address of a secret key in your GnuPG keyring")
    parser.add_argument("--from", dest="source", type=Path, default=DIST, help="the directory with the packages")
    options = parser.parse_args()
    if os.isatty(0):
        os.environ.setdefault("GPG_TTY", os.ttyname(0))  # GnuPG asks for the passphrase there.
    sys.stdout.write(build_repository(options.source, DIST / "repository", options.key) + "\n")


if __name__ == "__main__":
    os.umask(0o022)  # A web server must be able to read the files.
    main()
