"""Finds what an administrator has tied to pacemaker.service, and carries it over to quorate.service.

Ties are the unit's drop-ins, the units that it wants or requires, other units that name it, and the variables of
Pacemaker's environment file. Dependencies, limits and variables are copied into one drop-in of quorate.service. Keys
that describe Pacemaker's own process, such as `ExecStart` and `Restart`, are only reported. A packaged unit or a template
that is ordered with pacemaker.service gets a drop-in of its own, which orders it with quorate.service in the same way.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.migration.core import BehaviourDifference
from quorate.model.agents.programs import OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.tools.installation.layout import (
    LOCAL_UNIT_DIR,
    PACEMAKER_UNIT_ALIAS,
    PACKAGE_UNIT_DIRS,
    UNIT_NAME,
    path_in_root,
)
from quorate.tools.installation.stand_ins import is_own_file
from quorate.tools.node.node_files import write_atomically

from .small_files import load_small_text, require_decoded

DROP_IN = LOCAL_UNIT_DIR / f"{UNIT_NAME}.d" / "from-pacemaker.conf"
ENVIRONMENT_FILE = Path("/etc/quorate/pacemaker.env")  # readable only by root, because a variable may hold a password
_RUNTIME_UNIT_DIR = Path("/run/systemd/system")
_ORDER_DROP_IN_NAME = "order-with-quorate.conf"
_HEADER = "# Written by `quorate import switch`; `quorate import switch --undo` deletes it.\n"
_PACEMAKER_ENVIRONMENT_FILES = (Path("/etc/default/pacemaker"), Path("/etc/sysconfig/pacemaker"))
PACEMAKER_VARIABLE_PREFIXES = ("PCMK_", "VALGRIND_OPTS")
_DEPENDENCY_KEYS = ("Requires", "Wants", "After", "Before")
_REVERSE_ORDER = {"After": "Before", "Before": "After"}
_HARD_DEPENDENCY_KEYS = ("Requires", "Requisite", "BindsTo", "PartOf")
_OLD_STACK_UNITS = frozenset(
    f"{name}.service"
    for name in (
        *("pacemaker", "pacemaker_remote", "corosync", "corosync-qdevice", "corosync-notifyd", "spausedd"),
        *("sbd", "sbd_remote", "dlm"),
    )
)
_UNIT_SUFFIXES = (".service", ".socket", ".target", ".timer", ".path", ".mount", ".automount", ".swap")
_ASSIGNMENT = lazy_pattern(r"(?m)^(\w+)[ \t]*=[ \t]*(.*)$")
# in an environment file, a quoted value may have several lines
_VARIABLE = lazy_pattern(r"""(?m)^[ \t]*(\w+)[ \t]*=[ \t]*((?:"(?:[^"\\]|\\[\s\S])*+"|'[^']*+')?(?:\\\n|.)*)""")


class UnitTies(msgspec.Struct, kw_only=True):
    """The lines to copy, and a note for the user about each file that they come from."""

    unit_lines: list[str] = msgspec.field(default_factory=list)  # for the drop-in's section [Unit]
    service_lines: list[str] = msgspec.field(default_factory=list)  # for its section [Service]
    variable_lines: list[str] = msgspec.field(default_factory=list)  # for `ENVIRONMENT_FILE`
    order_lines: dict[str, list[str]] = msgspec.field(default_factory=dict)  # for the drop-ins of other units, by unit
    differences: list[BehaviourDifference] = msgspec.field(default_factory=list)

    def note(self, path: Path, code: str, names: list[str]) -> None:
        """Report these keys, units or variables of a file, if there are any."""
        if names:
            consequence = say(code, names=tuple(dict.fromkeys(names)))
            self.differences.append(BehaviourDifference(place=str(path), consequence=consequence))


