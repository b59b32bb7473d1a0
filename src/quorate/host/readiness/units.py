"""Asks systemd what a unit and the units that it starts consist of, whoever has made them.

Source: org.freedesktop.systemd1(5), systemd.exec(5).
"""

from __future__ import annotations

import glob
import os
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import msgspec

from quorate.base.unit_guards import DROP_IN_NAME
from quorate.host.agents.systemd_bus import SERVICE_INTERFACE, UNIT_INTERFACE, SystemdBus, SystemdError
from quorate.host.agents.unit_queries import SystemdUnit, UnitState
from quorate.host.new_services import ask_systemd
from quorate.model.agents.programs import OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME, SERVICE_SUFFIX, UNIT_DIRECTORIES
from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from .unit_commands import UnitCommand, expand_arguments, resolve_command

UNITS_MAX = 50  # per resource
_CLUSTER_DROP_INS = (OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME, DROP_IN_NAME)
_FOLLOWED_SUFFIXES = (SERVICE_SUFFIX, ".socket", ".timer", ".path")
_SYSTEM_PREFIXES = ("systemd-", "dbus", "quorate", "pacemaker", "corosync", "-.")
_COMMANDS = ("ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost", "ExecReload", "ExecStop", "ExecStopPost")
_CREATED_DIRECTORIES = {
    "RuntimeDirectory": "/run",
    "StateDirectory": "/var/lib",
    "CacheDirectory": "/var/cache",
    "LogsDirectory": "/var/log",
}
_SERVICE_PROPERTIES = (
    *_COMMANDS,
    *_CREATED_DIRECTORIES,
    *("Environment", "EnvironmentFiles", "User", "Group", "SupplementaryGroups", "DynamicUser", "WorkingDirectory"),
    *("RootDirectory", "ReadWritePaths", "BindPaths", "BindReadOnlyPaths", "LoadCredential", "ConfigurationDirectory"),
)
_PROPERTIES_BY_SUFFIX = {
    SERVICE_SUFFIX: (SERVICE_INTERFACE, _SERVICE_PROPERTIES),
    ".mount": ("org.freedesktop.systemd1.Mount", ("What", "Type")),
}
_UNIT_PROPERTIES = ("FragmentPath", "SourcePath", "DropInPaths", "Conditions", "Asserts")


class Unit(msgspec.Struct, frozen=True, kw_only=True):
    """A unit as systemd has loaded it."""

    name: str
    load_state: str
    is_outdated: bool = False  # Its files have changed since. The cluster has systemd read them before a start.
    parts: tuple[str, ...] = ()  # the services, sockets, timers and paths that it starts
    absent_requirements: tuple[str, ...] = ()
    pids: tuple[int, ...] = ()
    properties: Mapping[str, Any] = {}

    @property
    def command(self) -> UnitCommand:
        """Raises LocalizedError."""
        return resolve_command(self.properties)

    @property
    def files(self) -> tuple[str, ...]:
        """The files that define it, without those of the cluster."""
        paths = [self.properties.get("FragmentPath", ""), *self.properties.get("DropInPaths", ())]
        for directory in UNIT_DIRECTORIES if self.is_outdated else ():
            paths += sorted(glob.glob(glob.escape(f"{directory}/{self.name}.d/") + "*.conf"))
            paths += filter(os.path.exists, (f"{directory}/{self.name}",))
        # Versions of systemd name a file through either path of a merged /usr.
        real_paths = (
            os.path.join(os.path.realpath(os.path.dirname(path)), os.path.basename(path)) for path in paths if path
        )
        return tuple(
            path
            for path in dict.fromkeys(real_paths)
            if os.path.basename(path) not in _CLUSTER_DROP_INS and os.path.lexists(path)
        )

    @property
    def state(self) -> str:
        """Its state after the next reload: "present", "" or what keeps systemd from loading it."""
        if any(os.path.realpath(path) == os.devnull for path in self.files if not path.endswith(".conf")):
            return "masked"
        is_removed = self.properties.get("FragmentPath") and all(path.endswith(".conf") for path in self.files)
        if self.load_state == "not-found" or is_removed:
            return ""
        return "present" if self.load_state == "loaded" else self.load_state

    @property
    def accounts(self) -> tuple[str, ...]:
        """The users and groups that must exist."""
        names = () if self.properties.get("DynamicUser") else map(self.properties.get, ("User", "Group"))
        return tuple(name for name in (*names, *self.properties.get("SupplementaryGroups", ())) if name)

    def list_commands(self) -> Iterator[tuple[str, ...]]:
        """Yield all its commands, with their variables replaced. Raises LocalizedError."""
        environment = self.command.environment
        for key in _COMMANDS:
            for program, argv, *_ in self.properties.get(key, ()):
                yield (program, *expand_arguments(argv[1:], environment))

    def list_created_directories(self) -> Iterator[str]:
        """Yield the directories that a start creates. Raises LocalizedError."""
        for key, parent in _CREATED_DIRECTORIES.items():
            yield from (f"{parent}/{name}" for name in self.properties.get(key, ()))
        for program, *arguments in self.list_commands():
            if os.path.basename(program) == "mkdir" or (os.path.basename(program) == "install" and "-d" in arguments):
                yield from (word for word in arguments if word.startswith(("/run/", "/var/")))

    def list_paths(self) -> Iterator[tuple[str, bool]]:
        """Yield the paths in its settings, each with whether it may be missing."""
        get = self.properties.get
        yield from ((path, is_optional) for path, is_optional in get("EnvironmentFiles", ()))
        for text in (get("WorkingDirectory", ""), get("RootDirectory", "")):  # D-Bus marks an optional one with "!".
            yield text.lstrip("-!"), text.startswith(("-", "!"))
        yield from ((text.lstrip("+"), False) for text in get("ReadWritePaths", ()) if not text.startswith("-"))
        yield from ((bind[0], bind[2]) for bind in (*get("BindPaths", ()), *get("BindReadOnlyPaths", ())))
        yield from ((path, False) for _, path in get("LoadCredential", ()))
        yield from ((f"/etc/{name}", True) for name in get("ConfigurationDirectory", ()))
        yield from ((path, is_trigger) for path, is_trigger, is_negated in self._path_conditions() if not is_negated)
        if get("SourcePath", "").startswith("/etc/init.d/"):
            yield get("SourcePath", ""), False

    @property
    def file_system(self) -> dict[str, str]:
        """What a mount unit mounts, as the parameters of the agent `Filesystem`."""
        return {"device": self.properties.get("What", ""), "fstype": self.properties.get("Type", "")}

    def list_facts(self, name: str) -> Iterator[ReadinessFact]:
        """Yield its facts under the name by which the user knows it."""
        yield ReadinessFact("unit", name, self.state)
        yield ReadinessFact("unit-files", name, "\n".join(self.files) if self.state == "present" else "")
        if self.state != "present":
            return
        yield ReadinessFact("unit-parts", name, "\n".join(self.parts))
        yield from (ReadinessFact("needed-unit", other, "missing", self.name) for other in self.absent_requirements)
        for path, is_trigger, is_negated in self._path_conditions():
            if is_negated and not is_trigger and "/quorate-guards/" not in path and os.path.exists(path):
                yield ReadinessFact("forbidden-path", path, "present", self.name)

    def _path_conditions(self) -> Iterator[tuple[str, bool, bool]]:
        for name, is_trigger, is_negated, value, _ in (
            *self.properties.get("Conditions", ()),
            *self.properties.get("Asserts", ()),
        ):
            if value.startswith("/") and (not is_negated or name.endswith("PathExists")):
                yield value, is_trigger, is_negated


