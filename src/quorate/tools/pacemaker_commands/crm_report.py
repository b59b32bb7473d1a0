"""crm_report: collect diagnostic data from all nodes into one archive.

Each node collects its own data and sends it over the cluster's own channel. An offline node is listed as missing in the
report. If the cluster is not running, the report contains only this node's data. Values that look like secrets are
masked on the node that collects them.
"""

from __future__ import annotations

import io
import os
import platform
import re
import tarfile
import time
from collections import Counter
from collections.abc import Mapping, Sequence

from quorate.base.locations import config_file
from quorate.model.files import is_below
from quorate.model.messages import peer_requests
from quorate.model.untrusted import decode_msgpack
from quorate.tools.report import collection
from quorate.tools.report.collection import MASKED_NAMES, masked_names, timeline
from quorate.tools.times import parse_time

from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..masks import MaskError
from ..options import APPLICATION_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..peer_requests import ask_peers
from . import execute

# The files of a report: each node's data, all logs merged by time, an analysis of notable lines, and a guide to the
# contents.


FINDINGS_MAX = 2000  # the most notable log lines that analysis.txt lists
NAMES_SHOWN = 30
ANALYSIS_DEFAULT = (r"\bcritical\b", r"\berror\b", "CRIT:", "ERROR:")
Files = dict[str, bytes]


def assemble(
    nodes: Mapping[str, Mapping[str, bytes]],
    problems: Mapping[str, str],
    *,
    since: int,
    until: int,
    made_on: str,
    patterns: Sequence[str] = (),
) -> Files:
    """Return the files of the whole report, as a mapping from name to content.

    `problems` maps each node that sent nothing to the reason.
    """
    files: Files = {f"{node}/{name}": data for node, parts in nodes.items() for name, data in parts.items()}
    for node, problem in problems.items():
        files[f"{node}/MISSING.txt"] = f"{node} sent nothing: {problem}\n".encode()
    logs = {node: parts.get("log.txt", b"").decode(errors="replace") for node, parts in nodes.items()}
    lines = timeline(logs)
    files["log.txt"] = "".join(f"{line}\n" for _, _, line in lines).encode()
    notable_pattern = re.compile("|".join((*ANALYSIS_DEFAULT, *patterns)))
    findings = [line for _, _, line in lines if notable_pattern.search(line)]
    files["analysis.txt"] = _format_analysis(nodes, problems, findings).encode()
    files["report.txt"] = (
        f"Report of {_format_time(since)} to {_format_time(until)}, made on {made_on}.\n"
        f"Nodes: {', '.join(sorted(nodes)) or 'none'}\n"
        + "".join(f"Missing: {node} ({problem})\n" for node, problem in sorted(problems.items()))
        + "\nlog.txt       the logs of all nodes in one timeline\nanalysis.txt  what stands out in it, and differences between nodes\n"
        "NODE/         what each node knew: its log, CIB, crm_mon, settings, the scheduler's inputs (pengine/)\n"
        "              and its recording: `quorate replay REPORT --at TIME` shows what it knew at a moment\n\n"
        f"{format_masked_summary(nodes)}\nValues whose names suggest a password, a pass phrase, a key or a token are replaced by ******. "
        "Still, review the report before you send it.\n"
    ).encode()
    return files


def format_masked_summary(nodes: Mapping[str, Mapping[str, bytes]]) -> str:
    """Summarize in one line which names were masked on all nodes, and how often. The values are never included."""
    counts: Counter[str] = Counter()
    unreported = []
    for node, parts in sorted(nodes.items()):
        names = masked_names(parts)
        if names is None:
            unreported.append(node)
        else:
            counts.update(names)
    text = ", ".join(f"{name} ({number})" for name, number in sorted(counts.most_common(NAMES_SHOWN)))
    if len(counts) > NAMES_SHOWN:
        text += f", and {len(counts) - NAMES_SHOWN} more names (NODE/{MASKED_NAMES})"
    return f"Masked values: {text or 'none'}" + (f"; unknown for {', '.join(unreported)}" if unreported else "")


