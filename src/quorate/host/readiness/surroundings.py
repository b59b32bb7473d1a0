"""Collects the facts about what a service uses of its machine: other local services, mounts and login accounts."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Sequence

from quorate.core.readiness.evidence import LISTENER_QUESTION, LOGIN_QUESTION, MOUNT_QUESTION
from quorate.model.readiness import Candidate, Look, ReadinessFact
from quorate.model.secrets import names_a_secret
from quorate.model.sentences import LocalizedText

from .chroots import stale_copy_facts
from .digests import FileDigester
from .local_services import LocalServices
from .logins import LocalAccounts, PamStack
from .mounts import list_remote_directories, mount_facts, mount_point_fact
from .network import ADDRESS_AGENTS
from .paths import ServicePathFinder, is_below
from .trees import unread_fact
from .units import Unit

SURROUNDING_QUESTIONS = (LISTENER_QUESTION, LOGIN_QUESTION, MOUNT_QUESTION)


def follow_pam(path_finder: ServicePathFinder, units: Sequence[Unit], programs: Sequence[str]) -> PamStack:
    """Return the PAM files that a service's settings name, or else those named after it. Add them to its paths."""
    names = (*map(os.path.basename, programs), *(unit.name.rpartition(".")[0].partition("@")[0] for unit in units))
    stack = PamStack(names, path_finder.texts.values())
    stack.add_paths(path_finder)
    return stack


class Surroundings:
    """This node's sockets and accounts, for all services. The methods raise LocalizedError, NotChecked or OSError."""

    def __init__(self, request: Look) -> None:
        self._request, self._local_services = request, LocalServices(request)
        self._shared_directories = (*request.disks, *list_remote_directories())
        self._accounts = LocalAccounts(FileDigester(request.salt, ()), self._shared_directories)

    def service_results(
        self,
        candidate: Candidate,
        path_finder: ServicePathFinder,
        units: Sequence[Unit],
        pids: Collection[int],
        stack: PamStack,
    ) -> Iterator[ReadinessFact | LocalizedText]:
        if candidate.agent in ADDRESS_AGENTS:
            return
        yield from self._accounts.service_facts(stack)
        yield from self._local_services.resolver_facts()
        if not units:  # A distribution's unit renews the copies at each start, and an agent does not.
            yield from stale_copy_facts(path_finder, self._shared_directories)
        if not candidate.is_active:
            return
        settings = {name: f"{name}={value}" for name, value in candidate.parameters.items() if not names_a_secret(name)}
        for unit in units:
            variables = (f"{name}={value}" for name, value in unit.command.environment.items())
            settings[unit.name] = " ".join((*unit.command.argv, *variables))
        yield from self._local_services.used_facts({**settings, **path_finder.texts, **stack.texts}, pids)
        paths = [*path_finder.paths, *self._accounts.list_homes(stack)]
        paths += [os.path.realpath(path) for path in paths if not is_below(path, self._shared_directories)]
        yield from mount_facts(self._request, dict.fromkeys(paths), units, path_finder.texts.values())

    def requested_facts(self, items: Iterable[tuple[str, str]]) -> Iterator[ReadinessFact]:
        """Answer the `SURROUNDING_QUESTIONS` among the items. What stays unanswered is reported as not checked."""
        for question, name in items:
            try:
                if question == LISTENER_QUESTION:
                    yield self._local_services.listener_fact(name)
                elif question == MOUNT_QUESTION:
                    yield mount_point_fact(name)
                elif question == LOGIN_QUESTION:
                    yield from self._accounts.account_facts(name)
            except OSError as error:
                yield unread_fact(name, error)
