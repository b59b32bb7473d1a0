"""crm_error: print the name and description of an exit code or error number.

There are three kinds of numbers. Exit codes (`--exit`) are returned by commands. Return codes (`--rc`) are returned by
Pacemaker's C functions: they are either errno values or Pacemaker's own negative codes. Legacy return codes (the
default) number Pacemaker's own errors from 201 instead.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable

from quorate.model.reports import EXIT_DESCRIPTIONS, exit_name

from ..command_line.options import (
    APPLICATION_OPTIONS,
    OUTPUT_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..failure import CommandFailed, Exit, exit_description
from ..invocation import Invocation
from .output import CommandOutput, with_output

TABLE = OptionTable(
    "crm_error",
    "Look up what an exit code or error number means",
    (
        *option_group(
            "Kind of number",
            opt("X exit", "NUMBER is what a cluster command left in $?."),
            opt("r rc", "NUMBER is an errno value, or a code from -1001 down as in Pacemaker's logs."),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("n name", "Add the symbol, such as CRM_EX_NOSUCH."),
            opt("l list", "Print the whole table for this kind of number. So does a call without NUMBER."),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="[OPTION ...] [--] [NUMBER ...]",
    description="Without --exit or --rc, NUMBER is an errno value or one of Pacemaker's old codes from 201. Put -- "
    "before a negative number.",
    examples=(Example("Find out why a command exited with 105", "crm_error --exit 105"),),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    code_type_option = parsed.last_of("exit", "rc")
    meanings, fallback = _MEANINGS_BY_OPTION["" if code_type_option is None else code_type_option[0]]
    is_listing = "list" in parsed or not parsed.positionals
    for code in sorted(meanings) if is_listing else _parse_codes(parsed.positionals):
        name, text = meanings.get(code) or fallback(code)
        if output.is_xml:
            element = output.add_element("result-code", code=str(code), description=text)
            if "name" in parsed:
                element.set("name", name)
        elif is_listing:
            output.print_line(f"{code:5d}: {name:<26s}  {text}" if "name" in parsed else f"{code:5d}: {text}")
        else:
            output.print_line(f"{name} - {text}" if "name" in parsed else text)
    return 0


def _parse_codes(args: list[str]) -> list[int]:
    codes = []
    for arg in args:
        digits = arg.removeprefix("-")
        if not (digits.isascii() and digits.isdecimal() and len(digits) < 10):
            raise CommandFailed(
                Exit.USAGE, f"'{arg}' is not an error code: it must be a whole number of up to 9 digits"
            )
        codes.append(int(arg))
    return codes


# The name (without its prefix) and description of the return codes -1001, -1002, and so on.
_PACEMAKER_CODES = (
    ("error", "Error"),
    ("unknown_format", "Unknown output format"),
    ("bad_nvpair", "Bad name/value pair given"),
    ("already", "Already in requested state"),
    ("node_unknown", "Node not found"),
    ("multiple", "Resource active on multiple nodes"),
    ("cib_corrupt", "Could not parse on-disk configuration"),
    ("cib_save", "Could not save new configuration to disk"),
    ("cib_backup", "Could not archive previous configuration"),
    ("cib_modified", "On-disk configuration was manually modified"),
    ("diff_resync", "Application of update diff failed, requesting full refresh"),
    ("diff_failed", "Application of update diff failed"),
    ("old_data", "Update was older than existing configuration"),
    ("transform_failed", "Schema transform failed"),
    ("schema_unchanged", "Schema is already the latest available"),
    ("schema_validation", "Update does not conform to the configured schema"),
    ("no_quorum", "Operation requires quorum"),
    ("ipc_unauthorized", "IPC server is blocked by unauthorized process"),
    ("ipc_unresponsive", "IPC server is unresponsive"),
    ("ipc_pid_only", "IPC server process is active but not accepting connections"),
    ("op_unsatisfied", "Not applicable under current conditions"),
    ("undetermined", "Result undetermined"),
    ("before_range", "Result occurs before given range"),
    ("within_range", "Result occurs within given range"),
    ("after_range", "Result occurs after given range"),
    ("no_output", "Output message produced no output"),
    ("no_input", "Input file not available"),
    ("underflow", "Value too small to be stored in data type"),
    ("dot_error", "Error writing dot(1) file"),
    ("graph_error", "Error writing graph file"),
    ("invalid_transition", "Cluster simulation produced invalid transition"),
    ("unpack_error", "Unable to parse CIB XML"),
    ("duplicate_id", "Two or more XML elements have the same ID"),
    ("disabled", "Disabled"),
    ("bad_input", "Bad input value provided"),
    ("bad_xml_patch", "Bad XML patch format"),
    ("no_transaction", "No active transaction found"),
    ("ns_resolution", "Nameserver resolution error"),
    ("compression", "Compression/decompression error"),
    ("no_dc", "DC is not yet elected"),
    ("ipc_more", "More IPC message fragments to send"),
    ("cs_internal", "Internal corosync error"),
    ("digest_mismatch", "Digest does not match expected value"),
)
# The legacy codes, mapped to the names above. There is no code 211.
_LEGACY_CODES = {
    202: "no_quorum",
    203: "schema_validation",
    204: "transform_failed",
    205: "old_data",
    206: "diff_failed",
    207: "diff_resync",
    208: "cib_modified",
    209: "cib_backup",
    210: "cib_save",
    212: "cib_corrupt",
    213: "multiple",
    214: "node_unknown",
    215: "already",
    216: "bad_nvpair",
    217: "unknown_format",
}
# The errno values for which Pacemaker has no name, and which it omits from its list.
_UNNAMED_ERRNOS = frozenset(
    {
        "ELNRNG",
        "ENOCSI",
        "ENOANO",
        "EBFONT",
        "EADV",
        "ESRMNT",
        "EDOTDOT",
        "ETOOMANYREFS",
        "ENOTNAM",
        "ENAVAIL",
        "EOWNERDEAD",
        "ENOTRECOVERABLE",
        "ERFKILL",
        "EHWPOISON",
    }
)

_Meanings = dict[int, tuple[str, str]]  # code -> (name, description)


def _errno_meanings() -> _Meanings:
    names = {**errno.errorcode, errno.EOPNOTSUPP: "EOPNOTSUPP"}
    return {0: ("pcmk_rc_ok", "OK")} | {
        code: (name, os.strerror(code)) for code, name in names.items() if name not in _UNNAMED_ERRNOS
    }


def _legacy_meanings() -> _Meanings:
    texts = dict(_PACEMAKER_CODES)
    return {201: ("pcmk_err_generic", texts["error"])} | {
        code: (f"pcmk_err_{name}", texts[name]) for code, name in _LEGACY_CODES.items()
    }


_EXIT_MEANINGS: _Meanings = {code: (exit_name(code), text) for code, text in EXIT_DESCRIPTIONS.items()}
_RETURN_MEANINGS: _Meanings = _errno_meanings() | {
    -1001 - index: (f"pcmk_rc_{name}", text) for index, (name, text) in enumerate(_PACEMAKER_CODES)
}
# option -> (the known codes, the fallback for other codes); "" stands for legacy codes
_MEANINGS_BY_OPTION: dict[str, tuple[_Meanings, Callable[[int], tuple[str, str]]]] = {
    "exit": (_EXIT_MEANINGS, lambda code: (exit_name(code), exit_description(code))),
    "rc": (_RETURN_MEANINGS, lambda code: ("Unknown", os.strerror(code) if code > 0 else "Error")),
    "": (
        _errno_meanings() | _legacy_meanings(),
        lambda code: _legacy_meaning(-code) if code < 0 else ("Unknown", os.strerror(code)),
    ),
}


def _legacy_meaning(code: int) -> tuple[str, str]:
    """Return the name and description of a legacy code, given as a positive number. The legacy functions return it
    negated.
    """
    return _MEANINGS_BY_OPTION[""][0].get(code) or ("Unknown", os.strerror(code))
