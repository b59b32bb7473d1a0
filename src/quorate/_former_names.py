"""An import hook that keeps old module names working, because earlier releases and users' scripts still use them.

For example, `import quorate.command` returns `quorate.cli.main`, and `python -m quorate.command` runs it. This works in
every process that has imported this version's `quorate` package. It cannot help a running process of an earlier
release, or a program that is started by its path.

Every process loads this module, so it imports nothing at start-up that Python has not loaded already.
"""

import sys

TYPE_CHECKING = False  # importing `typing` would cost milliseconds
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType

# Former name -> present name. A row for a package covers the modules in it, and the longest match wins. The parent package of a former
# name must exist or have a row of its own. Add a row only if a release used the name externally, for example in a
# `python -m` command.
FORMER_NAMES = {
    "quorate.command": "quorate.cli.main",
    "quorate.courier": "quorate.peer_requests",
    "quorate.host.supervisor": "quorate.supervisor",
    "quorate.lab.command": "quorate.cli.lab",
    "quorate.laboratory": "quorate.lab",
    "quorate.laboratory.command": "quorate.cli.lab",
    "quorate.third_party": "quorate.arbiter_servers",
    "quorate.third_party.lock_service.command": "quorate.cli.quorate_arbiter",
    "quorate.third_party.witness.command": "quorate.cli.quorate_witness",
    "quorate.tools.cli": "quorate.tools.pacemaker_commands",
    # Only in a checkout: see packages/editable/laboratory.py.
    "laboratory": "quorate.lab",
    "laboratory.bmc": "tests.machines.bmc",
    "laboratory.command": "quorate.cli.lab",
    "laboratory.confinement": "tests.machines.confinement",
    "laboratory.installation": "tests.machines.installation",
    "laboratory.patroni": "tests.machines.patroni",
    "laboratory.plays": "tests.machines.plays",
    "laboratory.podman": "tests.machines.podman",
    "laboratory.serial_switch": "tests.machines.serial_switch",
    "laboratory.storage": "tests.machines.storage",
}


def current_name(name: str) -> str | None:
    """Return the present name of a module, or None if `name` is not a former name."""
    prefix = name
    while prefix and prefix not in FORMER_NAMES:
        prefix = prefix.rpartition(".")[0]
    return FORMER_NAMES[prefix] + name[len(prefix) :] if prefix else None


class _AliasLoader:
    """Loads or runs the present module in place of a former one."""

    def __init__(self, current_module: str) -> None:
        self._current_module = current_module

    def create_module(self, spec: "ModuleSpec") -> None:
        """Let Python create the placeholder that `exec_module` replaces."""

    def exec_module(self, module: "ModuleType") -> None:
        import importlib

        sys.modules[module.__name__] = importlib.import_module(self._current_module)

    def get_code(self, fullname: str) -> "CodeType":
        """Return the code that `python -m` runs."""
        source = f"import runpy; runpy.run_module({self._current_module!r}, run_name='__main__', alter_sys=True)"
        return compile(source, f"<former name {fullname}>", "exec")


class _FormerNameFinder:
    """The entry in `sys.meta_path`. It comes first, or Python would load a second copy of a module in a renamed
    package.
    """

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        current_module = current_name(fullname)
        # `laboratory` itself is a real file, which adds names of its own
        if current_module is None or fullname == "laboratory":
            return None
        from importlib.machinery import ModuleSpec
        from importlib.util import find_spec

        if find_spec(current_module) is None:
            return None
        return ModuleSpec(fullname, _AliasLoader(current_module))  # type: ignore[arg-type]  # importlib.abc is slow to import


def install() -> None:
    """Make the former names importable in this process."""
    sys.meta_path.insert(0, _FormerNameFinder())