def find_ties(root: Path) -> UnitTies:
    """Read the ties from the machine at `root`. Raises OSError, CommandFailed."""
    ties = UnitTies()
    for path in find_in_effect(root, f"{PACEMAKER_UNIT_ALIAS}.d/*.conf"):
        _add_drop_in(ties, root, path)
    for key in ("Requires", "Wants"):
        directory = LOCAL_UNIT_DIR / f"{PACEMAKER_UNIT_ALIAS}.{key.lower()}"
        units = [path.name for path in _find(root, directory, "*") if path.name not in _OLD_STACK_UNITS]
        ties.unit_lines += [f"{key}={unit}" for unit in units]
        ties.note(directory, "migration.tie-copied", units)
    for path in (*find_in_effect(root, "*.*"), *find_in_effect(root, "*.d/*.conf")):
        _add_dependent_unit(ties, root, path)
    for path in _PACEMAKER_ENVIRONMENT_FILES:
        variables = [pair for pair in load_variables(root, path) if not pair[0].startswith(PACEMAKER_VARIABLE_PREFIXES)]
        for name, value in variables:
            require_decoded(value, f"{path}: {name}")
            ties.variable_lines.append(f"{name}={value}")
        ties.note(path, "migration.tie-copied", [name for name, _ in variables])
    return ties


def _add_drop_in(ties: UnitTies, root: Path, path: Path) -> None:
    copied_keys, dropped_keys = [], []
    for key, value in load_assignments(root, path):
        if key in _DEPENDENCY_KEYS:
            units = [unit for unit in value.split() if unit not in _OLD_STACK_UNITS]
            if not units:
                continue
            ties.unit_lines.append(f"{key}={' '.join(units)}")
        elif key == "RequiresMountsFor":
            ties.unit_lines.append(f"{key}={value}")
        elif key.startswith(("Environment", "Limit")) and key not in ("LimitMEMLOCK", "LimitRTPRIO"):
            ties.service_lines.append(f"{key}={value}")  # the heartbeats need quorate's values of those two limits
        else:
            dropped_keys.append(key)
            continue
        require_decoded(value, f"{path}: {key}")
        copied_keys.append(key)
    ties.note(path, "migration.tie-copied", copied_keys)
    ties.note(path, "migration.tie-dropped", dropped_keys)


def _add_dependent_unit(ties: UnitTies, root: Path, path: Path) -> None:
    """Keep the order between the cluster and a unit that names pacemaker.service. `path` is a unit or a drop-in."""
    unit = path.parent.name.removesuffix(".d") if path.parent.suffix == ".d" else path.name
    if (
        unit in (*_OLD_STACK_UNITS, UNIT_NAME)
        or not unit.endswith(_UNIT_SUFFIXES)
        or path_in_root(root, path).is_symlink()
    ):
        return
    assignments = load_assignments(root, path)
    corosync_keys = [
        key for key, value in assignments if key in _HARD_DEPENDENCY_KEYS and "corosync.service" in value.split()
    ]
    ties.note(path, "migration.tie-to-corosync", corosync_keys)
    keys = [key for key, value in assignments if PACEMAKER_UNIT_ALIAS in value.split()]
    order_keys = [key for key in keys if key in _REVERSE_ORDER]
    # A template has no single name that quorate.service could refer to. The drop-in of quorate.service is never
    # rewritten, so a node that switched earlier would not get a packaged unit's order from there.
    if path.is_relative_to(LOCAL_UNIT_DIR) and "@." not in unit:
        ties.unit_lines += [f"{_REVERSE_ORDER[key]}={unit}" for key in order_keys]
    elif order_keys:
        ties.order_lines.setdefault(unit, []).extend(f"{key}={UNIT_NAME}" for key in order_keys)
    ties.note(path, "migration.tie-copied", [f"{key}={PACEMAKER_UNIT_ALIAS}" for key in order_keys])
    other_keys = [key for key in keys if key in (*_HARD_DEPENDENCY_KEYS, *_DEPENDENCY_KEYS) and key not in order_keys]
    ties.note(path, "migration.tie-of-other-unit", other_keys)


