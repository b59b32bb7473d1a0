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
from quorate.model.access import confinement
from quorate.model.access.confinement import APPARMOR, SELINUX

from ..installation import installation_prefix
from . import problems

APPARMOR_DIR = Path("/etc/apparmor.d")
SELINUX_CONFIG = Path("/etc/selinux/config")
LOADED_PROFILES_FILE = Path("/sys/kernel/security/apparmor/profiles")
PROGRAM_SEARCH_PATH = "/usr/sbin:/sbin:/usr/bin:/bin"
# The priority of packaged modules: above the distribution's, below the administrator's.
_SELINUX_MODULE_PRIORITY = "200"
_PERMISSIVE_MODULE = "quorate-permissive"
_LABELLED_PATHS = ("/run/quorate*", "/run/private/quorate-*", "/var/lib/quorate*", "/var/lib/private/quorate-*")


class PolicyError(Exception):
    """The policy could not be installed, changed or removed. The message is one sentence."""


def install_policy() -> list[str]:
    """Install the AppArmor and SELinux policies, and return the names of those that were installed. Raises PolicyError,
    OSError.
    """
    installed_modules = []
    if _has_apparmor():
        for source, relative_path in (("apparmor-abstraction", "abstractions/quorate"), ("apparmor", "quorate")):
            atomic_file.write(APPARMOR_DIR / relative_path, _policy_source(source).read_bytes(), 0o644)
        if _is_active_on_live_system(APPARMOR):
            _run("apparmor_parser", "--replace", "--skip-read-cache", "--write-cache", str(APPARMOR_DIR / "quorate"))
        installed_modules.append(APPARMOR)
    if _has_selinux():
        _run_semodule(
            "--install",
            str(_policy_source("quorate.cil")),
            *(("--remove", _PERMISSIVE_MODULE) if _PERMISSIVE_MODULE in _selinux_modules() else ()),
        )
        _relabel()
        installed_modules.append(SELINUX)
    return installed_modules


def is_policy_installed() -> bool:
    """Return whether the policy is installed on this machine. Raises PolicyError, OSError."""
    return (APPARMOR_DIR / "quorate").exists() or (_has_selinux() and "quorate" in _selinux_modules())


def stop_enforcing() -> None:
    """Stop enforcing the policy, also for processes that are already confined. Raises PolicyError, OSError."""
    if _has_apparmor():
        _remove_profiles()
    if _has_selinux() and "quorate" in _selinux_modules():
        _run_semodule("--install", str(_policy_source(f"{_PERMISSIVE_MODULE}.cil")))


def remove_policy() -> bool:
    """Remove the policy, and return whether all of it is gone.

    SELinux denies everything to a process whose domain is removed, so a domain that is in use is only made permissive.
    Raises PolicyError, OSError.
    """
    if _is_active_on_live_system(SELINUX) and any(
        process.is_confined for process in problems.running_processes(SELINUX)
    ):
        stop_enforcing()
        return False
    if _has_apparmor():
        _remove_profiles()
    if _has_selinux() and (
        installed_modules := [name for name in (_PERMISSIVE_MODULE, "quorate") if name in _selinux_modules()]
    ):
        _run_semodule(*(arg for name in installed_modules for arg in ("--remove", name)))
        _relabel()
    return True


def _remove_profiles() -> None:
    """Unload and delete the AppArmor profiles. Their processes continue unconfined.

    The profiles are unloaded by name, without parsing their files. Those include local additions, which may contain an
    error.
    """
    loaded_profiles = (
        problems.read_text_or_empty(str(LOADED_PROFILES_FILE)) if _is_active_on_live_system(APPARMOR) else ""
    )
    if names := [
        name
        for role in confinement.CONFINED_ROLES
        if f"{(name := confinement.name_of(APPARMOR, role))} (" in loaded_profiles
    ]:
        _run("apparmor_parser", "--remove", stdin_text="".join(f"profile {name} {{}}\n" for name in names))
    for relative_path in ("quorate", "abstractions/quorate"):
        (APPARMOR_DIR / relative_path).unlink(missing_ok=True)


def _policy_source(name: str) -> Path:
    return installation_prefix() / "share/quorate/confinement" / name


def _has_apparmor() -> bool:
    return shutil.which("apparmor_parser", path=PROGRAM_SEARCH_PATH) is not None and (APPARMOR_DIR / "abi/3.0").exists()


def _has_selinux() -> bool:
    """Return whether SELinux is installed. It may be disabled: the module is then ready for when it is enabled."""
    policies = SELINUX_CONFIG.parent.glob("*/policy/policy.*")
    return shutil.which("semodule", path=PROGRAM_SEARCH_PATH) is not None and SELINUX_CONFIG.exists() and any(policies)


def _is_active_on_live_system(security_module: str) -> bool:
    """Return whether the running kernel uses this security module, and the root directory is that of the live system."""
    try:
        return (
            problems.active_security_module() == security_module
            and os.path.samefile("/", "/proc/1/root")
            and (security_module == SELINUX or LOADED_PROFILES_FILE.exists())
        )
    except OSError:
        return False


def _selinux_modules() -> list[str]:
    return _run("semodule", "--list-modules").split()


def _run_semodule(*args: str) -> None:
    _run(
        "semodule",
        *(() if _is_active_on_live_system(SELINUX) else ("--noreload",)),
        "--priority",
        _SELINUX_MODULE_PRIORITY,
        *args,
    )


def _relabel() -> None:
    paths = [str(path) for pattern in _LABELLED_PATHS for path in Path("/").glob(pattern[1:])]
    if paths and _is_active_on_live_system(SELINUX):
        _run("restorecon", "-R", "-i", *paths)


def _run(program: str, *args: str, stdin_text: str = "") -> str:
    """Run a program and return its output. Raises PolicyError."""
    argv = [shutil.which(program, path=PROGRAM_SEARCH_PATH) or program, *args]
    result = subprocess.run(argv, input=stdin_text, capture_output=True, text=True, errors="replace", check=False)
    if result.returncode:
        raise PolicyError(f"{program} has failed: {' '.join((result.stderr or result.stdout).split())}")
    return result.stdout
