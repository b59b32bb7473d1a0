"""The steps of a take-over, each a command with its way back: `hold`, `switch`, `manage`.

Services are never stopped: Pacemaker leaves them alone (`hold`), each node changes its cluster software (`switch`), quorate finds them
where they are and takes care of them (`manage`). A step that would cost a service is refused.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from quorate import __version__
from quorate.model.cib import Cib, options_at
from quorate.model.cib.options import option_texts
from quorate.model.migration.configuration import first_cib, where_it_ran
from quorate.model.migration.members import Member
from quorate.model.sentences import say
from quorate.model.settings import Settings, SettingsError
from quorate.model.words import in_words

from ..backends import open_backend
from ..cli import execute
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..node_files import is_running, read_settings
from ..service import has_systemd
from ..setup.check import PORT_IN_USE, examine_machine
from . import files, peer

WAIT_SECONDS = 300
_OPTION = ("--type", "crm_config", "--name", "maintenance-mode")


def own_settings(config: Path) -> Settings:
    """Read this node's settings. Raises CommandFailed."""
    try:
        return read_settings(config)
    except SettingsError as error:
        raise CommandFailed(Exit.CONFIG, f"{error.mistakes[0]}; `quorate import` writes this node's files first") from None


# ---- Pacemaker leaves the services alone ----------------------------------------------------------------------------


def hold(undo: bool) -> list[str]:
    """Make Pacemaker leave the services alone, or undo that. It is run once, on any node."""
    cib = peer.running_cib()
    if cib is None:
        raise CommandFailed(Exit.DISCONNECT, "Pacemaker does not run on this node; run this on one where it does")
    is_held = options_at(cib, int(time.time())).maintenance_mode
    if is_held is not undo:
        return [f"Pacemaker {'leaves' if is_held else 'does not leave'} the services alone already; nothing was changed."]
    if undo:
        peer.ask("crm_attribute", *_OPTION, "--update", "false")
        return ["Pacemaker manages the services again."]
    peer.ask("crm_attribute", *_OPTION, "--update", "true")
    peer.ask("crm_resource", "--wait", f"--timeout={WAIT_SECONDS}", seconds=WAIT_SECONDS + 60)
    return ["Pacemaker leaves the services alone (maintenance-mode=true). They run on, and nobody watches them."]


# ---- a node changes its cluster software ----------------------------------------------------------------------------


def switch(config: Path, undo: bool) -> list[str]:
    """Stop the former stack and start quorate, or undo that. It is run on each node."""
    settings = own_settings(config)
    former = ["pacemaker"] if settings.engine == "corosync" else ["pacemaker", "corosync"]
    if undo:
        _check_held(settings)
        return _exchange(["quorate"], former[::-1])
    if is_running(settings):
        raise CommandFailed(Exit.EXISTS, "quorate runs on this node already; there is nothing to switch")
    if files.former_cib(settings) is None:
        raise CommandFailed(Exit.NOSUCH, "this node has no imported configuration; run `quorate import` first")
    cib = peer.running_cib()
    if cib is None and peer.is_running("pacemakerd"):
        raise CommandFailed(Exit.DISCONNECT, "Pacemaker runs here and cannot be asked (cibadmin --query); see its log")
    if cib is not None and not options_at(cib, int(time.time())).maintenance_mode:
        raise CommandFailed(
            Exit.UNSAFE,
            "Pacemaker still manages the services and would stop them with itself; run `quorate import hold` first, on one node",
        )
    _check_no_dlm()
    _check_readiness(settings)
    if cib is not None:
        first = first_cib(cib, _members(settings, cib), cluster=settings.cluster, version=__version__, engine=settings.engine)
        files.write_state(settings, cib, first)
    return _exchange(former, ["quorate"])


def _check_no_dlm() -> None:
    """Check that the DLM does not run here. Without Corosync the DLM ends, and without Pacemaker's fencer its locks wait for ever after the
    loss of a node. Raises CommandFailed."""
    if peer.is_running("dlm_controld"):
        raise CommandFailed(
            Exit.UNSAFE,
            "the DLM runs here (dlm_controld), and it does not work with quorate; let Pacemaker stop it and all that needs it, and delete "
            "these resources (docs/compatibility.md)",
        )