def _find(root: Path, directory: Path, pattern: str) -> list[Path]:
    return sorted(Path("/") / path.relative_to(root) for path in path_in_root(root, directory).glob(pattern))


def find_in_effect(root: Path, pattern: str) -> list[Path]:
    """Return the matching units or drop-ins. As in systemd, a file in /etc hides a packaged one of the same name."""
    paths = {
        path.relative_to(directory): path
        for directory in (*PACKAGE_UNIT_DIRS, LOCAL_UNIT_DIR)
        for path in _find(root, directory, pattern)
        if not is_own_file(path_in_root(root, path))
    }
    return [path for _, path in sorted(paths.items())]


def load_assignments(root: Path, path: Path) -> list[tuple[str, str]]:
    """Return the keys and values of a unit file. Raises OSError."""
    lines = (line.strip() for line in _read_text(root, path).splitlines())
    text = "\n".join(line for line in lines if not line.startswith(("#", ";")))
    return _ASSIGNMENT.findall(text.replace("\\\n", " "))


def load_variables(root: Path, path: Path) -> list[tuple[str, str]]:
    """Return the names and values of an environment file. The values keep their quotes. Raises OSError."""
    return _VARIABLE.findall(_read_text(root, path))


def _read_text(root: Path, path: Path) -> str:
    """Return a file's text, or "" if it does not exist. Raises OSError."""
    file = path_in_root(root, path)
    return load_small_text(file) if file.is_file() else ""


def write_ties(ties: UnitTies, root: Path) -> list[Path]:
    """Write the drop-ins and the environment file, and return those written. Raises OSError.

    A file that exists is left alone, because the administrator may have edited it since.
    """
    # The file's variables override those of `Environment`, as they did for Pacemaker.
    service_lines = [*ties.service_lines, *([f"EnvironmentFile=-{ENVIRONMENT_FILE}"] if ties.variable_lines else [])]
    drop_in_lines = (
        ["[Unit]", *ties.unit_lines, "[Service]", *service_lines] if ties.unit_lines or service_lines else []
    )
    drop_in_mode = 0o600 if any(line.startswith("Environment=") for line in service_lines) else 0o644
    written_paths = []
    files = [(ENVIRONMENT_FILE, ties.variable_lines, 0o600), (DROP_IN, drop_in_lines, drop_in_mode)]
    files += [
        (LOCAL_UNIT_DIR / f"{unit}.d" / _ORDER_DROP_IN_NAME, ["[Unit]", *lines], 0o644)
        for unit, lines in ties.order_lines.items()
    ]
    for path, lines, mode in files:
        if lines and not path_in_root(root, path).exists():
            text = _HEADER + "\n".join(lines) + "\n"
            write_atomically(path_in_root(root, path), text, mode)
            written_paths.append(path)
    return written_paths


def remove_ties(root: Path) -> None:
    """Delete what `write_ties` wrote. Raises OSError."""
    for path in (DROP_IN, ENVIRONMENT_FILE, *_find(root, LOCAL_UNIT_DIR, f"*.d/{_ORDER_DROP_IN_NAME}")):
        path_in_root(root, path).unlink(missing_ok=True)


def hand_over_overrides(root: Path) -> None:
    """Turn the drop-ins of the units that quorate has run into Pacemaker's, which it removes at their stop.

    Pacemaker 2 finds a drop-in only if the agent is named like a service without its suffix. Any other would stay, and
    deadlock its shutdown, so it is only deleted. Raises OSError.
    """
    for path in _find(root, _RUNTIME_UNIT_DIR, f"*.d/{OVERRIDE_NAME}"):
        agent = dict(load_assignments(root, path)).get("Description", "").rpartition(" ")[2]
        file = path_in_root(root, path.with_name(PACEMAKER_OVERRIDE_NAME))
        if path.parent.name == f"{agent}.service.d" and not file.exists():
            write_atomically(file, _read_text(root, path).replace(UNIT_NAME, PACEMAKER_UNIT_ALIAS), 0o644)
        path_in_root(root, path).unlink()