def query_units(names: Sequence[str], *, with_parts: bool = True) -> tuple[Unit, ...]:
    """Return these units, followed by those that they start. Raises LocalizedError."""
    return ask_systemd(partial(_query_units, names=names, with_parts=with_parts))


async def _query_units(bus: SystemdBus, names: Sequence[str], with_parts: bool) -> tuple[Unit, ...]:
    units: dict[str, Unit] = {}
    pending_names = list(names)
    while pending_names:
        if (name := pending_names.pop(0)) in units:
            continue
        if with_parts and len(units) >= UNITS_MAX:
            raise LocalizedError(say("readiness.too-many-units", name=names[0], most=UNITS_MAX))
        units[name] = await _query_unit(bus, name)
        pending_names += units[name].parts if with_parts else ()
    return tuple(unit for unit in units.values() if unit.state or unit.name in names)


async def _query_unit(bus: SystemdBus, name: str) -> Unit:
    unit = SystemdUnit(bus, name)
    state = await unit.query_state()
    properties = {key: await _query_property(unit, UNIT_INTERFACE, key) for key in _UNIT_PROPERTIES}
    interface, keys = _PROPERTIES_BY_SUFFIX.get(os.path.splitext(name)[1], ("", ()))
    for key in keys if state.load_state == "loaded" else ():
        properties[key] = await _query_property(unit, interface, key)
    started_names = (*state.wanted_units, *state.triggered_units)
    return Unit(
        name=name,
        load_state=state.load_state,
        is_outdated=state.is_outdated,
        parts=tuple(sorted({part for part in started_names if _is_followed(part)})),
        absent_requirements=await _list_absent_requirements(bus, state),
        pids=() if state.is_stopped else tuple(await unit.query_pids()),
        properties={key: value for key, value in properties.items() if value is not None},
    )


def _is_followed(name: str) -> bool:
    return name.endswith(_FOLLOWED_SUFFIXES) and not name.startswith(_SYSTEM_PREFIXES)


async def _list_absent_requirements(bus: SystemdBus, state: UnitState) -> tuple[str, ...]:
    states = [await SystemdUnit(bus, name).query_state() for name in sorted(state.required_units)]
    return tuple(required.name for required in states if required.load_state != "loaded" and required.is_stopped)


async def _query_property(unit: SystemdUnit, interface: str, name: str) -> Any:
    """Return a property, or None if this systemd is too old to have it."""
    try:
        return await unit.query_property(interface, name)
    except SystemdError as error:
        if error.name.endswith(".UnknownProperty"):
            return None
        raise
