"""Parse the metadata of OCF, fence and LSB agents. This module never runs an agent.

Metadata is parsed leniently: a document type declaration is skipped (nothing is loaded), unknown elements are ignored,
and missing values get the specification's default.

Source: OCF resource agent API 1.0 and 1.1; FenceAgentAPI.md of the fence-agents project; LSB "Comment conventions for
init scripts".
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import msgspec
from lxml import etree

from quorate.model.dates.time import parse_interval_ms
from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.secrets import names_a_secret
from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true, parse_digits

METADATA_BYTES_MAX = 4 * 1024 * 1024


class AgentError(Exception):
    """An agent's metadata cannot be used."""

    def __init__(self, report: Diagnostic) -> None:
        super().__init__(str(report))
        self.report = report


class AgentParameter(msgspec.Struct, frozen=True, kw_only=True):
    """A parameter of an agent."""

    name: str
    kind: str = "string"  # The type as the agent names it: string, integer, boolean, select, time, second, ...
    default: str | None = None
    required: bool = False
    unique: bool = False
    unique_group: str | None = None
    reloadable: bool = False
    private: bool = False
    deprecated: bool = False
    obsoletes: str | None = None
    values: tuple[str, ...] = ()  # The choices of a parameter of the type select.
    short_description: str = ""
    long_description: str = ""


class AgentAction(msgspec.Struct, frozen=True, kw_only=True):
    """An action that an agent advertises. A time is None if the agent does not give it."""

    name: str
    timeout_ms: int | None = None
    interval_ms: int | None = None
    start_delay_ms: int | None = None
    depth: int = 0
    role: str | None = None
    on_target: bool = False  # For a fence agent's `on`: it must run on the target node itself.
    automatic: bool = False  # For a fence agent's `on`: it runs when the node joins (unfencing).


class AgentMetadata(msgspec.Struct, frozen=True, kw_only=True):
    """The metadata of an agent."""

    name: str
    version: str = ""  # The agent's own version.
    ocf_version: str = "1.0"  # The version of the OCF API that it follows.
    short_description: str = ""
    long_description: str = ""
    parameters: tuple[AgentParameter, ...] = ()
    actions: tuple[AgentAction, ...] = ()

    def parameter(self, name: str) -> AgentParameter | None:
        return next((parameter for parameter in self.parameters if parameter.name == name), None)

    def action(self, name: str, role: str | None = None) -> AgentAction | None:
        """Return the first action with this name and, if a role is given, for that role."""
        for action in self.actions:
            if action.name == name and (role is None or action.role in (None, role)):
                return action
        return None

    def has_action(self, name: str) -> bool:
        return self.action(name) is not None

    @property
    def reload_action(self) -> str | None:
        """Return the action that applies changed parameters to a running resource, or None if it must be restarted.

        In OCF 1.1 that is `reload-agent`, while `reload` makes the service reread its own files. In OCF 1.0 it is
        `reload`.
        """
        if _is_ocf_1_1(self.ocf_version):
            return "reload-agent" if self.has_action("reload-agent") else None
        return "reload" if self.has_action("reload") else None

    @property
    def restart_parameters(self) -> tuple[str, ...] | None:
        """Return the parameters whose change needs a restart, or None if every change does.

        `reloadable` decides this in OCF 1.1, and `unique` in OCF 1.0.
        """
        action = self.reload_action
        if action is None:
            return None
        if action == "reload-agent":
            return tuple(parameter.name for parameter in self.parameters if not parameter.reloadable)
        return tuple(parameter.name for parameter in self.parameters if parameter.unique)

    @property
    def private_parameters(self) -> tuple[str, ...]:
        """Return the parameters that are kept out of digests and listings: those marked private, and those whose name
        suggests a secret.
        """
        return tuple(
            parameter.name for parameter in self.parameters if parameter.private or names_a_secret(parameter.name)
        )

    @property
    def requires_unfencing(self) -> bool:
        """Return whether this fence agent must unfence a node before the node may run resources."""
        action = self.action("on")
        return action is not None and action.automatic


def format_fence_agent_input(options: Mapping[str, str]) -> bytes:
    """Return the standard input of a fence agent, with one line per option. Line breaks are replaced, because they
    would inject an option.
    """
    lines = [f"{name}={value}".replace("\r", " ").replace("\n", " ") for name, value in options.items()]
    return "".join(f"{line}\n" for line in lines).encode()


