"""Tries this node's imported scripts, and compares the result of each check with keepalived's.

A check may fail by design, such as one that asks for the primary database. So a failure is an obstacle only if the
script cannot start, or if the running keepalived does not see that failure too.
"""

from __future__ import annotations

import re
import shlex
import shutil
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path

import msgspec

from quorate.base.checks import programs
from quorate.model.cib.imported import CHECK_AGENT
from quorate.model.cib.resolved import ResolvedResource
from quorate.model.encoding.untrusted import decode_json
from quorate.model.masking.agent_output import collect_secrets, mask_agent_output
from quorate.tools.doctor.imported_scripts import notifier_entries
from quorate.tools.failure import CommandFailed, Exit

from .local_agents import agent_path

# Given a resource and its parameters, returns the environment of its agent.
EnvironmentBuilder = Callable[[str, Mapping[str, str]], Mapping[str, str]]
SKIPPED, UNKNOWN = "DISABLED", "UNKNOWN"  # Beside these, keepalived's status of a check is GOOD, BAD or FILE.
# The agents or the shell set these, or a script does without them.
_PROVIDED_VARIABLES = {"HOME", "USER", "LOGNAME", "HOSTNAME", "SHELL", "SHLVL", "TERM", "LANG", "PWD", "OLDPWD", "_"}
_SCRIPT_BYTES_MAX = 128 << 10


class Trial(msgspec.Struct, frozen=True, kw_only=True):
    """What `script_trial.py` has found."""

    can_start: bool
    failure: str  # "" if there is none.


def try_script(resource: ResolvedResource, environment: Mapping[str, str], *, may_run: bool) -> Trial:
    """Examine the script that the environment names, and perhaps run it once. Raises CommandFailed."""
    program = Path(agent_path(CHECK_AGENT)).resolve().with_name("script_trial.py")
    command = [sys.executable, "-IBS", str(program), "run" if may_run else "examine"]
    result = programs.run(command, environ=environment, seconds=resource.timeout_ms("start") / 1000)
    try:
        trial = decode_json(result.data, Trial)
    except msgspec.DecodeError:
        reason = result.errors.strip().rpartition("\n")[2] or "no answer"
        raise CommandFailed(Exit.ERROR, f"{resource.id} could not be tried ({reason}); correct that") from None
    secrets = collect_secrets({"script": environment.get("OCF_RESKEY_script", "")}, resource.parameters())
    return Trial(can_start=trial.can_start, failure=mask_agent_output(trial.failure, secrets))


def notify_scripts(parameters: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Yield each script of a notifier once, in the parameters of a check."""
    sections: list[dict[str, str]] = [{}]
    for key, value in notifier_entries(parameters):
        if key in ("instance", "group"):
            sections.append({})
        sections[-1][key] = value
    for script, user in dict.fromkeys(
        (value, section.get(f"{key}_user", ""))
        for section in sections
        for key, value in section.items()
        if key.startswith("notify") and not key.endswith("_user")
    ):
        yield {"script": script, "user": user, "secure": parameters.get("secure", "false")}


def needed_variables(command: str, names: Collection[str]) -> list[str]:
    """Return those of the variables that a shell script reads, and neither sets nor may load. Raises OSError."""
    text = _load_script(command) if names else ""
    if not {".", "source"}.isdisjoint(text.split()):
        return []
    read_names = set(re.findall(r"\$\{?(\w+)", text)) - _PROVIDED_VARIABLES
    return sorted(name for name in read_names if name in names and f"{name}=" not in text)


def takes_lock(command: str) -> bool:
    """Return whether a check seems to take a lock, so that a trial could make keepalived's run fail. Raises OSError."""
    text = f"{command}\n{_load_script(command)}"
    return any(word in text.lower() for word in ("flock", "lockfile", ".lock"))


def _load_script(command: str) -> str:
    """Return a command's script without its comments, or "" if it is missing or binary. Raises OSError."""
    try:
        program = shutil.which(shlex.split(command)[0])
    except (ValueError, IndexError):
        return ""  # The trial reports an invalid command.
    if program is None:
        return ""
    with open(program, encoding="utf-8", errors="replace") as file:
        text = file.read(_SCRIPT_BYTES_MAX)
    return "" if "\0" in text else "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#"))


def keepalived_status(check: str, node: str, results: Mapping[str, str]) -> str:
    """Return the status of the vrrp_script from which the import has made this resource."""
    base, _, number = check.rpartition("-")
    ids = (check, base) if number.isdecimal() else (check,)  # Equal names are numbered.
    for candidate in (form for name in ids for form in (name, name.removesuffix(f"-{node}"))):
        if statuses := {
            status for name, status in results.items() if re.sub(r"[^A-Za-z0-9_.-]", "_", f"check-{name}") == candidate
        }:
            return statuses.pop() if len(statuses) == 1 else UNKNOWN
    return SKIPPED


def check_obstacle(check: str, trial: Trial, status: str | None) -> str:
    """Return what is wrong with a check, or "". `status` is keepalived's, or None if it has nothing to compare."""
    if not trial.can_start:
        contrast = {SKIPPED: ", whereas keepalived skips it", "GOOD": ", whereas keepalived counts it as passed"}
        return f"{trial.failure}, so {check} would always fail{contrast.get(status or '', '')}; correct that"
    if not trial.failure or status in (None, "BAD", "FILE"):
        return ""
    if status == SKIPPED:
        return f"{trial.failure}, so {check} would fail, whereas keepalived skips it (its log says why); make it pass"
    if status == "GOOD":
        return (
            f"{trial.failure} under quorate, but {check} passes under keepalived; make it independent of keepalived's "
            "variables, directory and files"
        )
    return f"{trial.failure}, and it is unknown whether {check} fails under keepalived too; see keepalived's log"
