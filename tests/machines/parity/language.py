"""Reads scenarios from text, and refuses those that cannot be played. docs/dev/parity.md describes the language."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TypeVar, get_args

import msgspec

from quorate.lab.plan import CLIENT_NAME
from tests.cluster.third_party import THIRD

from .cluster import STATE_DISK_TROUBLES
from .scenario import (
    ADDRESS_WORKLOADS,
    CLUSTER_WORKLOADS,
    IMPORTED_WORKLOADS,
    Await,
    Command,
    EmulatedProtection,
    Protection,
    Repair,
    Scenario,
    ScenarioError,
    Setup,
    Step,
    Trouble,
    Wait,
    Workload,
)
from .troubles import TROUBLES

Options = TypeVar("Options", Setup, Workload)
WRITTEN_FILES = sorted((Path(__file__).parent / "scenarios").glob("*.txt"))
CONDITIONS: tuple[str, ...] = ("service", "address", "fenced", "online")
_ARBITER_TROUBLES = ("power-cut", "isolation")
_BMC_KINDS = ("bmc", "bmc-pdu", "kdump-bmc")
# The options that only some kinds of set-up or workload obey.
_KINDS_BY_OPTION = {
    "power-off": (*_BMC_KINDS, "virsh"),
    **dict.fromkeys(("power-on", "logins"), _BMC_KINDS),
    **dict.fromkeys(("own-hosts", "empty-host"), ("virsh", "xvm")),
    **dict.fromkeys(("bridge", "private-link"), ("recipe", "import")),
    "stop": ("database", "consoles", "unit"),
    "writes-attribute": ("database", "consoles"),
    "default-timeouts": ("unit",),
    "corosync": tuple(kind for kind in (*get_args(Protection), *get_args(EmulatedProtection)) if kind != "import"),
    "staged": ("san", "scsi"),
    "monitor": CLUSTER_WORKLOADS,
}


def read_scenarios(files: Sequence[Path]) -> list[Scenario]:
    """Return the scenarios of these files. Raises ScenarioError."""
    scenarios = []
    for file in files:
        try:
            content = file.read_bytes()
        except OSError as error:
            raise ScenarioError(f"{file}: {error.strerror}") from None
        encoding = "utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig"
        scenarios += parse_scenarios(content.decode(encoding, errors="replace"), str(file))
    names = [scenario.name for scenario in scenarios]
    if repeated_names := sorted({name for name in names if names.count(name) > 1}):
        raise ScenarioError(f"Several scenarios are called {', '.join(repeated_names)}: give each its own name")
    return scenarios


def parse_scenarios(text: str, source: str) -> list[Scenario]:
    """Return the scenarios of a text. Raises ScenarioError, which names the source and the line."""
    readers: list[_ScenarioReader] = []
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        try:
            if heading := re.fullmatch(r"\[([\w-]{1,80})\]", line):
                readers.append(_ScenarioReader(heading[1], f"{source}:{number}"))
            elif line and not line.startswith("#"):
                if not readers:
                    raise ScenarioError("a scenario begins with its name in brackets, such as [power-cut]")
                readers[-1].read_line(line)
        except ScenarioError as error:
            raise ScenarioError(f"{source}:{number}: {error}") from None
    return [reader.finish() for reader in readers]


class _ScenarioReader:
    """Collects the lines of one scenario."""

    def __init__(self, name: str, position: str) -> None:
        self._name, self._position = name, position
        self._setup: Setup | None = None
        self._workload: Workload | None = None
        self._configuration: list[str] = []
        self._preparation: list[Step] = []
        self._steps: list[Step] = []
        self._lasting: set[tuple[str, str]] = set()  # The name and the node of each trouble that is not repaired.

    def read_line(self, line: str) -> None:
        if self._setup is None:
            self._setup = _parse_setup(line)
        elif self._workload is None:
            self._workload = _parse_workload(line, self._setup)
        elif re.match(r"configure\s", line):
            if self._setup.kind == "recipe":
                raise ScenarioError("quorate would not see this line of keepalived's file: use `setup import`")
            self._configuration.append(line.removeprefix("configure").strip())
        elif line == "measure":
            self._preparation, self._steps = self._preparation + self._steps, []
        else:
            for step in _parse_steps(line, self._setup):
                if isinstance(step, Trouble | Repair):
                    self._check_trouble(step, self._setup)
                self._steps.append(step)

    def finish(self) -> Scenario:
        if self._setup is None or self._workload is None or not self._steps:
            raise ScenarioError(f"{self._position}: {self._name} needs a setup, a workload and a step to measure")
        return Scenario(
            name=self._name,
            setup=self._setup,
            workload=self._workload,
            configuration=tuple(self._configuration),
            preparation=tuple(self._preparation),
            steps=tuple(self._steps),
        )

    def _check_trouble(self, step: Trouble | Repair, setup: Setup) -> None:
        names = [name for name, kind in TROUBLES.items() if kind.fits(setup)]
        if step.name not in names:
            raise ScenarioError(f"{step.name} is no trouble of this set-up, which has {', '.join(names)}")
        if THIRD in step.nodes and step.name not in _ARBITER_TROUBLES:
            raise ScenarioError(f"the third machine can suffer only {' and '.join(_ARBITER_TROUBLES)}")
        if step.name == "cluster-stop" and isinstance(step, Trouble) and step.nodes != setup.nodes:
            raise ScenarioError("write `cluster-stop all`, or use `shutdown` for single nodes")
        targets = {(step.name, node) for node in step.nodes}
        for name, node in sorted(self._lasting - targets):
            if node in step.nodes and {name, step.name} <= set(STATE_DISK_TROUBLES):
                raise ScenarioError(f"{node} still has {name}, and a disk can have only one trouble at a time")
        if TROUBLES[step.name].is_instant:
            if isinstance(step, Repair):
                raise ScenarioError(f"{step.name} has no duration, and cannot be repaired")
            self._lasting |= targets
        elif isinstance(step, Trouble):
            if targets & self._lasting:
                raise ScenarioError(f"{step.name} has begun already: repair it first")
            self._lasting |= targets
        elif targets <= self._lasting:
            self._lasting -= targets
        else:
            raise ScenarioError(f"{step.name} has not begun on {','.join(step.nodes)}")


def _parse_options(line: str, keyword: str, options_type: type[Options]) -> Options:
    words = line.split()
    if words[0] != keyword or len(words) < 2:
        raise ScenarioError(f"expected `{keyword} KIND [OPTION[=VALUE]...]`")
    values = {"kind": words[1]}
    for name, _, value in (word.partition("=") for word in words[2:]):
        if words[1] not in _KINDS_BY_OPTION.get(name, (words[1],)):
            raise ScenarioError(f"{name} applies only to {', '.join(_KINDS_BY_OPTION[name])}")
        if name in values:
            raise ScenarioError(f"{name} is given twice")
        values[name] = value.removesuffix("s") or "true"
    try:
        return msgspec.convert(values, options_type, strict=False)
    except msgspec.ValidationError as error:
        raise ScenarioError(f"{error}; docs/dev/parity.md lists the kinds and options") from None


def _parse_setup(line: str) -> Setup:
    setup = _parse_options(line, "setup", Setup)
    if setup.direct_cable and (setup.node_count > 2 or setup.has_arbiter):
        raise ScenarioError("direct-cable applies only to two machines")
    if setup.empty_host and not setup.own_hosts:
        raise ScenarioError("empty-host needs own-hosts")
    return setup


def _parse_workload(line: str, setup: Setup) -> Workload:
    workload = _parse_options(line, "workload", Workload)
    kinds_by_setup = {"recipe": ADDRESS_WORKLOADS, "import": ADDRESS_WORKLOADS + IMPORTED_WORKLOADS}
    if workload.kind not in (kinds := kinds_by_setup.get(setup.kind, CLUSTER_WORKLOADS)):
        raise ScenarioError(f"{workload.kind} is no workload of this set-up, which has {', '.join(kinds)}")
    return workload


def _parse_steps(line: str, setup: Setup) -> list[Step]:
    if command := re.fullmatch(r"on\s+([\w,]+)(?:\s+under\s+(\w+))?:\s*([^\s&].*)(?<!&&)", line):
        nodes = (CLIENT_NAME,) if command[1] == CLIENT_NAME else _parse_nodes(command[1], setup)
        if (stack := command[2] or "") not in ("", "quorate", setup.peer):
            raise ScenarioError(f"{stack} is no stack of this set-up, which has quorate and {setup.peer}")
        return [Command(node, command[3].removesuffix("&").strip(), line.endswith("&"), stack) for node in nodes]
    match line.split():
        case ["wait", duration]:
            return [Wait(_parse_duration(duration))]
        case ["await", condition, targets]:
            conditions = CONDITIONS if setup.peer == "pacemaker" else CONDITIONS[:2]
            conditions += ("off-command",) if setup.kind in _BMC_KINDS else ()
            if condition not in conditions:
                raise ScenarioError(f"{condition} is no condition of this set-up, which has {', '.join(conditions)}")
            return [Await(condition, node) for node in _parse_nodes(targets, setup)]
        case ["await" | "on" | "wait", *_] | ["repair", _]:
            raise ScenarioError(
                "expected `await CONDITION NODES`, `on NODES: COMMAND`, `wait 5s` or `repair TROUBLE NODES`"
            )
        case ["repair", name, targets]:
            return [Repair(name, _parse_nodes(targets, setup))]
        case [name, targets]:
            return [Trouble(name, _parse_nodes(targets, setup))]
        case [name, targets, "for", duration]:
            nodes = _parse_nodes(targets, setup)
            return [Trouble(name, nodes), Wait(_parse_duration(duration)), Repair(name, nodes)]
    raise ScenarioError("expected `TROUBLE NODES [for 5s]`, `on NODES: COMMAND`, repair, wait, await or measure")


def _parse_nodes(text: str, setup: Setup) -> tuple[str, ...]:
    nodes = setup.nodes if text == "all" else tuple(dict.fromkeys(text.split(",")))
    if not set(nodes) <= {*setup.nodes, *([THIRD] if setup.has_arbiter else [])}:
        raise ScenarioError(f"{text} names no nodes: write all, or some of {','.join(setup.nodes)}")
    return nodes


def _parse_duration(text: str) -> float:
    if not re.fullmatch(r"\d{1,3}(\.\d+)?s", text):
        raise ScenarioError(f"{text} is no duration: write up to 999 seconds, such as 1.5s")
    return float(text[:-1])