def parse_metadata(data: bytes, agent: str = "") -> AgentMetadata:
    """Parse the metadata that an agent printed. `agent` is its name for error messages. Raises AgentError if there is
    no metadata XML.
    """
    if len(data) > METADATA_BYTES_MAX:
        # `say` builds a localized message from its code and fields.
        raise _error(agent, say("agents.too-long", size=len(data), most=METADATA_BYTES_MAX))
    start = data.find(b"<")
    if start < 0:
        raise _error(agent, say("agents.none"))
    parser = etree.XMLParser(
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        dtd_validation=False,
        huge_tree=False,
        recover=False,
        remove_comments=True,
        remove_pis=True,
    )
    try:
        root = etree.fromstring(data[start:].rstrip(b"\0 \r\n\t"), parser)
    except (etree.XMLSyntaxError, ValueError, LookupError) as error:
        line = getattr(error, "lineno", None)
        raise _error(agent, say("agents.not-xml", error=str(error)), line) from None
    if root is None or root.tag != "resource-agent":
        raise _error(agent, say("agents.other-xml", element="nothing" if root is None else str(root.tag)))
    return AgentMetadata(
        name=root.get("name", agent),
        version=_version(root),
        ocf_version=_ocf_version(root),
        short_description=_description(root, "shortdesc") or root.get("shortdesc", ""),
        long_description=_description(root, "longdesc"),
        parameters=tuple(
            _parse_parameter(element) for element in root.iterfind("parameters/parameter") if element.get("name")
        ),
        actions=tuple(_parse_action(element) for element in root.iterfind("actions/action") if element.get("name")),
    )


def _error(agent: str, message: Sentence, line: int | None = None) -> AgentError:
    location = Location(file=agent or None, line=line)
    return AgentError(
        Diagnostic(
            code="agent-metadata",
            problem=message,
            exit_code=ExitCode.DATAERR,
            location=location,
            remedy=say("agents.run-it"),
        )
    )


def _text(element: etree._Element | None) -> str:
    return "" if element is None else "".join(str(part) for part in element.itertext()).strip()


def _description(parent: etree._Element, tag: str) -> str:
    """Return the English description if there is one, else the first."""
    descriptions = parent.findall(tag)
    for description in descriptions:
        language = description.get("lang", "en")
        if language.startswith("en"):
            return _text(description)
    return _text(descriptions[0]) if descriptions else ""


def _version(root: etree._Element) -> str:
    """Return the agent's own version. An OCF 1.1 agent has it in the attribute, and uses <version> for the API version."""
    return root.get("version") or _text(root.find("version"))


def _ocf_version(root: etree._Element) -> str:
    """Return the API version that the agent follows. If it gives none, assume 1.0, unless it has an action of 1.1."""
    text = _text(root.find("version"))
    if re.fullmatch(r"\d+(\.\d+)*", text):
        return text
    return "1.0" if root.find("actions/action[@name='reload-agent']") is None else "1.1"


def _is_ocf_1_1(version: str) -> bool:
    return tuple(parse_digits(part) for part in version.split(".")) >= (1, 1)


def _parse_parameter(element: etree._Element) -> AgentParameter:
    content = element.find("content")
    default = None if content is None else content.get("default")
    group = element.get("unique-group")
    return AgentParameter(
        name=element.get("name", ""),
        kind="string" if content is None else content.get("type", "string"),
        default=default,
        required=is_true(element.get("required")),
        unique=is_true(element.get("unique")) or group is not None,
        unique_group=group,
        reloadable=is_true(element.get("reloadable")),
        private=is_true(element.get("private")),
        deprecated=is_true(element.get("deprecated")) or element.find("deprecated") is not None,
        obsoletes=element.get("obsoletes"),
        values=() if content is None else tuple(option.get("value", "") for option in content.iterfind("option")),
        short_description=_description(element, "shortdesc"),
        long_description=_description(element, "longdesc"),
    )


def _parse_action(element: etree._Element) -> AgentAction:
    depth = element.get("depth", "0")
    return AgentAction(
        name=element.get("name", ""),
        timeout_ms=parse_interval_ms(element.get("timeout")),
        interval_ms=parse_interval_ms(element.get("interval")),
        start_delay_ms=parse_interval_ms(element.get("start-delay")),
        depth=parse_digits(depth) if depth.isdecimal() else 0,
        role=element.get("role"),
        on_target=is_true(element.get("on_target")),
        automatic=is_true(element.get("automatic")) or is_true(element.get("required")),  # That is its older name.
    )
