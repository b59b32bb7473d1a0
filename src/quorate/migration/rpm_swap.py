"""Swaps Pacemaker's RPM packages for quorate-pacemaker during `quorate import switch`, and back.

rpm has no diversions, so the command names and the agents change their owner in a transaction of dnf or zypper.
`prepare` rehearses it while the cluster stack still runs, and `swap` runs it once that has stopped. After an
interruption, both can be repeated in either direction. They do nothing unless quorate itself was installed from its RPM
package.
"""

from __future__ import annotations

from pathlib import Path

from quorate.base import atomic_file, directories
from quorate.base.checks.programs import NotChecked, require_trusted
from quorate.base.package_managers.detection import detect_package_manager
from quorate.base.package_managers.dnf import Dnf
from quorate.base.package_managers.rpm import RpmDatabase
from quorate.base.package_managers.runner import TaskFailed, UpdateProgramRunner
from quorate.base.package_managers.zypper import Zypper
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.layout import has_packaged_unit, is_installed_by_rpm, is_masked, path_in_root

_PACEMAKER_PACKAGES = ("pacemaker", "pacemaker-cli")
_OWN_PACKAGES = ("quorate-pacemaker",)
_DIRECTORY_NAME = "packages"  # in the state directory: the log, and package files that no repository has
_REHEARSAL_SECONDS = 900
# When rpm removes a package, it renames those of these files that were edited to *.rpmsave.
_CONFIGURATION_FILES = ("/etc/sysconfig/pacemaker", "/etc/sysconfig/crm_mon", "/etc/logrotate.d/pacemaker")


def prepare(settings: Settings, root: Path, *, undo: bool = False) -> bool:
    """Check that the packages can be swapped, and download them. Return whether a swap is needed.

    Raises CommandFailed or OSError.
    """
    if not is_installed_by_rpm(root):
        return False
    try:
        transaction = _Transaction(settings, undo)
        if transaction.is_needed:
            transaction.rehearse()
    except (TaskFailed, NotChecked) as failure:
        raise CommandFailed(Exit.NOT_INSTALLED, f"nothing was stopped, because {failure}") from None
    return transaction.is_needed


def swap(settings: Settings, root: Path, *, undo: bool = False) -> list[str]:
    """Swap the packages if that is still needed, and return the lines to print. Call `prepare` first. Raises OSError."""
    if not is_installed_by_rpm(root):
        return []
    try:
        transaction = _Transaction(settings, undo)
        if not transaction.is_needed:
            return []
        if undo:
            _restore_configuration(root)
        elif has_packaged_unit(root, "pacemaker") and not is_masked(root, "pacemaker"):
            # Pacemaker's scripts stop pacemaker.service. The mask keeps quorate's trigger from making that an alias.
            raise OSError("pacemaker.service is not masked")
        transaction.run()
    except (TaskFailed, NotChecked) as failure:
        raise OSError(str(failure)) from None
    return [f"Done: installed {' and '.join(transaction.wanted)} in place of {' and '.join(transaction.unwanted)}"]


class _Transaction:
    """The swap in one direction. All methods raise TaskFailed, NotChecked or OSError."""

    def __init__(self, settings: Settings, undo: bool) -> None:
        self._directory = Path(settings.state_dir) / _DIRECTORY_NAME
        directories.make(self._directory, 0o700)
        self._programs = UpdateProgramRunner(self._directory / "swap.log", _REHEARSAL_SECONDS)
        self._database = RpmDatabase(self._programs)
        self.wanted = _PACEMAKER_PACKAGES if undo else _OWN_PACKAGES
        self.unwanted = _OWN_PACKAGES if undo else _PACEMAKER_PACKAGES
        # rpm's database does not show every interruption: zypper removes the old packages before it installs the new.
        self._unfinished_marker = self._directory / "unfinished"
        self.is_needed = self._unfinished_marker.exists() or bool(self._installed(self.unwanted))

    def rehearse(self) -> None:
        # A wanted package is installed already only after an interrupted swap. Its files may be of either side then,
        # and the package manager would see nothing to install.
        if half_installed := self._installed(self.wanted):
            atomic_file.write(self._unfinished_marker, b"", 0o600)
            self._database.forget(half_installed)
        manager, specs = self._manager(), self._specs()
        remedy = (
            f"{' and '.join(self.wanted)} must be in a repository, or as RPM files in {self._directory}, "
            "with all that is required"
        )
        try:
            plan = manager.plan_swap(specs)
        except TaskFailed as failure:
            raise TaskFailed(f"{failure}; {remedy}") from None
        if not plan.installed.issuperset(self.wanted):  # a package that only provides the name satisfies dnf
            raise TaskFailed(f"the package manager would not install the packages; {remedy}")
        if others := sorted(plan.removed.difference(self.unwanted)):
            raise TaskFailed(
                f"installing {' and '.join(self.wanted)} would also remove {', '.join(others)}; "
                "if you do not need that, remove it first"
            )
        manager.rehearse_swap(specs)

    def run(self) -> None:
        atomic_file.write(self._unfinished_marker, b"", 0o600)
        self._manager().swap(self._specs())
        if self._installed((*self.wanted, *self.unwanted)) != self.wanted:
            raise TaskFailed(f"the swap of the packages is not complete; see {self._programs.log}")
        self._unfinished_marker.unlink()

    def _installed(self, names: tuple[str, ...]) -> tuple[str, ...]:
        installed_names = {package.name.rpartition(".")[0] for package in self._database.installed()}
        return tuple(name for name in names if name in installed_names)

    def _manager(self) -> Dnf | Zypper:
        manager = detect_package_manager(self._programs)
        if not isinstance(manager, Dnf | Zypper):
            raise TaskFailed("neither dnf nor zypper manages this machine's packages")
        return manager

    def _specs(self) -> list[str]:
        """Return the file of each wanted package, or its name if the directory has none."""
        specs = []
        for name in self.wanted:
            files = sorted(str(path) for path in self._directory.glob(f"{name}-[0-9]*.rpm"))
            if len(files) > 1:
                raise TaskFailed(f"{self._directory} has several versions of {name}; keep one")
            require_trusted(name, files)
            specs += files or [name]
        return specs


def _restore_configuration(root: Path) -> None:
    """Give Pacemaker's edited files their names back. rpm then keeps them when it installs the packages."""
    for name in _CONFIGURATION_FILES:
        path, saved_path = path_in_root(root, Path(name)), path_in_root(root, Path(f"{name}.rpmsave"))
        if saved_path.exists() and not path.exists():
            saved_path.rename(path)