def _format_analysis(nodes: Mapping[str, Mapping[str, bytes]], problems: Mapping[str, str], findings: list[str]) -> str:
    text = [f"{node} sent nothing: {problem}" for node, problem in sorted(problems.items())]
    for part in ("cib.xml", "members.txt", "crm_verify.txt"):
        versions: dict[bytes, list[str]] = {}
        for node in sorted(nodes):
            versions.setdefault(nodes[node].get(part, b""), []).append(node)
        if len(versions) > 1:
            text.append(f"{part} differs: " + " | ".join(", ".join(names) for names in versions.values()))
        elif nodes:
            text.append(f"{part} is the same on all nodes")
    text.append(
        f"\n{len(findings)} lines of the logs stand out"
        + (f"; the first {FINDINGS_MAX}:" if len(findings) > FINDINGS_MAX else ":")
    )
    return "\n".join([*text, *findings[:FINDINGS_MAX]]) + "\n"


def _format_time(at: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(at))


def _write_directory(path: str, files: Files) -> None:
    """Write the files into a new directory. Raises OSError (FileExistsError if the directory exists)."""
    os.mkdir(path, 0o700)
    for name, data in sorted(files.items()):
        file_path = os.path.join(path, name)
        os.makedirs(os.path.dirname(file_path), mode=0o700, exist_ok=True)
        with open(file_path, "xb") as file:
            file.write(data)


def write_archive(path: str, files: Files, at: int) -> None:
    """Write the files to a new archive that only its owner can read. `path` must end in .tar.bz2. Raises OSError."""
    top = os.path.basename(path).removesuffix(".tar.bz2")
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w:bz2") as archive:
        for name, data in sorted(files.items()):
            entry = tarfile.TarInfo(f"{top}/{name}")
            entry.size, entry.mtime, entry.mode = len(data), at, 0o600
            archive.addfile(entry, io.BytesIO(data))