def _check_readiness(settings: Settings) -> None:
    """Check that quorate can be started, before anything is ended here. Raises CommandFailed."""
    for found in examine_machine(settings):
        if found.fatal and found.reason != PORT_IN_USE:  # Corosync still has it
            told = in_words(say("flaws.at", place=found.place, problem=found.whole))
            raise CommandFailed(Exit.CONFIG, f"quorate could not start here: {told}")
    if has_systemd():
        try:
            peer.run(["systemctl", "cat", "quorate"], WAIT_SECONDS)
        except CommandFailed:
            raise CommandFailed(
                Exit.NOT_INSTALLED,
                "systemd does not know quorate.service; copy systemd/quorate.service to /etc/systemd/system, and `systemctl daemon-reload`",
            ) from None


def _members(settings: Settings, cib: Cib) -> tuple[Member, ...]:
    former = {node.get("uname", ""): node.get("id", "") for node in cib.configuration.iterfind("nodes/node")}
    return tuple(
        Member(name=node.name, id=node.id, former_id=former.get(node.name, str(node.id)), votes=node.votes, addresses={})
        for node in settings.nodes
    )


def _check_held(settings: Settings) -> None:
    """Check that quorate leaves the services alone, or does not run. Raises CommandFailed."""
    if not is_running(settings):
        return
    backend = open_backend(_own_call(settings))
    try:
        if not options_at(backend.cib(), int(time.time())).maintenance_mode:
            raise CommandFailed(
                Exit.UNSAFE, "quorate manages the services and would stop them with itself; run `quorate import manage --undo` first"
            )
    finally:
        backend.close()


def _exchange(ended: Sequence[str], started: Sequence[str]) -> list[str]:
    """Units, in their order; also for the next boot. Where systemd does not run it is said what to do."""
    if not has_systemd():
        ends, starts = ", then ".join(ended), ", then ".join(started)
        return [
            f"systemd does not run here. By what supervises your services: end {ends}; start {starts}. See to the next boot, too.",
            "By hand quorate is started with `quorate run`, and ended with `quorate stop`.",
        ]
    commands = [["systemctl", "disable", "--now", *ended], ["systemctl", "enable", "--now", *started]]
    for number, command in enumerate(commands):
        try:
            peer.run(command, WAIT_SECONDS)
        except CommandFailed as failure:
            rest = "; then: ".join(" ".join(each) for each in commands[number:])
            raise CommandFailed(failure.code, f"{failure.message}; correct that, then: {rest}") from None
    return [f"Done: {' '.join(command)}" for command in commands]


# ---- quorate manages the services -----------------------------------------------------------------------------------


def manage(config: Path, undo: bool, forced: bool) -> list[str]:
    """Let quorate manage the services, or undo that. It is run once, on any node, when all have switched."""
    settings = own_settings(config)
    call = _own_call(settings)
    backend = open_backend(call)
    try:
        if undo:
            _set_option(call, "maintenance-mode", "true")
            return ["quorate leaves the services alone (maintenance-mode=true). They run on, and nobody watches them."]
        status = backend.status(cib=False)
        away = [node.name for node in status.nodes if not (node.manager and node.synced)]
        missing = [] if forced else _not_found(settings, where_it_ran(backend.cib()), away)
        if away and not forced:
            raise CommandFailed(Exit.UNSAFE, f"{' and '.join(away)} has not switched yet; wait for it, or use --force")
        if missing:
            raise CommandFailed(
                Exit.UNSAFE,
                f"{'; '.join(missing)}; wait a moment, look at `crm_mon -1`, or use --force, and what does not run is started",
            )
        _end_pause(call, files.former_cib(settings))
        return ["quorate manages the services."]
    finally:
        backend.close()


def _not_found(settings: Settings, present: dict[str, set[str]], away: Sequence[str]) -> list[str]:
    former = files.former_cib(settings)
    if former is None:
        return []
    found = []
    for resource, nodes in sorted(where_it_ran(former).items()):
        lacking = sorted(nodes - present.get(resource, set()) - set(away))
        if lacking:
            found.append(f"{resource} ran on {' and '.join(lacking)} and is not found there")
    return found


def _own_call(settings: Settings) -> Invocation:
    environ = {**os.environ, "QUORATE_RUN": settings.run_dir}
    return Invocation(name="quorate import", args=[], out=sys.stdout, err=sys.stderr, cwd=os.getcwd(), environ=environ)


def _end_pause(call: Invocation, former: Cib | None) -> None:
    """Start-up fencing first: who is not here by then is fenced before anything of it is started elsewhere."""
    wanted = "true" if former is None else next(iter(option_texts(former, "startup-fencing")), "true")
    _set_option(call, "startup-fencing", wanted)
    _set_option(call, "maintenance-mode", "false")


def _set_option(call: Invocation, name: str, value: str) -> None:
    code = execute(call.derived("crm_attribute", ["--name", name, "--update", value]))
    if code:
        raise CommandFailed(code, f"{name}={value} could not be set")
