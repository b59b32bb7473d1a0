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
    is_versioned, ignores_version = "cib" in parsed, "no-version" in parsed
    if is_versioned and ignores_version:
        raise CommandFailed(Exit.USAGE, "--cib checks the versions that --no-version leaves out: give only one of them")
    original = _read_cib(call, parsed, "original")
    if "patch" in parsed:
        if ignores_version:
            call.print_error("warning: --no-version affects only a comparison, and not --patch")
        return _apply_patch(call, original, _read_input(call, parsed, "patch"), versioned=is_versioned)
    new = _read_cib(call, parsed, "new")
    if ignores_version:
        new.root.attrib.update({name: value for name, value in original.root.items() if name in _VERSION_COUNTERS})
    patchset = parse_fragment(create_patchset(original, new, with_digest=is_versioned, all_moves=True))
    if not (changes := patchset.findall("change")):
        return 0
    if ignores_version:
        patchset[:] = changes
    call.out.write(serialize(patchset))
    return Exit.ERROR  # like diff(1), exit with 1 if there is a difference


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


def _apply_patch(call: Invocation, original: Cib, patchset_xml: bytes, *, versioned: bool) -> int:
    outcome = apply_patchset(original, patchset_xml, check_version=versioned, adopt_target_version=False)
    if outcome.rc:
        raise CommandFailed(outcome.rc, f"The patchset does not fit: {outcome.message}")
    call.out.write(original.serialize(pretty=True).decode())
    return 0
