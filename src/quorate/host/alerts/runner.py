"""Runs alert agents: the environment of Pacemaker's contract, least rights, the end of the whole group at the timeout.

Started as root, an agent runs as the user `alert_user` of quorate.toml: without it as hacluster where there is such a
user (as under Pacemaker), else as nobody. It gets no argument, nothing on standard input, and no variable of the manager's
environment but PATH and the locale. An action is in the ledger while it runs, so that a manager that comes after one that
was killed ends it before the same alert is told again.

The alert's attributes are variables that people have named. No program that still is root has them in its environment: `launch`
adds them when the rights are gone. Those by which code is loaded (`model/agents/programs`) are left out, which is told once.
"""

from __future__ import annotations

import os
import pwd
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents.environment import PATH_DEFAULT
from quorate.host.agents.ledger import MARK, Ledger
from quorate.host.agents.process import Exit, RunningProcess, SpawnError
from quorate.host.agents.settings import shipped
from quorate.host.timers import Loop, Timer
from quorate.model import alerts, python
from quorate.model.agents.programs import chooses_code
from quorate.model.alerts import answers
from quorate.model.files import is_name
from quorate.model.sentences import say
from quorate.model.words.reports import sentence

from . import launch
from .alert_links import ANSWER_SECONDS, Links
from .journal import stamped

# Whose rights an alert agent gets.
# The user's name may come from a directory service, which is slow or silent when the network is. So a thread looks it up, and only the
# alerts wait. A user that was found is kept: an alert about a lost network must not need it.


USERS = ("hacluster", "nobody")

_Account = pwd.struct_passwd | None  # None: the rights of this process


class NoUser(Exception):
    """The configured user cannot be used; one sentence."""


class _Silent(Exception):
    """The directory service has not said in time whether there is such a user."""


Then = Callable[[_Account | Exception], None]


def account_of(name: str) -> _Account:
    """The account under which alert agents run; None: no change of user is needed or possible. `name` "": the usual user. Raises NoUser."""
    if os.geteuid() != 0:
        return None
    for candidate in (name,) if name else USERS:
        try:
            found = pwd.getpwnam(candidate)
        except KeyError:
            continue
        return found if found.pw_uid != 0 else None
    raise NoUser(
        f"there is no user {name or ' or '.join(USERS)}; make it, or name another as alerts.user in quorate.toml"
    )


class _Accounts:
    """The account of one name. Used by the event loop's thread only."""

    def __init__(self, loop: Loop, name: str) -> None:
        self._loop = loop
        self._name = name
        self._known: list[_Account] = []
        self._waiting: dict[int, tuple[Then, Timer]] = {}
        self._number = 0
        self._is_asked = False

    def find(self, then: Then, patience_s: float) -> None:
        """Look the account up. `then` gets the account or what is wrong with it, once: inside this call if it is known, else after
        `patience_s` at most."""
        if self._known:
            then(self._known[0])
            return
        self._number += 1
        self._waiting[self._number] = then, self._loop.call_later(patience_s, self._give_up, self._number)
        if not self._is_asked:
            self._is_asked = True
            threading.Thread(target=self._look_up, name="alert-user", daemon=True).start()

    def _give_up(self, number: int) -> None:
        then, _ = self._waiting.pop(number)
        name = self._name or " or ".join(USERS)
        then(_Silent(f"this machine does not tell who {name} is; ask it with: getent passwd {name.split()[0]}"))

    def _look_up(self) -> None:
        found: _Account | Exception
        try:
            found = account_of(self._name)
        except Exception as error:
            found = error
        with suppress(RuntimeError):  # the loop has ended meanwhile
            self._loop.call_soon_threadsafe(self._found, found)

    def _found(self, found: _Account | Exception) -> None:
        self._is_asked = False
        if not isinstance(found, Exception):
            self._known = [found]
        waiting, self._waiting = self._waiting, {}
        for then, timer in waiting.values():
            timer.cancel()
            then(found)


SETPRIV = "/usr/bin/setpriv"
NOT_RUN = 69  # EX_UNAVAILABLE: told in the report; another call would not help
_INHERITED = ("PATH", "LANG", "LC_ALL", "LC_CTYPE", "TZ")
_REASON_CHARACTERS_MAX = 300

Deliver = Callable[[ev.AlertExited], None]
Tell = Callable[[str, str, dict[str, str]], None]


