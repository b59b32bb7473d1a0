# Derived from Pacemaker (crm_diff.c): main.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""crm_diff: compute the patchset between two configurations, or apply a patchset to a configuration."""

from __future__ import annotations

from quorate.model.cib import Cib, CibError, apply_patchset, create_patchset, parse_fragment

from ..command_line.options import (
    APPLICATION_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import serialize

_VERSION_COUNTERS = ("admin_epoch", "epoch", "num_updates")

TABLE = OptionTable(
    "crm_diff",
    "Turn the difference between two CIB files into a patchset, or apply one",
    (
        *option_group(
            "The starting point",
            opt("o original", "Start from the CIB in FILE.", "FILE"),
            opt("O original-string", "Start from the CIB in this argument.", "XML"),
        ),
        *option_group(
            "What to print",
            opt("n new", "Print the patchset that leads to the CIB in FILE.", "FILE"),
            opt("N new-string", "Print the patchset that leads to the CIB in this argument.", "XML"),
            opt("p patch", "Print the CIB that results from the patchset in FILE.", "FILE"),
            opt("s stdin", "Take the one document that no option supplies from a pipe."),
        ),
        *option_group(
            "Version numbers",
            opt("c cib", "Add a checksum to the patchset. With --patch, refuse a patchset made for another version."),
            opt(
                "u no-version",
                "Disregard admin_epoch, epoch and num_updates, so that the patchset also fits a CIB that has changed "
                "since.",
            ),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="--original FILE --new FILE|--patch FILE [OPTION ...]",
    description="The result is printed; no file and no cluster is changed. A comparison exits with 1 if it finds a "
    "difference. Any FILE may be - for standard input.",
    examples=(
        Example(
            "Save your edits in a form that `cibadmin --patch` takes",
            "crm_diff --original old.xml --new new.xml --no-version > patch.xml",
        ),
        Example("See what the patchset makes of a file", "crm_diff --original old.xml --patch patch.xml"),
    ),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    if "cib" in parsed and "no-version" in parsed:
        raise CommandFailed(Exit.USAGE, "--cib checks the versions that --no-version leaves out: give only one of them")
    print_result = _print_patched_cib if "patch" in parsed else _print_patchset
    return print_result(call, parsed, _read_cib(call, parsed, "original"))


def _print_patchset(call: Invocation, parsed: ParsedArgs, original: Cib) -> int:
    """Print what leads from `original` to the new CIB. Like diff(1), return 1 if that is anything."""
    new = _read_cib(call, parsed, "new")
    if "no-version" in parsed:  # Equal counters cause no change.
        new.root.attrib.update({name: value for name, value in original.root.items() if name in _VERSION_COUNTERS})
    patchset = parse_fragment(create_patchset(original, new, with_digest="cib" in parsed, all_moves=True))
    if patchset.find("change") is None:
        return 0
    if "no-version" in parsed:
        patchset[:] = patchset.findall("change")
    call.out.write(serialize(patchset))
    return Exit.ERROR


def _print_patched_cib(call: Invocation, parsed: ParsedArgs, original: Cib) -> int:
    if "no-version" in parsed:
        call.print_error("warning: --no-version affects only a comparison, and not --patch")
    patchset = _read_input(call, parsed, "patch")
    outcome = apply_patchset(original, patchset, check_version="cib" in parsed, adopt_target_version=False)
    if outcome.rc:
        raise CommandFailed(outcome.rc, f"The patchset does not fit: {outcome.message}")
    call.out.write(original.serialize(pretty=True).decode())
    return 0


def _read_input(call: Invocation, parsed: ParsedArgs, option: str) -> bytes:
    text = parsed.get(f"{option}-string")
    if text is not None:
        return text.encode(errors="surrogateescape")
    name = parsed.get(option)
    if name is None:
        if "stdin" in parsed:
            return call.read_input()
        raise CommandFailed(Exit.DATAERR, f"A document is missing: give it with --{option} or --{option}-string")
    try:
        return call.read_file(name)
    except OSError as error:
        raise CommandFailed(Exit.DATAERR, f"Cannot read --{option} {name}: {error.strerror or error}") from None


def _read_cib(call: Invocation, parsed: ParsedArgs, option: str) -> Cib:
    try:
        return Cib(parse_fragment(_read_input(call, parsed, option)))
    except CibError as error:
        raise CommandFailed(Exit.DATAERR, f"No usable XML in --{option}: {error}") from None