COLLECT_TIMEOUT_SECONDS = 120.0
TABLE = OptionTable(
    "crm_report",
    "Create archive of everything needed when reporting cluster problems",
    (
        opt(
            "f from",
            "time prior to problems beginning (as 2026-11-21 13:05:00, 13:05, yesterday 18:00, or a span before now as 2h)",
            "TIME",
        ),
        opt("t to", "time at which all problems were resolved (default: now)", "TIME"),
        opt("n nodes", "only these nodes (may be given several times)", "NODES"),
        opt("M", "do not collect the nodes' logs"),
        opt("l logfile", "log file to collect on every node, in addition (may be given several times)", "FILE"),
        opt("p", "regular expression for names whose values are masked, in addition", "PATT"),
        opt("L", "regular expression for lines of the logs that stand out, in addition", "PATT"),
        opt("S single-node", "only this node"),
        opt("d as-directory", "leave the result as a directory instead of an archive"),
        opt("dest", "directory or file name of the result, without its extension", "DEST"),
        opt("Q quiet", "print the name of the result only"),
        opt("c cluster", "ignored: there is one kind of cluster", "TYPE", hidden=True),
        opt("C corosync", "ignored", hidden=True),
        opt("u user", "ignored: nothing is done by ssh", "USER", hidden=True),
        opt("e rsh", "ignored: nothing is done by ssh", "COMMAND", hidden=True),
        opt("D max-depth", "ignored", "N", hidden=True),
        opt("sos-mode", "as --single-node --as-directory", hidden=True),
        *APPLICATION_OPTIONS,
    ),
    usage="--from TIME [options] [DEST]",
    notes="Examples:\n  crm_report -f '2026-11-21 13:05:00' -t '2026-11-21 14:00:00' outage\n  crm_report -f 2h",
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    now = call.wall()
    from_text = parsed.get("from")
    if from_text is None:
        raise CommandFailed(Exit.USAGE, "specify the start time (--from '2026-11-21 13:05:00', or 2h for the last two hours)")
    try:
        since, until = parse_time(from_text, now), parse_time(parsed.text("to", "now"), now)
        for pattern in parsed.all("L"):
            re.compile(pattern)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None
    except re.error as error:
        raise CommandFailed(Exit.USAGE, f"-L {parsed.text('L')!r} is not a regular expression: {error}") from None
    if since > until:
        raise CommandFailed(Exit.USAGE, "the end time is before the start time")
    path = _destination(call, parsed, now)
    request = peer_requests.Collect(
        since=since,
        until=until,
        masks=tuple(parsed.all("p")),
        logs=tuple(parsed.all("logfile")),
        parts=_WITHOUT_LOGS if "M" in parsed else (),
    )
    nodes, problems, made_on = _gather(call, parsed, request)
    files = assemble(nodes, problems, since=since, until=until, made_on=made_on, patterns=parsed.all("L"))
    if path.endswith(".tar.bz2"):
        write_archive(path, files, int(now))
    else:
        _write_directory(path, files)
    for node, problem in sorted(problems.items()):
        call.error(f"crm_report: {node} is missing: {problem}")
    if "quiet" not in parsed:
        call.error(f"crm_report: {format_masked_summary(nodes)}")
    call.print(path if "quiet" in parsed else f"The report of {', '.join(sorted(nodes))} is {path}")
    return 0


# The parts of a report that are still collected with -M (no node logs).
_WITHOUT_LOGS = (
    "changes",
    "cib",
    "quorate",
    "system",
    "crm_",
    "fencing",
    "members",
    "addresses",
    "processes",
    "disks",
    "pengine",
    "logs/",
    "masked",
)


def _destination(call: Invocation, parsed: ParsedArgs, now: float) -> str:
    """Return the path of the report, which must not exist yet. This is checked before anything is collected. Raises
    CommandFailed(73).
    """
    name = parsed.get("dest") or (parsed.words[0] if parsed.words else "")
    if not name or os.path.isdir(call.path(name)):
        name = os.path.join(name, time.strftime("quorate-%Y-%m-%d-%H%M%S", time.localtime(now)))
    path = call.path(name)
    if "as-directory" not in parsed and "sos-mode" not in parsed:
        path = path.removesuffix(".tar.bz2") + ".tar.bz2"
    if os.path.lexists(path):
        raise CommandFailed(Exit.CANTCREAT, f"{path} exists already; name another with --dest")
    if not os.path.isdir(os.path.dirname(path)):
        raise CommandFailed(Exit.CANTCREAT, f"{os.path.dirname(path)} is not a directory")
    return path


def _gather(
    call: Invocation, parsed: ParsedArgs, request: peer_requests.Collect
) -> tuple[dict[str, dict[str, bytes]], dict[str, str], str]:
    """Collect the data of the selected nodes.

    Return the files of each node, the reason for each missing node, and the name of the local node.
    """
    selected_nodes = tuple(name for text in parsed.all("nodes") for name in text.split()) or None
    if "single-node" in parsed or "sos-mode" in parsed:
        return *_collect_locally(call, request), _own_name(call)
    try:
        outcome = ask_peers(call.environ, request, selected_nodes, seconds=COLLECT_TIMEOUT_SECONDS)
    except CommandFailed as failure:
        if failure.code not in (Exit.DISCONNECT, Exit.UNAVAILABLE) or selected_nodes is not None:
            raise
        call.error(f"crm_report: {failure.message}; collecting from this node only")
        return *_collect_locally(call, request), _own_name(call)
    nodes: dict[str, dict[str, bytes]] = {}
    problems: dict[str, str] = {}
    for node, answer in outcome.answers.items():
        if answer.problem:
            problems[node] = answer.problem
            continue
        parts = decode_msgpack(answer.data, dict[str, bytes])
        if (unsafe_name := next((name for name in parts if not is_below(name)), None)) is not None:
            problems[node] = f"it sent {unsafe_name!r}, which is a path outside the report"
        else:
            nodes[node] = parts
    return nodes, problems, outcome.node


def _collect_locally(
    call: Invocation, request: peer_requests.Collect
) -> tuple[dict[str, dict[str, bytes]], dict[str, str]]:
    try:
        return {_own_name(call): collection.collect(config_file(call.environ), request, execute)}, {}
    except MaskError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None


def _own_name(call: Invocation) -> str:
    return collection.name_of(config_file(call.environ)) or platform.node()