class AlertSettings(msgspec.Struct, frozen=True, kw_only=True):
    """What alert agents are run with. `user` "": the usual one. `variables`: for every agent."""

    run_directory: Path
    node: str
    cluster: str
    user: str = ""
    commands: Path | None = None
    agents: Path = msgspec.field(default_factory=lambda: shipped("alert"))
    variables: dict[str, str] = msgspec.field(default_factory=dict)


class AlertRunner:
    def __init__(self, loop: Loop, deliver: Deliver, settings: AlertSettings, links: Links, tell: Tell) -> None:
        self._loop = loop
        self._deliver = deliver
        self._settings = settings
        self._links = links
        self._tell = tell
        self._refused: set[tuple[str, str]] = (
            set()
        )  # (alert, attribute) that were told; as many as the configuration has
        self._ledger = Ledger(settings.run_directory / "ledger")
        self._running: dict[str, RunningProcess] = {}
        self._accounts = _Accounts(loop, settings.user)

    def perform(self, effect: fx.RunAlert) -> None:
        """Run an alert agent. Exactly one AlertExited follows, never from inside this call."""
        self._accounts.find(partial(self._run, effect), effect.recipient.timeout_ms / 1000)

    def _run(self, effect: fx.RunAlert, account: _Account | Exception) -> None:
        try:
            if isinstance(account, Exception):
                raise account
            self._start(effect, self._program(effect.path), account)
        except Exception as error:  # nothing in one alert may end the manager: the next one would run it again
            reason, is_late = f"{effect.path} cannot be run: {error}", isinstance(error, _Silent)
            self._loop.call_soon(
                self._deliver, ev.AlertExited(key=effect.key, rc=NOT_RUN, timed_out=is_late, reason=reason)
            )

    def _program(self, path: str) -> Path:
        """One that comes with quorate, by its name, or any by its whole path."""
        if not path.startswith("/") and not is_name(path):
            raise SpawnError(say("reasons.whole-path"), missing=True)
        found = Path(path) if path.startswith("/") else self._settings.agents / path
        if not found.is_file():
            raise SpawnError(say("reasons.no-file"), missing=True)
        if not os.access(found, os.X_OK):
            raise SpawnError(say("reasons.not-executable"), forbidden=True)
        return found

    def _start(self, effect: fx.RunAlert, path: Path, account: _Account) -> None:
        environment = self._environment(effect)
        attributes = self._attributes(effect, environment)
        argv, stdin = [str(path)], None
        if account is None:
            environment |= attributes
        elif attributes:
            argv = [*launched_as(account), str(path)]
            stdin = b"".join(os.fsencode(f"{name}={value}\0") for name, value in attributes.items())
        else:
            argv = [*as_user(account), str(path)]
        entry, mark = self._ledger.begin(effect.key, f"{path} alert")

        def ended(exit: Exit) -> None:
            if not exit.survives:
                self._ledger.end(entry)
            self._running.pop(effect.key, None)
            self._deliver(_exited(effect.key, exit))

        try:
            self._running[effect.key] = RunningProcess(
                self._loop,
                argv,
                {**environment, MARK: mark},
                directory=Path("/"),
                stdin=stdin,
                timeout_s=effect.recipient.timeout_ms / 1000,
                on_exit=ended,
                on_spawned=lambda pid: self._ledger.spawned(entry, pid),
            )
        except BaseException:
            self._ledger.end(entry)
            raise

    def _attributes(self, effect: fx.RunAlert, environment: dict[str, str]) -> dict[str, str]:
        """The attributes of the alert that become variables. They may replace the locale in `environment`, and nothing else of it."""
        found: dict[str, str] = {}
        for name, value in effect.recipient.parameters.items():
            if chooses_code(name):
                if (effect.alert, name) not in self._refused:
                    self._refused.add((effect.alert, name))
                    self._tell("warning", "alert-variable", {"alert": effect.alert, "name": name})
            elif name and "=" not in name and "\0" not in name and (name in _INHERITED or name not in environment):
                found[name] = value.replace("\0", "")
                environment.pop(name, None)
        return found

    def _environment(self, effect: fx.RunAlert) -> dict[str, str]:
        """An alert agent's environment without the attributes: names of the cluster's own."""
        event = stamped(effect.event)
        settings, recipient = self._settings, effect.recipient
        found = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        path = found.get("PATH", PATH_DEFAULT)
        found["PATH"] = f"{settings.commands}:{path}" if settings.commands else path
        found |= settings.variables
        found |= contract(event, recipient)
        found |= {
            "QUORATE_alert_id": event.id,
            "QUORATE_alert_cluster": settings.cluster,
            "QUORATE_alert_reporter": settings.node,
            "QUORATE_alert_name": effect.alert,
            "QUORATE_alert_timeout_ms": str(recipient.timeout_ms),
        }
        found |= {f"QUORATE_alert_{name}": value for name, value in event.fields.items() if name.isidentifier()}
        if address := self._links.incident(event):
            found["QUORATE_alert_console"] = address
        if event.question is not None and recipient.value:
            found |= self._answers(event.question, recipient.value)
        return {name: value.replace("\0", "") for name, value in found.items()}

    def _answers(self, question: alerts.TakeoverQuestion, addressee: str) -> dict[str, str]:
        wall = int(time.time())
        until = question.until or wall + ANSWER_SECONDS
        found = {"QUORATE_answer_until": str(until)}
        for word in answers.WORDS:
            token = self._links.token(question, word, addressee, until)
            if token:
                found[f"QUORATE_answer_{word}_token"] = token
                found[f"QUORATE_answer_{word}"] = self._links.url(token)
        return {name: value for name, value in found.items() if value}


