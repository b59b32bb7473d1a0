"""The commands by name, and how any of them is run: `execute(call)` gives the exit code, whatever happens inside.

A command is a module in this package with `main(call) -> int`, and a name in `invocation.COMMANDS`. Modules are imported when first
needed; `tools/preloaded` imports those that are called all the time. The shell and reports run commands too. They lie below
this package, so they are given `execute`.
"""

from __future__ import annotations

import importlib
import os
from types import ModuleType

from quorate.model.harmless import in_arguments

from ..failure import CommandFailed, Exit
from ..invocation import COMMANDS, DAEMONS, Invocation

LONG_RUNNING = (
    "wait",
    "restart",
    "validate",
    "force-start",
    "force-stop",
    "force-check",
    "force-promote",
    "force-demote",
)


_WITH_FILES = ("profile", "save-input", "save-output", "save-graph", "save-dotfile", "in-place")  # of crm_simulate

# Corosync's own commands with these options show what changes until they are ended.
WATCHING = {"corosync-quorumtool": "m", "corosync-cmapctl": "tT"}


def module_of(name: str) -> ModuleType:
    """The module of one of the COMMANDS or DAEMONS."""
    return importlib.import_module(f"{__name__}.{'pacemaker_daemon' if name in DAEMONS else name.replace('-', '_')}")


def execute(call: Invocation) -> int:
    """Run one command to its end. User mistakes and faults of the cluster become one sentence and Pacemaker's code."""
    code = _execute(call)
    if (
        call.name != "crm" and (code or call.stdin_is_tty) and (told := in_arguments(call.args))
    ):  # the shell reads them as spaces
        call.error(f"{call.name}: {told}")
    return code


def _execute(call: Invocation) -> int:
    name = os.path.basename(call.name).removesuffix(".cgi")
    if name not in COMMANDS and name not in DAEMONS:
        call.error(f"{call.name}: unknown command; known are {', '.join(sorted(COMMANDS))}")
        return Exit.USAGE
    try:
        return int(module_of(name).main(call))
    except CommandFailed as failure:
        if failure.output:
            call.out.write(failure.output)
        if failure.message:
            call.error(f"{call.name}: {failure.message}")
        return failure.code
    except OSError as error:
        place = f"{error.filename}: " if error.filename else ""
        call.error(f"{call.name}: {place}{error.strerror or error}")
        return Exit.NOINPUT if isinstance(error, FileNotFoundError) else Exit.OSERR
    except UnicodeEncodeError as error:
        call.error(f"{call.name}: {ascii(error.object[error.start : error.end])} is not UTF-8 text")
        return Exit.DATAERR
    except RecursionError:
        call.error(f"{call.name}: the input is nested too deeply")
        return Exit.DATAERR


def is_local(name: str, args: list[str], stdout_tty: bool) -> bool:
    """Calls that only the caller's own process can run: they own its screen, or start an editor or a shell."""
    if name in ("crm_shadow", "iso8601"):  # iso8601 shows the caller's own zone
        return True
    if name == "crm":
        asks = stdout_tty and "standby" in args  # at a terminal, where it costs a service
        return asks or bool(module_of(name).needs_caller(args))
    if name == "crm_standby":
        return stdout_tty and _any_option(args, ("update", "attr-value"), "v")
    if name == "crm_simulate":  # all but the question about the cluster itself has to do with files of the caller
        return not is_long(name, args)
    if WATCHING.get(name) and _any_option(args, (), WATCHING[name]):
        return True
    if name == "crm_mon":
        return not _ends_by_itself(args) or _any_option(args, ("daemonize",), "d")
    if name == "crm_resource":  # what may take long ends when its caller does
        return _any_option(args, LONG_RUNNING, "")
    return False


def writes_file(name: str, args: list[str]) -> bool:
    """Whether a call may write a file, whose rights follow from the caller's umask."""
    if name == "crm":
        return "save" in args
    return _any_option(args, ("output-to", "as-html", "save-xml"), {"crm_mon": "h", "crm_verify": "S"}.get(name, ""))


def is_long(name: str, args: list[str]) -> bool:
    """Seconds of computing, perhaps: in a process of its own, so that it holds up nobody."""
    if name == "cibadmin" and _any_option(args, ("xpath",), "A"):
        return bool(module_of(name).searches_long(args))
    return (
        name == "crm_simulate"
        and _any_option(args, ("live-check",), "L")
        and not _any_option(args, _WITH_FILES, "PIOGDX")
    )


def _ends_by_itself(args: list[str]) -> bool:
    return _any_option(
        args, ("one-shot", "output-as", "as-xml", "web-cgi", "help", "version", "simple-status", "help-all"), "1Xsw?$"
    )


def _any_option(args: list[str], longs: tuple[str, ...], shorts: str) -> bool:
    for arg in args:
        if arg.startswith("--"):
            if arg[2:].partition("=")[0] in longs:
                return True
        elif arg.startswith("-") and any(letter in shorts for letter in arg[1:]):
            return True
    return False
