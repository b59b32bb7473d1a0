"""Delays the start of a node until one of its heartbeat links can be opened.

This matters at boot, when the network addresses or serial devices may not exist yet.

Nothing else is started in the meantime, because a node without any link would consider the other nodes lost and might
fence them. No watchdog is armed.

If the cluster has used one of the node's addresses before, according to its stored settings, the address is assumed to
be merely late, and the node waits indefinitely. Otherwise the addresses may be typos, so the start fails after
`MISSING_LINK_TIMEOUT_NS`, which is long enough for IPv6 duplicate address detection.
"""

from __future__ import annotations

import signal
from pathlib import Path

from quorate.host import clock, places
from quorate.host.engine.adapters import LinkError
from quorate.host.engine.link_set import make_links
from quorate.host.log import Log
from quorate.host.state import kept_settings, last_exit
from quorate.model import settings
from quorate.model.ids import SECOND
from quorate.model.settings.agreed import AgreedSettings

from .notify import Notifier

MISSING_LINK_TIMEOUT_NS = 10 * SECOND
_RETRY_SECONDS = 0.5
_SIGNALS = frozenset({signal.SIGTERM, signal.SIGINT, signal.SIGHUP})


def wait_for_first_link(
    node_settings: settings.Settings, config: Path, log: Log, notifier: Notifier
) -> settings.Settings | None:
    """Return the settings to start with as soon as a link can be opened, or None if a stop signal arrives first.

    The settings file is reread when it changes, so that a wrong address can be corrected during the wait. Raises
    LinkError if the addresses stay missing and the cluster has never used them, and whatever
    `kept_settings.node_settings` raises.
    """
    paths, started_at, config_version, logged_problem = (
        places.places(node_settings),
        clock.now(),
        places.file_version(config),
        "",
    )
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
    try:
        while problem := missing_links_problem(node_settings):
            if problem != logged_problem:
                logged_problem = problem
                log.write("error", "no-link-yet", {"cause": problem})
                last_exit.record_link_wait(paths.run, problem)
            is_overdue = clock.now() - started_at >= MISSING_LINK_TIMEOUT_NS
            if is_overdue and not _has_agreed_link(node_settings, paths.state_dir):
                raise LinkError(problem)
            # systemd holds up the boot until this unit is ready, but the address may come from a later unit. So report
            # readiness after the timeout, and keep waiting.
            notifier.report_waiting(f"Waiting for a heartbeat link: {problem}", is_ready=is_overdue)
            signal_info = signal.sigtimedwait(_SIGNALS, _RETRY_SECONDS)
            if signal_info is not None and signal_info.si_signo != signal.SIGHUP:
                return None
            if signal_info is not None:
                log.reopen()
            if config_version != (config_version := places.file_version(config)):
                node_settings = kept_settings.node_settings(config)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)
        if logged_problem:
            last_exit.clear_reason(paths.run)
    return node_settings


def missing_links_problem(node_settings: settings.Settings) -> str:
    """Return why no link can be opened yet, or "" if there is no reason to wait.

    Waiting helps only if every link fails, and at least one fails because its address or device is missing. Any other
    error is reported later, by the heartbeat process.
    """
    errors = []
    for link in (
        make_links(AgreedSettings.from_settings(node_settings), node_settings.node_id)
        if node_settings.engine == "heartbeat"
        else ()
    ):
        try:
            link.open()
        except LinkError as error:
            errors.append(error)
        else:
            link.close()
            return ""
    return "; ".join(map(str, errors)) if any(error.is_missing for error in errors) else ""


def _has_agreed_link(node_settings: settings.Settings, state_dir: Path) -> bool:
    """Return whether the settings that the cluster has agreed on contain one of this node's addresses or devices."""
    agreed = kept_settings.load_agreed_settings(state_dir)
    name = None if agreed is None else agreed.name_of(node_settings.node_id)
    if agreed is None or name is None:
        return False
    return not {_endpoint(link, name) for link in agreed.links}.isdisjoint(
        _endpoint(link, node_settings.node) for link in node_settings.my_links
    )


def _endpoint(link: settings.Link, node: str) -> str | None:
    return (link.devices if isinstance(link, settings.SerialLink) else link.addresses).get(node)
