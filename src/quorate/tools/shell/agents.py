"""Agents by the short names that people type, and what their metadata says, remembered for one session."""

from __future__ import annotations

import os
from collections.abc import Mapping

from quorate.model.agents import AgentError, Metadata, parse_metadata
from quorate.model.agents.programs import plugin
from quorate.model.fencing.agents import AGENTS as FENCE_AGENTS
from quorate.model.fencing.agents import meant_by

from ..commands import agents
from ..failure import CommandFailed, Exit
from .language.kinds import Element
from .language.lexer import LanguageError

STANDARDS = ("ocf", "lsb", "systemd", "service", "stonith", "upstart", "nagios", "heartbeat")


class AgentBook:
    """The installed agents, with a cache of their metadata. `environ`: where agents are (OCF_ROOT). `is_silent`: no agent is asked, so
    nothing is known of any."""

    def __init__(self, environ: Mapping[str, str], *, is_silent: bool = False) -> None:
        self.is_silent = is_silent
        self._environ = environ
        self._known: dict[str, Metadata | None] = {}
        self._refusals: dict[str, str] = {}  # why an agent was not run
        self.old_spellings: list[str] = []

    def resolve(self, spec: str) -> tuple[str, str | None, str]:
        """(class, provider, type) of `IPaddr2`, `ocf:IPaddr2`, `lsb:x`, `ocf:heartbeat:IPaddr2`. LanguageError."""
        parts = spec.split(":")
        if len(parts) == 4 and parts[1] == "" and parts[0] == "ocf":  # ocf::heartbeat:x, of the first articles
            self.old_spellings.append(f"{spec} is written ocf:{parts[2]}:{parts[3]} today")
            parts = [parts[0], parts[2], parts[3]]
        if len(parts) == 3 and parts[1] == "" and parts[0] != "ocf":  # stonith::x
            self.old_spellings.append(f"{spec} is written {parts[0]}:{parts[2]} today")
            parts = [parts[0], parts[2]]
        if len(parts) > 3 or not all(parts):
            raise LanguageError(
                "this is no agent", near=spec, remedy="write [CLASS:[PROVIDER:]]TYPE, as in ocf:heartbeat:IPaddr2"
            )
        if len(parts) == 3:
            return parts[0], parts[1], parts[2]
        if len(parts) == 2 and parts[0] != "ocf":
            return parts[0], None, parts[1]
        kind = parts[-1]
        providers = agents.providers(self._environ, kind)
        provider = "heartbeat" if "heartbeat" in providers or not providers else providers[0]
        return "ocf", provider, kind

    def metadata(self, spec: str) -> Metadata | None:
        """An agent's metadata. None when there is no such agent, or it says nothing that makes sense."""
        if self.is_silent:
            return None
        if spec not in self._known:
            try:
                text = agents.metadata(self._environ, spec)
                self._known[spec] = parse_metadata(text.encode(errors="surrogateescape"), spec)
            except (CommandFailed, AgentError) as error:
                self._known[spec] = None
                if isinstance(error, CommandFailed) and error.code == Exit.INSUFFICIENT_PRIV:
                    self._refusals[spec] = error.message
        return self._known[spec]

    def is_plugin(self, element: Element) -> bool:
        """A fence agent of Heartbeat's kind (external/ssh) that is installed."""
        path = plugin(element.get("type") or "") if element.get("class") == "stonith" else None
        return path is not None and os.path.exists(path)

    def missing(self, spec: str) -> str:
        """Why there is no metadata: the agent has none, or is not there; then with one that has a similar name."""
        from .structure import did_you_mean

        if spec in self._refusals:
            return self._refusals[spec]
        standard, _, rest = spec.partition(":")
        provider, _, kind = rest.rpartition(":")
        if standard == "systemd" and not os.path.isdir(agents.SYSTEMD_RUNS):
            return "systemd does not run on this machine, so it has no units"
        known = agents.agents(self._environ, standard, provider or None)
        if kind in known:
            return "the agent says nothing about itself"
        if standard == "stonith":  # all have the same beginning, so any other one is similar
            if meant := meant_by(kind, known):
                return f"there is no such agent; did you mean {meant}?"
            return f"there is no such agent{f' here; install the package with {kind} on all nodes' if kind in FENCE_AGENTS else ''}"
        elsewhere = agents.providers(self._environ, kind) if provider else []
        hint = did_you_mean(spec, [f"{standard}:{each}:{kind}" for each in elsewhere]) or did_you_mean(kind, known)
        return f"there is no such agent{hint}"


def spec_of(element: Element) -> str:
    """`ocf:heartbeat:IPaddr2` of a primitive or template."""
    parts = (element.get("class"), element.get("provider"), element.get("type"))
    return ":".join(part for part in parts if part)
