"""This checkout as an installed program on the controllers: its packages, agents and commands in /opt/quorate.

The machines run the Python of Debian 12, and the packages of this environment are made for one version of Python.
"""

from __future__ import annotations

import compileall
import io
import re
import subprocess
import sys
import tarfile
import tempfile
from importlib import metadata
from pathlib import Path

from .machines import TOP, Machines, Trouble

HOME = "opt/quorate"
PYTHON = (3, 11)
ARCHIVE, DONE = "/run/quorate.tar", "/run/quorate.installed"
ATTEMPTS = 30
PACKAGES = f"{HOME}/lib/python{PYTHON[0]}.{PYTHON[1]}/site-packages"
FOLDERS = {
    "src/quorate": f"{PACKAGES}/quorate",
    "agents/resource": f"{HOME}/share/quorate/ocf/resource.d",
    "agents/fence": f"{HOME}/share/quorate/fence",
    "agents/alert": f"{HOME}/share/quorate/alerts",
    "scripts": f"{HOME}/bin",
    "systemd/quorate.service": "etc/systemd/system/quorate.service",
}


def archive_of(commit: str) -> bytes:
    """Of an earlier release, with the packages of this environment. Raises Trouble."""
    done = subprocess.run(["git", "-C", TOP, "archive", commit, *FOLDERS], capture_output=True, check=False)
    if done.returncode:
        raise Trouble(
            f"this checkout does not have the commit {commit}: {done.stderr.decode(errors='replace').strip()}"
        )
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(["tar", "-C", top, "-x"], input=done.stdout, check=True)
        return archive(Path(top))


def archive(top: Path = TOP) -> bytes:
    """All of it as a tar file, compiled. Raises Trouble."""
    if sys.version_info[:2] != PYTHON:
        raise Trouble(
            f"the laboratory's machines have Python {PYTHON[0]}.{PYTHON[1]}, this environment is of {sys.version.split()[0]}"
        )
    compileall.compile_dir(top / "src/quorate", quiet=2)
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar, tempfile.TemporaryDirectory() as scratch:
        for source, name in FOLDERS.items():
            tar.add(top / source, name)
        for package in _packages():
            tar.add(package, f"{PACKAGES}/{package.name}")
        (Path(scratch) / "pyvenv.cfg").write_text("home = /usr/bin\ninclude-system-site-packages = false\n")
        tar.add(Path(scratch) / "pyvenv.cfg", f"{HOME}/pyvenv.cfg")
    return file.getvalue()


def _packages() -> list[Path]:
    """What the locked packages have in this environment, without their programs."""
    found: dict[str, Path] = {}
    for name in re.findall(r"^([\w-]+)==", (TOP / "requirements.lock").read_text(), re.MULTILINE):
        for file in metadata.files(name) or []:
            if file.parts[0] != "..":
                found[file.parts[0]] = Path(str(metadata.distribution(name).locate_file(file.parts[0])))
    found.pop("__pycache__", None)
    return list(found.values())


def install(machines: Machines, machine: str, data: bytes) -> None:
    """ssh gives a machine up that is busy for ten seconds. So each part can be repeated, and the long one goes on without it."""
    named = f"python{PYTHON[0]}.{PYTHON[1]}"  # as the command `quorate` looks for it, and as the other ones do
    pythons = " && ".join(f"ln -sfn /usr/bin/python3 /{HOME}/bin/{each}" for each in ("python3", named))
    links = f"{pythons} && ln -sf /{HOME}/bin/[!p]* /usr/sbin"  # where the unit looks
    unpack = f"rm -rf /{HOME} && tar -C / -xf {ARCHIVE} --no-same-owner && rm {ARCHIVE}"
    work = f"{unpack} && {links} && systemctl daemon-reload && sync && touch {DONE}"
    _insist(machines, machine, f"cat > {ARCHIVE}.new && mv {ARCHIVE}.new {ARCHIVE}", data)
    _insist(machines, machine, f"rm -f {DONE}; nohup sh -c '{work}' > {ARCHIVE}.log 2>&1 < /dev/null &")
    _insist(
        machines, machine, f"for try in $(seq 20); do [ -e {DONE} ] && exit; sleep 1; done; cat {ARCHIVE}.log; exit 1"
    )


def _insist(machines: Machines, machine: str, script: str, data: bytes | None = None) -> None:
    for _ in range(ATTEMPTS - 1):
        if machines.ask(machine, script, data=data)[0] == 0:
            return
    machines.run(machine, script, data=data)
