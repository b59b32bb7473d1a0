"""crm_verify: check a configuration for errors and for inadvisable settings."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import find_unclean_nodes
from quorate.diagnosis.doctor import format_dangerous_settings
from quorate.model.cib import Cib, CibError, validate
from quorate.model.cib.acl import unsupported_xpaths
from quorate.model.fencing.advice import fencing_findings
from quorate.model.options.lookup import overruled_option_warnings, truncation_warnings
from quorate.model.reports import Severity
from quorate.model.text.escaping import escape_one_line, invisible_character_names
from quorate.model.words import in_words

from ..backends import open_backend
from ..command_line.options import (
    OUTPUT_GROUP,
    OUTPUT_OPTIONS,
    VERSION_OPTION,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..commands.retired import find_obsolete_settings
from ..commands.shared_addresses import SHARED_AGENT, cloned_addresses, format_problem
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output

# Scheduler messages that describe the cluster's current state rather than its configuration. They are not reported.
_RUNTIME_CODES = frozenset(("cannot-fence", "no-integrity", "no-quorum-fencing", "shutdown-blocked", "node-state"))
# "constraint-node": a location constraint names an unknown node. That is only a notice, because the node may join
# later. "plan-cycle" depends on the present state, so it must not fail a check of the configuration. The others
# concern configurations that work, and that pass Pacemaker's check.
_NOTICE_CODES = frozenset(("constraint-node", "plan-cycle", "clone-notify", "optional-loop", "order-waived"))
TABLE = OptionTable(
    "crm_verify",
    "Find mistakes in a configuration before they affect a service",
    (
        *option_group(
            "Which CIB",
            opt("L live-check", "Examine the cluster's, or the one that CIB_file or CIB_shadow selects."),
            opt("x xml-file", "Examine the whole CIB that FILE holds.", "FILE"),
            opt("X xml-text", "Examine the whole CIB in this argument.", "XML"),
            opt("p xml-pipe", "Examine a whole CIB that is piped in."),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("V verbose", "List each error, warning and notice. Without this, you get only the verdict."),
            opt("Q quiet", "Leave out the findings and the verdict, so that only the exit code answers."),
            opt("S save-xml", "Keep a copy of the examined CIB in FILE, whatever the verdict.", "FILE"),
        ),
        *OUTPUT_OPTIONS,
        VERSION_OPTION,
    ),
    usage="SOURCE [OPTION ...]",
    description="The CIB is validated, and then the scheduler is tried on it. Any error or warning gives exit code "
    "78. Notices, such as advice on fencing, leave it at 0.",
    examples=(
        Example("List what is wrong or risky in the cluster's configuration", "crm_verify --live-check --verbose"),
        Example("Examine a file before you load it", "crm_verify --xml-file new.xml --verbose"),
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    data = _read_source(call, parsed)
    if (name := parsed.get("save-xml")) is not None:
        with open(call.resolve_path(name), "wb") as file:
            file.write(data)
    errors, warnings, notices = verify_cib(data, call.now())
    is_quiet, is_verbose = "quiet" in parsed, "verbose" in parsed
    show_findings = is_verbose and not is_quiet
    for level, texts in (
        ("error", errors if show_findings or output.is_xml else []),
        ("warning", warnings if show_findings or output.is_xml else []),
        ("notice", notices if show_findings else []),
    ):
        for text in texts:
            output.record_error(f"{level}: {text}") if output.is_xml else call.print_error(f"{level}: {text}")
    if not errors and not warnings:
        return 0
    summary = "The configuration has errors" if errors else "The configuration has warnings, but no errors"
    hint = "" if is_verbose or output.is_xml else " (-V may provide more detail)"
    raise CommandFailed(Exit.CONFIG, "" if is_quiet else summary + hint)


def _read_source(call: Invocation, parsed: ParsedArgs) -> bytes:
    if (name := parsed.get("xml-file")) is not None:
        try:
            return call.read_file(name)
        except OSError as error:
            raise CommandFailed(Exit.ERROR, f"Cannot read {name}: {error.strerror or error}") from None
    if (text := parsed.get("xml-text")) is not None:
        return text.encode(errors="surrogateescape")
    if "xml-pipe" in parsed:
        data = call.read_input()
        if not data.strip():
            raise CommandFailed(Exit.ERROR, "--xml-pipe got no input")
        return data
    if "live-check" not in parsed:
        raise CommandFailed(Exit.ERROR, "Say which CIB to examine: --live-check, --xml-file, --xml-text or --xml-pipe")
    with closing(open_backend(call)) as backend:
        return backend.cib().serialize()


def verify_cib(data: bytes, now: int) -> tuple[list[str], list[str], list[str]]:
    """Return the errors, warnings and notices for a CIB.

    The document is validated first. If it has no errors, the scheduler is run on it and its messages are added.
    """
    try:
        cib = Cib.parse(data)
    except CibError as error:
        return [str(error)], [], []
    errors: list[str] = []
    warnings: list[str] = []
    notices: list[str] = []
    for report in validate(cib):
        (errors if report.severity is Severity.ERROR else warnings).append(str(report))
    for finding in find_obsolete_settings(cib.root):
        (errors if finding.is_error else warnings).append(finding.text)
    warnings += map(str, overruled_option_warnings(cib.root))
    warnings += [f"{id}: {in_words(problem)}" for id, problem in unsupported_xpaths(cib.configuration)]
    if not errors:
        decisions = schedule(cib.root, now)
        cluster = decisions.cluster
        for message in decisions.messages:
            if message.code in _RUNTIME_CODES or message.level == "info":
                continue
            prefix = f"{message.object_id}: " if message.object_id and message.object_id not in message.text else ""
            same_level_texts = (
                errors if message.level == "error" else notices if message.code in _NOTICE_CODES else warnings
            )
            if (text := f"{prefix}{message.text}") not in same_level_texts:
                same_level_texts.append(text)
        notices += dict.fromkeys(in_words(notice) for notice in truncation_warnings(cib.configuration))
        notices += _invisible_character_notices(cib)
        notices += (f"{format_problem(address)}; use {SHARED_AGENT}" for address in cloned_addresses(cib.configuration))
        notices += map(in_words, fencing_findings(cib, now))
        notices += format_dangerous_settings(cib, now)
        # without a status section, the nodes' state is unknown
        if etree.fromstring(data).find("status") is not None:
            warnings += [f"Node {node.name} is unclean" for node in find_unclean_nodes(decisions)]
        warnings += [
            f"Resource {rsc.id} is active but no longer configured"
            for rsc in cluster.resources
            if rsc.removed and rsc.running_on
        ]
    return errors, warnings, notices


def _invisible_character_notices(cib: Cib) -> Iterator[str]:
    """Yield a notice for each value that contains invisible characters, such as a pasted zero-width space.

    An agent would treat such a character as part of an address or a path.
    """
    for pair in cib.configuration.iter("nvpair"):
        if names := invisible_character_names(pair.get("value") or ""):
            yield escape_one_line(
                f"{pair.get('id')}: nobody can see {', '.join(names)} in the value of {pair.get('name')}"
            )
