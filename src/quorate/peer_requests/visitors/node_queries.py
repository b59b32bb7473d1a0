"""Answers the web console's queries for what only root can read on this node: the installed agents, the history of the
configuration, the log, the doctor's findings, DRBD's set-up, and the recorded durations of agent actions.

The console gets no access to the files. It names an agent or a period, and receives text whose secrets are masked. The
history and the log are read by a child process (`tools/report/excerpts`), so that they delay no other request.
Only a past configuration keeps its secrets. It is given for users who may read and replace the present ones.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Callable, Hashable, Mapping
from pathlib import Path

import msgspec

from quorate.host import clock
from quorate.model import python
from quorate.model.ids import SECOND
from quorate.model.messages.console_logins import DOCTOR_SECONDS_MAX, AuthenticatedUser, NodeQuery
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.state.history import DIRECTORY as HISTORY_DIRECTORY

from .judge import ConsoleRequestRefused

AGENT_CHARACTERS_MAX = 256
AGENT_CACHE_NS = 10 * SECOND  # A newly installed agent appears after this time.
DURATIONS_CACHE_NS = 30 * SECOND
_EXCERPTS_MODULE = "quorate.tools.report.excerpts"
CACHED_ANSWERS_MAX = 16
LOG_PERIOD_SECONDS_MAX = 3600
EXCERPT_TIMEOUT_SECONDS = 60
_SCOPES_BY_SUBJECT = {
    "agents": ("configure",),
    "metadata": ("configure",),
    "verdicts": ("configure",),
    "drbd": ("configure",),
    "history": ("read", "operate", "configure"),
    "log": ("operate", "configure"),
    "durations": ("operate", "configure"),
    "doctor": ("read", "operate", "configure"),
    "check": ("operate", "configure"),  # It makes all nodes run the services' tests.
    "configuration": ("configure",),
}
_ENTRY_NUMBER = re.compile(r"[0-9][0-9.~]{0,63}")


def require_permission(principal: AuthenticatedUser, query: NodeQuery) -> None:
    """Raise ConsoleRequestRefused unless the user may send this query.

    ACLs cannot be applied to the history, the log and the doctor, so users whom ACLs restrict see none of them.
    """
    if principal.incident:
        raise ConsoleRequestRefused("scope", say("reasons.only-incident", incident=principal.incident))
    scopes = _SCOPES_BY_SUBJECT[query.subject]
    if principal.scope not in scopes:
        raise ConsoleRequestRefused("scope", say("reasons.needs-scope", scope=scopes[0], own=principal.scope))
    if principal.is_restricted and query.subject == "verdicts":  # The agent would run as root, with any parameters.
        raise ConsoleRequestRefused("insufficient-priv", say("commit.needs-root"))
    if principal.is_restricted and any(file for _, file in query.drbd_resources):  # Root would read any file.
        raise ConsoleRequestRefused("insufficient-priv", say("commit.needs-root"))
    if principal.is_restricted and query.subject in ("history", "log", "configuration"):
        raise ConsoleRequestRefused("insufficient-priv", say("forms.restricted", user=principal.user))
    if principal.is_restricted and query.subject in ("doctor", "check"):
        raise ConsoleRequestRefused("insufficient-priv", say("forms.doctor-restricted", user=principal.user))


class NodeQueries:
    """Computes the answers, one at a time for agents and one at a time for files, and caches the latest."""

    def __init__(self, state_dir: Path, log_file: str, node: str, run_dir: Path, config: Path) -> None:
        self._run_dir, self._verdict_lock = run_dir, asyncio.Lock()
        self._state_dir, self._node = state_dir, node
        self._history_dir, self._log_file = state_dir / HISTORY_DIRECTORY, log_file
        self._agent_lock, self._file_lock = asyncio.Lock(), asyncio.Lock()
        self._config, self._doctor_lock = config, asyncio.Lock()
        self._answers: dict[Hashable, object] = {}

    async def answer(self, query: NodeQuery) -> object:
        """Return the data of the reply. Raises ConsoleRequestRefused."""
        if query.subject == "history":
            key = await asyncio.to_thread(self._history_version)
            argv = python.module(_EXCERPTS_MODULE, "history", str(self._history_dir))
            return await self._compute_once(self._file_lock, key, _run_program, *argv)
        if query.subject == "configuration":
            return await self._past_configuration(query.number)
        if query.subject in ("doctor", "check"):
            return await self._run_doctor(is_full=query.subject == "check")
        if query.subject == "durations":
            key = "durations", clock.now() // DURATIONS_CACHE_NS
            argv = python.command_argv("prove", "--print-durations", str(self._state_dir), self._node)
            return await self._compute_once(self._file_lock, key, _run_program, *argv)
        if query.subject == "log":
            if not 0 <= query.since <= query.until <= query.since + LOG_PERIOD_SECONDS_MAX:
                raise ConsoleRequestRefused("usage", say("forms.bad-period"), ExitCode.USAGE)
            argv = python.module(
                _EXCERPTS_MODULE, "log", self._log_file, str(query.since), str(query.until), str(self._state_dir)
            )
            async with self._file_lock:
                return await asyncio.to_thread(_run_program, *argv)
        if query.subject == "verdicts":
            async with self._verdict_lock:
                return await asyncio.to_thread(_ask_agents, self._run_dir, query)
        if query.subject == "drbd":
            async with self._verdict_lock:
                return await asyncio.to_thread(_inspect_drbd, query)
        period = clock.now() // AGENT_CACHE_NS
        if query.subject == "agents":
            return await self._compute_once(self._agent_lock, period, _list_agents)
        return await self._compute_once(self._agent_lock, (period, query.agent), _load_metadata, query.agent)

    async def _run_doctor(self, *, is_full: bool) -> bytes:
        options = ("--for-console",) if is_full else ("--for-console", "--reuse")
        argv = python.command_argv("doctor", *options, "--config", str(self._config))
        async with self._doctor_lock:
            return await asyncio.to_thread(_run_program, *argv, environ=os.environ, seconds=DOCTOR_SECONDS_MAX)

    async def _past_configuration(self, number: str) -> bytes:
        if _ENTRY_NUMBER.fullmatch(number):
            argv = python.module(_EXCERPTS_MODULE, "configuration", str(self._history_dir), number)
            async with self._file_lock:
                if xml := await asyncio.to_thread(_run_program, *argv):
                    return xml
        raise ConsoleRequestRefused("nosuch", say("forms.no-entry", number=number[:64]), ExitCode.NOSUCH)

    async def _compute_once(
        self, lock: asyncio.Lock, key: Hashable, compute: Callable[..., object], *args: str
    ) -> object:
        async with lock:
            if key not in self._answers:
                answer = await asyncio.to_thread(compute, *args)
                while len(self._answers) >= CACHED_ANSWERS_MAX:
                    del self._answers[next(iter(self._answers))]
                self._answers[key] = answer
            return self._answers[key]

    def _history_version(self) -> Hashable:
        """Return a value that changes whenever the history does."""
        try:
            return frozenset((path.name, path.stat().st_size) for path in self._history_dir.iterdir())
        except FileNotFoundError:  # There is no history yet, or a file has just been pruned.
            return "unknown", clock.now()


def _ask_agents(run_dir: Path, query: NodeQuery) -> object:
    from quorate.tools.commands.change_check import ask_agents

    return ask_agents({"QUORATE_RUN": str(run_dir)}, query.proposals)


def _inspect_drbd(query: NodeQuery) -> object:
    """Return a report for each resource, in order. Errors are left out, because they may quote a file."""
    from quorate.diagnosis.doctor import ClusterDrbdResource
    from quorate.tools.node.drbd import read_resource_reports

    resources = [ClusterDrbdResource(name=name, clone_id="", config_file=file) for name, file in query.drbd_resources]
    # The reports come sorted by file.
    by_file = sorted(resources, key=lambda resource: resource.config_file)
    reports = dict(zip(by_file, read_resource_reports(by_file), strict=True))
    return [msgspec.structs.replace(reports[resource], errors=()) for resource in resources]


def _list_agents() -> list[str]:
    from quorate.tools.commands import agents

    prefixes = [("ocf", provider) for provider in agents.list_providers(os.environ)]
    prefixes += [(standard, "") for standard in agents.list_standards() if standard not in ("ocf", "service")]
    return [
        ":".join(filter(None, (standard, provider, name)))
        for standard, provider in prefixes
        for name in agents.list_agents(os.environ, standard, provider or None)
    ]


def _load_metadata(agent: str) -> bytes:
    """Return an agent's metadata. Only a program in the agents' directories is run, and it gets no parameters."""
    from quorate.tools.commands import agents
    from quorate.tools.failure import CommandFailed

    if len(agent) > AGENT_CHARACTERS_MAX or not agent.isprintable():
        raise ConsoleRequestRefused("nosuch", say("forms.no-agent", agent=agent[:80]), ExitCode.NOSUCH)
    try:
        return agents.metadata(os.environ, agent).encode(errors="replace")
    except CommandFailed as failure:
        if failure.code in (ExitCode.NOSUCH, ExitCode.INVALID_PARAM):
            raise ConsoleRequestRefused("nosuch", say("forms.no-agent", agent=agent), ExitCode.NOSUCH) from None
        raise ConsoleRequestRefused("error", failure.message, ExitCode.ERROR) from None


def _run_program(*argv: str, environ: Mapping[str, str] | None = None, seconds: int = EXCERPT_TIMEOUT_SECONDS) -> bytes:
    from quorate.base.checks.programs import run

    result = run(list(argv), environ=environ, seconds=seconds, bytes_max=None)
    if result.code != 0:
        reason = result.errors.strip().rpartition("\n")[2] or f"no answer within {seconds} s"
        raise ConsoleRequestRefused("error", say("forms.unreadable", why=reason), ExitCode.ERROR)
    return result.data
