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
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.files import is_contained_path
from quorate.model.masking.masks import MaskError
from quorate.model.messages import peer_requests
from quorate.tools.command_line.times import parse_time
from quorate.tools.report import collection
from quorate.tools.report.collection import MASKED_NAMES_FILE, masked_counts_by_name, merge_logs

from ..cluster.peer_requests import ask_peers
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_GROUP,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import execute

# The files of a report: each node's data, all logs merged by time, an analysis of notable lines, and a guide to the
# contents.


NOTABLE_LINES_MAX = 2000  # the most notable log lines that analysis.txt lists
MASKED_NAMES_SHOWN_MAX = 30
DEFAULT_NOTABLE_PATTERNS = (r"\bcritical\b", r"\berror\b", "CRIT:", "ERROR:")
ContentByFileName = dict[str, bytes]


def assemble_report(
    files_by_node: Mapping[str, Mapping[str, bytes]],
    problems: Mapping[str, str],
    *,
    since: int,
    until: int,
    local_node: str,
    patterns: Sequence[str] = (),
) -> ContentByFileName:
    """Return the files of the whole report, as a mapping from name to content.

    `problems` maps each node that sent nothing to the reason. A node's "recording", which report.txt mentions, is its
    record of events for `quorate replay`.
    """
    files: ContentByFileName = {
        f"{node}/{name}": data for node, node_files in files_by_node.items() for name, data in node_files.items()
    }
    for node, problem in problems.items():
        files[f"{node}/MISSING.txt"] = f"{node} sent nothing: {problem}\n".encode()
    logs = {node: node_files.get("log.txt", b"").decode(errors="replace") for node, node_files in files_by_node.items()}
    lines = merge_logs(logs)
    files["log.txt"] = "".join(f"{line}\n" for _, _, line in lines).encode()
    notable_pattern = re.compile("|".join((*DEFAULT_NOTABLE_PATTERNS, *patterns)))
    notable_lines = [line for _, _, line in lines if notable_pattern.search(line)]
    files["analysis.txt"] = _format_analysis(files_by_node, problems, notable_lines).encode()
    files["report.txt"] = (
        f"Report of {_format_time(since)} to {_format_time(until)}, made on {local_node}.\n"
        f"Nodes: {', '.join(sorted(files_by_node)) or 'none'}\n"
        + "".join(f"Missing: {node} ({problem})\n" for node, problem in sorted(problems.items()))
        + "\nlog.txt       the logs of all nodes in one timeline\nanalysis.txt  what stands out in it, and differences between nodes\n"
        "NODE/         what each node knew: its log, CIB, crm_mon, settings, the scheduler's inputs (pengine/)\n"
        "              and its recording: `quorate replay REPORT --at TIME` shows what it knew at a moment\n\n"
        f"{format_masked_summary(files_by_node)}\nValues whose names suggest a password, a pass phrase, a key or a "
        "token are replaced by ******. "
        "Still, review the report before you send it.\n"
    ).encode()
    return files


def format_masked_summary(files_by_node: Mapping[str, Mapping[str, bytes]]) -> str:
    """Summarize in one line which names were masked on all nodes, and how often. The values are never included."""
    counts: Counter[str] = Counter()
    unreported_nodes = []
    for node, node_files in sorted(files_by_node.items()):
        names = masked_counts_by_name(node_files)
        if names is None:
            unreported_nodes.append(node)
        else:
            counts.update(names)
    text = ", ".join(f"{name} ({number})" for name, number in sorted(counts.most_common(MASKED_NAMES_SHOWN_MAX)))
    if len(counts) > MASKED_NAMES_SHOWN_MAX:
        text += f", and {len(counts) - MASKED_NAMES_SHOWN_MAX} more names (NODE/{MASKED_NAMES_FILE})"
    return f"Masked values: {text or 'none'}" + (
        f"; unknown for {', '.join(unreported_nodes)}" if unreported_nodes else ""
    )


