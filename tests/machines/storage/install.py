"""Install this checkout in /opt/quorate on the controllers, with its Python packages, agents and commands.

The machines run Debian 12's Python. The packages are copied from this environment, so it must have the same version.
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
DESTINATIONS = {
    "src/quorate": f"{PACKAGES}/quorate",
    "agents/resource": f"{HOME}/share/quorate/ocf/resource.d",
    "agents/fence": f"{HOME}/share/quorate/fence",
    "agents/alert": f"{HOME}/share/quorate/alerts",
    "scripts": f"{HOME}/bin",
    "systemd/quorate.service": "etc/systemd/system/quorate.service",
}


def archive_of(commit: str) -> bytes:
    """Return the archive of an earlier commit, with this environment's packages. Raise `Trouble` on failure."""
    result = subprocess.run(["git", "-C", TOP, "archive", commit, *DESTINATIONS], capture_output=True, check=False)
    if result.returncode:
        raise Trouble(
            f"this checkout does not have the commit {commit}: {result.stderr.decode(errors='replace').strip()}"
        )
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(["tar", "-C", top, "-x"], input=result.stdout, check=True)
        return archive(Path(top))


def archive(top: Path = TOP) -> bytes:
    """Return the byte-compiled installation as a tar archive. Raise `Trouble` if this is the wrong Python version."""
    if sys.version_info[:2] != PYTHON:
        raise Trouble(
            f"the lab's machines have Python {PYTHON[0]}.{PYTHON[1]}, but this environment has {sys.version.split()[0]}"
        )
    compileall.compile_dir(top / "src/quorate", quiet=2)
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar, tempfile.TemporaryDirectory() as scratch:
        for source, name in DESTINATIONS.items():
            tar.add(top / source, name)
        for package in _packages():
            tar.add(package, f"{PACKAGES}/{package.name}")
        (Path(scratch) / "pyvenv.cfg").write_text("home = /usr/bin\ninclude-system-site-packages = false\n")
        tar.add(Path(scratch) / "pyvenv.cfg", f"{HOME}/pyvenv.cfg")
    return file.getvalue()


def _packages() -> list[Path]:
    """Return the top-level files and directories of the locked packages in this environment, without their scripts."""
    paths: dict[str, Path] = {}
    for name in re.findall(r"^([\w-]+)==", (TOP / "requirements.lock").read_text(), re.MULTILINE):
        for file in metadata.files(name) or []:
            if file.parts[0] != "..":
                paths[file.parts[0]] = Path(str(metadata.distribution(name).locate_file(file.parts[0])))
    paths.pop("__pycache__", None)
    return list(paths.values())


def install(machines: Machines, machine: str, data: bytes) -> None:
    """Unpack an archive from `archive` on a machine.

    ssh disconnects from a machine that is unresponsive for ten seconds. Each step can therefore be repeated, and the
    long one runs detached from the ssh session.
    """
    versioned = f"python{PYTHON[0]}.{PYTHON[1]}"  # `quorate` looks for this name, the other commands for python3
    pythons = " && ".join(f"ln -sfn /usr/bin/python3 /{HOME}/bin/{name}" for name in ("python3", versioned))
    links = f"{pythons} && ln -sf /{HOME}/bin/[!p]* /usr/sbin"  # the systemd unit looks there
    unpack = f"rm -rf /{HOME} && tar -C / -xf {ARCHIVE} --no-same-owner && rm {ARCHIVE}"
    work = f"{unpack} && {links} && systemctl daemon-reload && sync && touch {DONE}"
    _run_with_retries(machines, machine, f"cat > {ARCHIVE}.new && mv {ARCHIVE}.new {ARCHIVE}", data)
    _run_with_retries(machines, machine, f"rm -f {DONE}; nohup sh -c '{work}' > {ARCHIVE}.log 2>&1 < /dev/null &")
    _run_with_retries(
        machines, machine, f"for try in $(seq 20); do [ -e {DONE} ] && exit; sleep 1; done; cat {ARCHIVE}.log; exit 1"
    )


def _run_with_retries(machines: Machines, machine: str, script: str, data: bytes | None = None) -> None:
    """Run a script until it succeeds, at most `ATTEMPTS` times."""
    for _ in range(ATTEMPTS - 1):
        if machines.ask(machine, script, data=data)[0] == 0:
            return
    machines.run(machine, script, data=data)
