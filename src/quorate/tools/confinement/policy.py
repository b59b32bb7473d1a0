"""Installs and removes quorate's SELinux module and AppArmor profiles, each if the machine has the tools for it.

Both stay installed across reboots. They are loaded into the running kernel only on the live system, never from a
directory in which an image is being built.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

from quorate.base import atomic_file
from quorate.model import confinement
from quorate.model.confinement import APPARMOR, SELINUX

from ..installation import prefix
from . import problems

PROFILES = Path("/etc/apparmor.d")
SELINUX_CONFIG = Path("/etc/selinux/config")
LOADED = Path("/sys/kernel/security/apparmor/profiles")
PROGRAM_SEARCH_PATH = "/usr/sbin:/sbin:/usr/bin:/bin"
_PRIORITY = "200"  # the priority of packaged modules: above the distribution's, below the administrator's
_PERMISSIVE = "quorate-permissive"
_LABELLED = ("/run/quorate*", "/run/private/quorate-*", "/var/lib/quorate*", "/var/lib/private/quorate-*")


class PolicyError(Exception):
    """The policy could not be installed, changed or removed. The message is one sentence."""


def install() -> list[str]:
    """Install the AppArmor and SELinux policies, and return for which of the two that was done. Raises PolicyError,
    OSError.
    """
    installed = []
    if _has_apparmor():
        for source, relative_path in (("apparmor-abstraction", "abstractions/quorate"), ("apparmor", "quorate")):
            atomic_file.write(PROFILES / relative_path, _source(source).read_bytes(), 0o644)
        if _is_live(APPARMOR):
            _run("apparmor_parser", "--replace", "--skip-read-cache", "--write-cache", str(PROFILES / "quorate"))
        installed.append(APPARMOR)
    if _has_selinux():
        _semodule(
            "--install", str(_source("quorate.cil")), *(("--remove", _PERMISSIVE) if _PERMISSIVE in _modules() else ())
        )
        _relabel()
        installed.append(SELINUX)
    return installed


def is_installed() -> bool:
    """Return whether the policy is installed on this machine. Raises PolicyError, OSError."""
    return (PROFILES / "quorate").exists() or (_has_selinux() and "quorate" in _modules())


def stop_enforcing() -> None:
    """Stop enforcing the policy, also for processes that are already confined. Raises PolicyError, OSError."""
    if _has_apparmor():
        _remove_profiles()
    if _has_selinux() and "quorate" in _modules():
        _semodule("--install", str(_source(f"{_PERMISSIVE}.cil")))


def remove() -> bool:
    """Remove the policy, and return whether all of it is gone.

    SELinux denies everything to a process whose domain is removed, so a domain that is in use is only made permissive.
    Raises PolicyError, OSError.
    """
    if _is_live(SELINUX) and any(process.is_confined for process in problems.running_processes(SELINUX)):
        stop_enforcing()
        return False
    if _has_apparmor():
        _remove_profiles()
    if _has_selinux() and (present := [name for name in (_PERMISSIVE, "quorate") if name in _modules()]):
        _semodule(*(arg for name in present for arg in ("--remove", name)))
        _relabel()
    return True


def _remove_profiles() -> None:
    """Unload and delete the AppArmor profiles. Their processes continue unconfined.

    The profiles are unloaded by name, because the administrator's files may contain an error.
    """
    loaded = problems.text_of(str(LOADED)) if _is_live(APPARMOR) else ""
    if names := [name for role in confinement.ROLES if f"{(name := confinement.name_of(APPARMOR, role))} (" in loaded]:
        _run("apparmor_parser", "--remove", stdin_text="".join(f"profile {name} {{}}\n" for name in names))
    for relative_path in ("quorate", "abstractions/quorate"):
        (PROFILES / relative_path).unlink(missing_ok=True)


def _source(name: str) -> Path:
    return prefix() / "share/quorate/confinement" / name


def _has_apparmor() -> bool:
    return shutil.which("apparmor_parser", path=PROGRAM_SEARCH_PATH) is not None and (PROFILES / "abi/3.0").exists()


def _has_selinux() -> bool:
    """Return whether SELinux is installed. It may be disabled: the module is then ready for when it is enabled."""
    policies = SELINUX_CONFIG.parent.glob("*/policy/policy.*")
    return shutil.which("semodule", path=PROGRAM_SEARCH_PATH) is not None and SELINUX_CONFIG.exists() and any(policies)


def _is_live(module: str) -> bool:
    """Return whether the running kernel uses this security module, and the root directory is that of the live system."""
    try:
        return (
            problems.active_module() == module
            and os.path.samefile("/", "/proc/1/root")
            and (module == SELINUX or LOADED.exists())
        )
    except OSError:
        return False


def _modules() -> list[str]:
    return _run("semodule", "--list-modules").split()


def _semodule(*args: str) -> None:
    _run("semodule", *(() if _is_live(SELINUX) else ("--noreload",)), "--priority", _PRIORITY, *args)


def _relabel() -> None:
    paths = [str(path) for pattern in _LABELLED for path in Path("/").glob(pattern[1:])]
    if paths and _is_live(SELINUX):
        _run("restorecon", "-R", "-i", *paths)


def _run(program: str, *args: str, stdin_text: str = "") -> str:
    """Run a program and return its output. Raises PolicyError."""
    argv = [shutil.which(program, path=PROGRAM_SEARCH_PATH) or program, *args]
    result = subprocess.run(argv, input=stdin_text, capture_output=True, text=True, errors="replace", check=False)
    if result.returncode:
        raise PolicyError(f"{program} has failed: {' '.join((result.stderr or result.stdout).split())}")
    return result.stdout