def _format_analysis(
    files_by_node: Mapping[str, Mapping[str, bytes]], problems: Mapping[str, str], notable_lines: list[str]
) -> str:
    lines = [f"{node} sent nothing: {problem}" for node, problem in sorted(problems.items())]
    for file_name in ("cib.xml", "members.txt", "crm_verify.txt"):
        versions: dict[bytes, list[str]] = {}
        for node in sorted(files_by_node):
            versions.setdefault(files_by_node[node].get(file_name, b""), []).append(node)
        if len(versions) > 1:
            lines.append(f"{file_name} differs: " + " | ".join(", ".join(names) for names in versions.values()))
        elif files_by_node:
            lines.append(f"{file_name} is the same on all nodes")
    lines.append(
        f"\n{len(notable_lines)} lines of the logs stand out"
        + (f"; the first {NOTABLE_LINES_MAX}:" if len(notable_lines) > NOTABLE_LINES_MAX else ":")
    )
    return "\n".join([*lines, *notable_lines[:NOTABLE_LINES_MAX]]) + "\n"


def _format_time(timestamp: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(timestamp))


def _write_directory(path: str, files: ContentByFileName) -> None:
    """Write the files into a new directory. Raises OSError (FileExistsError if the directory exists)."""
    os.mkdir(path, 0o700)
    for name, data in sorted(files.items()):
        file_path = os.path.join(path, name)
        os.makedirs(os.path.dirname(file_path), mode=0o700, exist_ok=True)
        with open(file_path, "xb") as file:
            file.write(data)


def write_archive(path: str, files: ContentByFileName, mtime: int) -> None:
    """Write the files to a new archive that only its owner can read. `path` must end in .tar.bz2. Raises OSError."""
    top_directory = os.path.basename(path).removesuffix(".tar.bz2")
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w:bz2") as archive:
        for name, data in sorted(files.items()):
            entry = tarfile.TarInfo(f"{top_directory}/{name}")
            entry.size, entry.mtime, entry.mode = len(data), mtime, 0o600
            archive.addfile(entry, io.BytesIO(data))


