"""A report as files: what each node sent, all logs in one time line, what stands out, and where to look first."""

from __future__ import annotations

import io
import os
import re
import tarfile
import time
from collections import Counter
from collections.abc import Mapping, Sequence

from .material import MASKED_NAMES, masked_names, timeline

FINDINGS_MAX = 2000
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
    """Name -> content of the whole report. `problems`: nodes that sent nothing, and why."""
    files: Files = {f"{node}/{name}": data for node, parts in nodes.items() for name, data in parts.items()}
    for node, problem in problems.items():
        files[f"{node}/MISSING.txt"] = f"{node} sent nothing: {problem}\n".encode()
    logs = {node: parts.get("log.txt", b"").decode(errors="replace") for node, parts in nodes.items()}
    lines = timeline(logs)
    files["log.txt"] = "".join(f"{line}\n" for _, _, line in lines).encode()
    wanted = re.compile("|".join((*ANALYSIS_DEFAULT, *patterns)))
    found = [line for _, _, line in lines if wanted.search(line)]
    files["analysis.txt"] = _analysis(nodes, problems, found).encode()
    files["report.txt"] = (
        f"Report of {_when(since)} to {_when(until)}, made on {made_on}.\n"
        f"Nodes: {', '.join(sorted(nodes)) or 'none'}\n"
        + "".join(f"Missing: {node} ({problem})\n" for node, problem in sorted(problems.items()))
        + "\nlog.txt       the logs of all nodes in one time line\nanalysis.txt  what stands out in it, and differences between nodes\n"
        "NODE/         what each node knew: its log, CIB, crm_mon, settings, the scheduler's inputs (pengine/)\n"
        "              and its recording: `quorate replay REPORT --at TIME` shows what it knew at a moment\n\n"
        f"{masked(nodes)}\nValues whose names speak of a password, a pass phrase, a key or a token are replaced by ******. "
        "Look through it before you send it anyway.\n"
    ).encode()
    return files


def masked(nodes: Mapping[str, Mapping[str, bytes]]) -> str:
    """What was left out on all nodes together, in one sentence: names and how often, never values."""
    found: Counter[str] = Counter()
    silent = []
    for node, parts in sorted(nodes.items()):
        names = masked_names(parts)
        if names is None:
            silent.append(node)
        else:
            found.update(names)
    text = ", ".join(f"{name} ({number})" for name, number in sorted(found.most_common(NAMES_SHOWN)))
    if len(found) > NAMES_SHOWN:
        text += f", and {len(found) - NAMES_SHOWN} more names (NODE/{MASKED_NAMES})"
    return f"Masked values: {text or 'none'}" + (f"; unknown of {', '.join(silent)}" if silent else "")


def _analysis(nodes: Mapping[str, Mapping[str, bytes]], problems: Mapping[str, str], found: list[str]) -> str:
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
        f"\n{len(found)} lines of the logs stand out"
        + (f"; the first {FINDINGS_MAX}:" if len(found) > FINDINGS_MAX else ":")
    )
    return "\n".join([*text, *found[:FINDINGS_MAX]]) + "\n"


def _when(at: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(at))


def write_directory(path: str, files: Files) -> None:
    """Write the files into a new directory. Raises OSError (FileExistsError when there is such a directory)."""
    os.mkdir(path, 0o700)
    for name, data in sorted(files.items()):
        place = os.path.join(path, name)
        os.makedirs(os.path.dirname(place), mode=0o700, exist_ok=True)
        with open(place, "xb") as file:
            file.write(data)


def write_archive(path: str, files: Files, at: int) -> None:
    """`path` ends in .tar.bz2; for its owner only. Raises OSError."""
    top = os.path.basename(path).removesuffix(".tar.bz2")
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w:bz2") as archive:
        for name, data in sorted(files.items()):
            entry = tarfile.TarInfo(f"{top}/{name}")
            entry.size, entry.mtime, entry.mode = len(data), at, 0o600
            archive.addfile(entry, io.BytesIO(data))
