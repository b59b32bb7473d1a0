"""Dispatches the Pacemaker-compatible commands by name. `execute` runs one and turns its errors into an exit code.

A command is a module in this package with a function `main(call) -> int`, where `call` is an `Invocation`. Its name is
listed in `COMPAT_COMMANDS`. Modules are imported on first use; `tools/server/preloaded` imports the most frequently
used ones in advance.

The crm shell and the reports also run commands. They are in a lower layer and cannot import this package, so `execute`
is passed to them.

The tool server is the resident process that runs commands for clients. It uses the predicates in this module to decide
where a call has to run.
"""

from __future__ import annotations

import importlib
import os
from types import ModuleType

import quorate.base.lean_msgspec  # noqa: F401 - It must precede each import of msgspec.
from quorate.model.text.escaping import format_invisible_warning
from quorate.model.text.xml_errors import describe_xml_refusal

from ..command_line.slow_commands import activity_of_call
from ..failure import CommandFailed, Exit
from ..invocation import AGENT_COMMANDS, COMPAT_COMMANDS, PACEMAKER_DAEMONS, PACEMAKERD, Invocation

LONG_RUNNING_OPTIONS = (
    "wait",
    "restart",
    "validate",
    "force-start",
    "force-stop",
    "force-check",
    "force-promote",
    "force-demote",
)


# crm_simulate options that use files
_SIMULATE_FILE_OPTIONS = ("profile", "save-input", "save-output", "save-graph", "save-dotfile", "in-place")

# With these short options, the Corosync commands keep printing changes until they are interrupted.
WATCH_OPTIONS = {"corosync-quorumtool": "m", "corosync-cmapctl": "tT"}


def command_module(name: str) -> ModuleType:
    """Import and return the module that implements one of `COMPAT_COMMANDS` or `PACEMAKER_DAEMONS`."""
    return importlib.import_module(
        f"{__name__}.{'pacemaker_daemon' if name in (*PACEMAKER_DAEMONS, PACEMAKERD) else name.replace('-', '_')}"
    )


def execute(call: Invocation) -> int:
    """Run one command to completion. User errors and cluster failures become a one-line message and Pacemaker's exit
    code.
    """
    code = _execute(call)
    # Warn about invisible characters in the arguments, such as a pasted no-break space. The crm shell needs no
    # warning, because it treats them as spaces.
    if call.name != "crm" and (code or call.stdin_is_tty) and (hint := format_invisible_warning(call.args)):
        call.print_error(f"{call.name}: {hint}")
    return code


def _execute(call: Invocation) -> int:
    name = os.path.basename(call.name).removesuffix(".cgi")
    if name not in (*COMPAT_COMMANDS, *AGENT_COMMANDS, *PACEMAKER_DAEMONS, PACEMAKERD):
        call.print_error(f"{call.name}: unknown command; the commands are {', '.join(sorted(COMPAT_COMMANDS))}")
        return Exit.USAGE
    try:
        return int(command_module(name).main(call))
    except CommandFailed as failure:
        if failure.output:
            call.out.write(failure.output)
        if failure.message:
            call.print_error(f"{call.name}: {failure.message}")
        return failure.code
    except OSError as error:
        prefix = f"{error.filename}: " if error.filename else ""
        call.print_error(f"{call.name}: {prefix}{error.strerror or error}")
        return Exit.NOINPUT if isinstance(error, FileNotFoundError) else Exit.OSERR
    except UnicodeEncodeError as error:
        call.print_error(f"{call.name}: {ascii(error.object[error.start : error.end])} is not UTF-8 text")
        return Exit.DATAERR
    except ValueError as error:
        if not (refusal := describe_xml_refusal(error, call.args)):
            raise
        call.print_error(f"{call.name}: {refusal}")
        return Exit.USAGE
    except RecursionError:
        call.print_error(f"{call.name}: the input is nested too deeply")
        return Exit.DATAERR


def needs_caller_process(name: str, args: list[str], stdout_tty: bool) -> bool:
    """Return whether a call must run in the caller's own process, for example because it controls the terminal or
    starts an editor or shell.
    """
    if name in ("crm_shadow", "iso8601"):  # iso8601 uses the caller's time zone
        return True
    if stdout_tty and activity_of_call(name, args):  # it shows its progress at the caller's terminal
        return True
    if name == "dlm_stonith":  # it must stop asking when the DLM kills it
        return True
    if stdout_tty and _may_ask(name, args):
        return True
    if name == "crm":
        return bool(command_module(name).needs_caller(args))
    # crm_simulate uses the caller's files, unless it only simulates the live cluster (which `is_cpu_heavy` detects)
    if name == "crm_simulate":
        return not is_cpu_heavy(name, args)
    if WATCH_OPTIONS.get(name) and _has_any_option(args, (), WATCH_OPTIONS[name]):
        return True
    if name == "crm_mon":
        return not _is_one_shot(args) or _has_any_option(args, ("daemonize",), "d")
    if name == "crm_resource":
        # a long-running operation must stop when its caller does, and --xml-file may name the caller's /dev/stdin
        return _has_any_option(args, (*LONG_RUNNING_OPTIONS, "xml-file"), "x")
    return False


def _may_ask(name: str, args: list[str]) -> bool:
    """Return whether a call may ask at the terminal, because its change could leave a service down."""
    if name == "crm":
        return bool(command_module(name).may_ask(args))
    if name == "crm_resource":
        return _has_any_option(args, ("move", "ban", "set-parameter", "delete-parameter"), "MBpd")
    is_standby = name == "crm_standby" or (name == "crm_attribute" and any(arg.endswith("standby") for arg in args))
    return is_standby and _has_any_option(args, ("update", "attr-value"), "v")


def writes_file(name: str, args: list[str]) -> bool:
    """Return whether a call may write a file, whose permissions depend on the caller's umask."""
    if name == "crm":
        return "save" in args
    return _has_any_option(
        args, ("output-to", "as-html", "save-xml"), {"crm_mon": "h", "crm_verify": "S"}.get(name, "")
    )


def is_cpu_heavy(name: str, args: list[str]) -> bool:
    """Return whether a call may compute for seconds. Such a call gets its own process, so that it does not block
    others.
    """
    if name == "cibadmin" and _has_any_option(args, ("xpath",), "A"):
        return bool(command_module(name).has_slow_xpath(args))
    return (
        name == "crm_simulate"
        and _has_any_option(args, ("live-check",), "L")
        and not _has_any_option(args, _SIMULATE_FILE_OPTIONS, "PIOGDX")
    )


def _is_one_shot(args: list[str]) -> bool:
    return _has_any_option(
        args, ("one-shot", "output-as", "as-xml", "web-cgi", "help", "version", "simple-status", "help-all"), "1Xsw?$"
    )


def _has_any_option(args: list[str], long_names: tuple[str, ...], short_names: str) -> bool:
    for arg in args:
        if arg.startswith("--"):
            if arg[2:].partition("=")[0] in long_names:
                return True
        elif arg.startswith("-") and any(char in short_names for char in arg[1:]):
            return True
    return False