def contract(event: alerts.AlertEvent, recipient: alerts.Recipient) -> dict[str, str]:
    """CRM_alert_*, and the same under the older prefix CRM_notify_*."""
    values = dict(event.values)
    if "desc" not in values and event.code:
        values["desc"] = sentence(event.code, event.fields)
    seconds, microseconds = divmod(event.wall_us, 1_000_000)
    values |= {
        "kind": event.kind,
        "version": alerts.CONTRACT_VERSION,
        "node_sequence": str(event.sequence),
        "timestamp": timestamp(recipient.timestamp_format, event.wall_us),
        "timestamp_epoch": str(seconds),
        "timestamp_usec": f"{microseconds:06d}",
    }
    if recipient.value is not None:
        values["recipient"] = recipient.value
    return {prefix + name: value for name, value in values.items() for prefix in ("CRM_alert_", "CRM_notify_")}


def timestamp(form: str, wall_us: int) -> str:
    """Local time as date(1) writes it, with %N and %3N, %06N ... for the fraction of the second."""
    seconds, microseconds = divmod(wall_us, 1_000_000)
    fraction = f"{microseconds:06d}000"
    parts = form.split("%%")
    for index, part in enumerate(parts):
        done, rest = "", part
        while (at := rest.find("%")) >= 0:
            end = at + 1
            while end < len(rest) and rest[end].isdigit():
                end += 1
            if end < len(rest) and rest[end] == "N":
                digits = int(rest[at + 1 : end] or "9")
                done += rest[:at] + fraction[: max(1, min(digits, 9))]
                rest = rest[end + 1 :]
            else:
                done, rest = done + rest[: at + 1], rest[at + 1 :]
        parts[index] = done + rest
    return time.strftime("%%".join(parts), time.localtime(seconds)) if form else ""


def as_user(account: pwd.struct_passwd) -> list[str]:
    """The beginning of a command line that gives up root's rights."""
    return [
        SETPRIV,
        f"--reuid={account.pw_uid}",
        f"--regid={account.pw_gid}",
        "--init-groups",
        "--inh-caps=-all",
        "--",
    ]


def launched_as(account: pwd.struct_passwd) -> list[str]:
    """The same for a program that gets variables when the rights are gone. It costs the start of an interpreter, so it is only for
    alerts with attributes."""
    interpreter = python.file(str(Path(launch.__file__)))
    return [SETPRIV, "--inh-caps=-all", "--", *interpreter, account.pw_name, str(account.pw_uid), str(account.pw_gid)]


def _exited(key: str, exit: Exit) -> ev.AlertExited:
    lines = exit.errors.decode("utf-8", "replace").strip().splitlines()
    reason = lines[-1].strip()[:_REASON_CHARACTERS_MAX] if lines else ""
    if exit.timed_out:
        reason = reason or "it did not end in time"
    elif exit.code < 0:
        reason = reason or f"ended by signal {-exit.code}"
    return ev.AlertExited(key=key, rc=exit.code, timed_out=exit.timed_out, reason=reason)