COLLECT_TIMEOUT_SECONDS = 120.0
TABLE = OptionTable(
    "crm_report",
    "Gather the logs and state of all nodes, to investigate an incident",
    (
        *option_group(
            "Which period",
            opt(
                "f from",
                "Begin at TIME: '2026-11-21 13:05:00', 13:05, 'yesterday 18:00', or 2h for two hours ago. Every call "
                "needs this.",
                "TIME",
            ),
            opt("t to", "Leave out what happened after TIME. Without it, the period reaches to the present.", "TIME"),
        ),
        *option_group(
            "What to gather",
            opt("n nodes", "Ask just these nodes. Separate them with spaces, or repeat the option.", "NODES"),
            opt("S single-node", "Gather on this machine, without asking any other."),
            opt(
                "l logfile",
                "Fetch FILE from each node too, such as an application's log. Repeat it for more files.",
                "FILE",
            ),
            opt("M", "Leave out the cluster's own logs and recordings."),
            opt("p", "Also mask each value whose name fits REGEX.", "REGEX"),
            opt("L", "Also quote in analysis.txt each log line that fits REGEX.", "REGEX"),
            opt("sos-mode", "Short for --single-node --as-directory.", hidden=True),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt(
                "dest",
                "Write DEST.tar.bz2, which must be new. If DEST is a directory, the report gets a dated name inside "
                "it.",
                "DEST",
            ),
            opt("d as-directory", "Write plain files, and skip the packing."),
            opt("Q quiet", "Print just the report's path, for scripts."),
        ),
        *option_group(
            IGNORED_GROUP,
            opt("c cluster", "The engine is known from quorate.toml.", "TYPE", hidden=True),
            opt("C corosync", "The engine is known from quorate.toml.", hidden=True),
            opt("u user", "Nothing logs in to other nodes.", "USER", hidden=True),
            opt("e rsh", "Nothing logs in to other nodes.", "COMMAND", hidden=True),
            opt("D max-depth", "No directories are searched for logs.", "N", hidden=True),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="--from TIME [OPTION ...] [DEST]",
    description="The nodes send their data over the cluster's own links, without ssh, and mask passwords first. "
    "Begin with analysis.txt in the result.",
    examples=(Example("Pack the last two hours into outage.tar.bz2", "crm_report --from 2h outage"),),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    now = call.wall_clock()
    from_text = parsed.get("from")
    if from_text is None:
        raise CommandFailed(
            Exit.USAGE, "specify the start time (--from '2026-11-21 13:05:00', or 2h for the last two hours)"
        )
    try:
        since, until = parse_time(from_text, now), parse_time(parsed.get_text("to", "now"), now)
        for pattern in parsed.get_all("L"):
            re.compile(pattern)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None
    except re.error as error:
        raise CommandFailed(Exit.USAGE, f"-L {parsed.get_text('L')!r} is not a regular expression: {error}") from None
    if since > until:
        raise CommandFailed(Exit.USAGE, "the end time is before the start time")
    path = _destination(call, parsed, now)
    request = peer_requests.CollectFilesRequest(
        since=since,
        until=until,
        mask_patterns=tuple(parsed.get_all("p")),
        logs=tuple(parsed.get_all("logfile")),
        name_prefixes=_PARTS_WITHOUT_LOGS if "M" in parsed else (),
    )
    files_by_node, problems, local_node = _collect_from_nodes(call, parsed, request)
    files = assemble_report(
        files_by_node, problems, since=since, until=until, local_node=local_node, patterns=parsed.get_all("L")
    )
    if path.endswith(".tar.bz2"):
        write_archive(path, files, int(now))
    else:
        _write_directory(path, files)
    for node, problem in sorted(problems.items()):
        call.print_error(f"crm_report: {node} is missing: {problem}")
    if "quiet" not in parsed:
        call.print_error(f"crm_report: {format_masked_summary(files_by_node)}")
    call.print(path if "quiet" in parsed else f"The report of {', '.join(sorted(files_by_node))} is {path}")
    return 0


# The file name prefixes of the parts that are still collected with -M (no node logs).
_PARTS_WITHOUT_LOGS = (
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
    name = parsed.get("dest") or (parsed.positionals[0] if parsed.positionals else "")
    if not name or os.path.isdir(call.resolve_path(name)):
        name = os.path.join(name, time.strftime("quorate-%Y-%m-%d-%H%M%S", time.localtime(now)))
    path = call.resolve_path(name)
    if "as-directory" not in parsed and "sos-mode" not in parsed:
        path = path.removesuffix(".tar.bz2") + ".tar.bz2"
    if os.path.lexists(path):
        raise CommandFailed(Exit.CANTCREAT, f"{path} exists already; name another with --dest")
    if not os.path.isdir(os.path.dirname(path)):
        raise CommandFailed(Exit.CANTCREAT, f"{os.path.dirname(path)} is not a directory")
    return path


def _collect_from_nodes(
    call: Invocation, parsed: ParsedArgs, request: peer_requests.CollectFilesRequest
) -> tuple[dict[str, dict[str, bytes]], dict[str, str], str]:
    """Collect the data of the selected nodes.

    Return the files of each node, the reason for each missing node, and the name of the local node.
    """
    selected_nodes = tuple(name for text in parsed.get_all("nodes") for name in text.split()) or None
    if "single-node" in parsed or "sos-mode" in parsed:
        return *_collect_locally(call, request), _local_node_name(call)
    try:
        outcome = ask_peers(call.environ, request, selected_nodes, timeout_seconds=COLLECT_TIMEOUT_SECONDS)
    except CommandFailed as failure:
        if failure.code not in (Exit.DISCONNECT, Exit.UNAVAILABLE) or selected_nodes is not None:
            raise
        call.print_error(f"crm_report: {failure.message}; collecting from this node only")
        return *_collect_locally(call, request), _local_node_name(call)
    files_by_node: dict[str, dict[str, bytes]] = {}
    problems: dict[str, str] = {}
    for node, answer in outcome.answers.items():
        if answer.problem:
            problems[node] = answer.problem
            continue
        node_files = decode_msgpack(answer.data, dict[str, bytes])
        if (unsafe_name := next((name for name in node_files if not is_contained_path(name)), None)) is not None:
            problems[node] = f"it sent {unsafe_name!r}, which is a path outside the report"
        else:
            files_by_node[node] = node_files
    return files_by_node, problems, outcome.node


def _collect_locally(
    call: Invocation, request: peer_requests.CollectFilesRequest
) -> tuple[dict[str, dict[str, bytes]], dict[str, str]]:
    try:
        return {_local_node_name(call): collection.collect_node_report(config_file(call.environ), request, execute)}, {}
    except MaskError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None


def _local_node_name(call: Invocation) -> str:
    return collection.local_node_name(config_file(call.environ)) or platform.node()
