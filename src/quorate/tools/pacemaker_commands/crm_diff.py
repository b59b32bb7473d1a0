"""crm_diff: compute the patchset between two configurations, or apply a patchset to a configuration."""

from __future__ import annotations

from quorate.model.cib import Cib, CibError, apply_patchset, create_patchset, parse_fragment

from ..command_line.options import APPLICATION_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import serialize

TABLE = OptionTable(
    "crm_diff",
    "Compare two Pacemaker configurations (in XML format) to produce a custom diff-like output, or apply "
    "such an output as a patch",
    (
        opt("o original", "XML is contained in the named file (- for stdin)", "FILE", group="Original XML"),
        opt("O original-string", "XML is contained in the supplied string", "STRING", group="Original XML"),
        opt(
            "n new",
            "Compare the original XML to the contents of the named file (- for stdin)",
            "FILE",
            group="Operation",
        ),
        opt(
            "N new-string",
            "Compare the original XML with the contents of the supplied string",
            "STRING",
            group="Operation",
        ),
        opt(
            "p patch",
            "Patch the original XML with the contents of the named file (- for stdin)",
            "FILE",
            group="Operation",
        ),
        opt("c cib", "Compare/patch the inputs as a CIB (includes versions details)", group="Additional Options"),
        opt("s stdin", "Read from standard input what is not given otherwise", group="Additional Options"),
        opt("u no-version", "Generate the difference without versions details", group="Additional Options"),
        *APPLICATION_OPTIONS,
    ),
)


_INPUT_LABELS = {"original": "first XML fragment", "new": "second XML fragment", "patch": "second XML fragment"}


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    if "cib" in parsed and "no-version" in parsed:
        raise CommandFailed(Exit.USAGE, "-u/--no-version incompatible with -c/--cib")
    original = _read_cib(call, parsed, "original", "Could not parse the first XML fragment")
    if "patch" in parsed:
        if "no-version" in parsed:
            call.print_error("warning: -u/--no-version ignored with -p/--patch")
        return _apply_patch(call, original, _read_input(call, parsed, "patch"), versioned="cib" in parsed)
    new_cib = _read_cib(call, parsed, "new", "Could not parse the second XML fragment")
    omit_version = "no-version" in parsed
    if omit_version:  # make the versions equal, so that they do not count as a difference
        for name in ("admin_epoch", "epoch", "num_updates"):
            if (value := original.root.get(name)) is not None:
                new_cib.root.set(name, value)
    patchset = parse_fragment(create_patchset(original, new_cib, with_digest="cib" in parsed, all_moves=True))
    if patchset.find("change") is None:
        return 0
    if omit_version and (version := patchset.find("version")) is not None:
        patchset.remove(version)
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
        raise CommandFailed(
            Exit.DATAERR, f"Could not parse the {_INPUT_LABELS[option]}: give it with --{option} or --{option}-string"
        )
    try:
        return call.read_file(name)
    except OSError as error:
        raise CommandFailed(
            Exit.DATAERR, f"Could not parse the {_INPUT_LABELS[option]}: {name}: {error.strerror or error}"
        ) from None


def _read_cib(call: Invocation, parsed: ParsedArgs, option: str, error_prefix: str) -> Cib:
    try:
        return Cib(parse_fragment(_read_input(call, parsed, option)))
    except CibError as error:
        raise CommandFailed(Exit.DATAERR, f"{error_prefix} ({error})") from None


def _apply_patch(call: Invocation, original: Cib, patchset_xml: bytes, *, versioned: bool) -> int:
    outcome = apply_patchset(original, patchset_xml, check_version=versioned, adopt_target_version=False)
    if outcome.rc:
        raise CommandFailed(outcome.rc, f"Could not apply patch: {outcome.message}")
    call.out.write(original.serialize(pretty=True).decode())
    return 0
