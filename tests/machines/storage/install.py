"""Install this checkout in /opt/quorate on the controllers, with its Python packages, agents and commands.

The machines run Debian 12's Python, so the packages are installed for that version, whichever this environment has.
"""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from packages.content import install_wheels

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
    """Return the archive of an earlier commit, with today's locked packages. Raise `Trouble` on failure."""
    result = subprocess.run(["git", "-C", TOP, "archive", commit, *DESTINATIONS], capture_output=True, check=False)
    if result.returncode:
        raise Trouble(
            f"this checkout does not have the commit {commit}: {result.stderr.decode(errors='replace').strip()}"
        )
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(["tar", "-C", top, "-x"], input=result.stdout, check=True)
        return archive(Path(top))


def archive(top: Path = TOP) -> bytes:
    """Return the byte-compiled installation as a tar archive. Raise `Trouble` if the machines' Python is missing here."""
    version = f"{PYTHON[0]}.{PYTHON[1]}"
    if (python := shutil.which(f"python{version}", path=f"/usr/bin:{os.environ['PATH']}")) is None:
        raise Trouble(f"the lab's machines have Python {version}: install it here too, to compile the modules for them")
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar, tempfile.TemporaryDirectory() as scratch:
        libraries = Path(scratch, "libraries")
        install_wheels(libraries, version, "amd64")
        subprocess.run([python, "-Im", "compileall", "-qq", top / "src/quorate", libraries], check=True)
        tar.add(libraries, PACKAGES)
        for source, name in DESTINATIONS.items():
            tar.add(top / source, name, filter=_drop_foreign_bytecode)
        (Path(scratch) / "pyvenv.cfg").write_text("home = /usr/bin\ninclude-system-site-packages = false\n")
        tar.add(Path(scratch) / "pyvenv.cfg", f"{HOME}/pyvenv.cfg")
    return file.getvalue()


def _drop_foreign_bytecode(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leave out what another Python has compiled. With it, the archive would not fit into the machines' /run."""
    is_foreign = entry.name.endswith(".pyc") and f".cpython-{PYTHON[0]}{PYTHON[1]}." not in entry.name
    return None if is_foreign else entry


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
