"""Input is decoded only through the guarded functions (`model/encoding/decoding`, `cib.parse_fragment`, `kernel`).

These tests find code that bypasses them.
"""

from __future__ import annotations

import ast
import functools
import re
from collections.abc import Callable, Iterator

import pytest

from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
# These read only what their own test machines write.
LEFT_OUT = ("simulation", "lab", "cli/lab.py")
RAW_DECODER = re.compile(
    r"\b(json\.loads?|(json|msgpack)\.decode)\b|from (json|msgspec\.(json|msgpack)) import|Decoder\(.*\)\.decode\b"
)
RAW_XML = re.compile(r"\b(etree|ElementTree)\.(fromstring|XML|parse|iterparse)\((?!etree\.tostring\()")
RAW_TOML = re.compile(r"\b(import|from) tomllib\b|\bmsgspec\.toml\b")
KERNEL_PATH = re.compile(r"""["/](proc|sys)[/"]|cgroup""")
SURROGATES = re.compile(r"fsdecode\(|surrogate(escape|pass)")

EXCEPTIONS: dict[str, dict[str, str]] = {
    "decoder": {
        "model/encoding/decoding.py": "the way",
        "host/agents/resident_program.py": "runs with the standard library alone, and reads only its manager's orders",
        "host/inspector/program.py": "runs with the standard library alone, and reads only its manager's request",
        "base/checks/sandbox_init.py": "runs with the standard library alone, and reads only its caller's task",
        "tools/apply/document.py": "the caller's own file; it needs line numbers and duplicate keys, and catches all errors itself",
    },
    "xml": {
        "model/cib/document.py": "the way",
        **dict.fromkeys(
            (
                "host/arbiters/witness.py",
                "model/agents/__init__.py",
                "tools/backends/offline.py",
                "tools/command_line/cib_text.py",
                "model/masking/masks.py",
                "tools/report/recordings.py",
                "tools/shell/language/parse.py",
            ),
            "has a parser of its own that resolves no entities, and catches its errors",
        ),
        **dict.fromkeys(
            (
                "analysis/proof/pictures.py",
                "console/actions/changes.py",
                "console/actions/trial.py",
                "console/api/reads.py",
                "core/quorum/agreement.py",
                "core/scheduler/__init__.py",
                "host/manager/history.py",
                "model/cib/patchset.py",
                "model/cib/update_marks.py",
                "tools/pacemaker_commands/crm_verify.py",
                "tools/history/reader.py",
                "tools/history/restore.py",
                "tools/monitor/overview.py",
                "tools/shell/configuration.py",
            ),
            "reads what quorate itself has serialized or has parsed before",
        ),
    },
    "toml": {"model/files/toml.py": "the way"},
    "kernel": {},
    "surrogates": {
        **dict.fromkeys(
            ("base/checks/sandbox_init.py", "base/checks/trusted_paths.py"), "must open files by their exact names"
        ),
        "base/kernel.py": "the way",
        "_commit.py": "must find git's files by their exact paths, and imports nothing of quorate",
        "_build.py": "must find the installed package by its exact path",
        "host/web/access.py": "hashes the bytes of a token",
        "model/text/escaping.py": "writes a command's arguments back as they came",
        "store/commands/guardian.py": "puts a path back into an environment",
        **dict.fromkeys(
            (
                "tools/pacemaker_commands/cibadmin.py",
                "tools/pacemaker_commands/crm_diff.py",
                "tools/pacemaker_commands/crm_mon.py",
                "tools/pacemaker_commands/crm_rule.py",
                "tools/pacemaker_commands/crm_verify.py",
                "tools/pacemaker_commands/output.py",
                "tools/server/__init__.py",
                "tools/shell/agents.py",
                "tools/shell/levels/configure_load.py",
                "tools/shell/session.py",
            ),
            "keeps the bytes of a command's own arguments, input and output",
        ),
    },
}


def calls_raw_decoder(source: str) -> bool:
    if not any(word in source for word in ("json", "msgpack", "decoder")):
        return False
    decoders = re.findall(r"\b(\w+)(?:: [^=\n]+)? = msgspec\.\w+\.Decoder\(", source)
    return bool(RAW_DECODER.search(source)) or any(
        re.search(rf"{name}\.decode\(\w", source) for name in (*decoders, "decoder")
    )


def parses_raw_xml(source: str) -> bool:
    return bool(RAW_XML.search(source))


def parses_raw_toml(source: str) -> bool:
    return bool(RAW_TOML.search(source))


def reads_kernel_strictly(source: str) -> bool:
    """Return whether the source reads kernel or program output as text without setting `errors`.

    Kernel output means any file in a module that mentions /proc or /sys.
    """
    knows_kernel = bool(KERNEL_PATH.search(source))
    if "text=True" not in source and not (knows_kernel and re.search(r"read_text\(|\bopen\(", source)):
        return False
    for name, arguments, keywords in calls(source):
        is_file = name == "open" and arguments[1:] in ([], ["'r'"]) or name.endswith(".read_text") and not arguments
        if "errors" not in keywords and (
            is_file and knows_kernel or name.startswith("subprocess.") and "text" in keywords
        ):
            return True
    return False


def makes_surrogates(source: str) -> bool:
    return bool(SURROGATES.search(source))


def calls(source: str) -> Iterator[tuple[str, list[str], set[str | None]]]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and (getattr(node.func, "attr", "") or getattr(node.func, "id", "")) in _READERS:
            yield (
                ast.unparse(node.func),
                [ast.unparse(argument) for argument in node.args],
                {keyword.arg for keyword in node.keywords},
            )


_READERS = ("open", "read_text", "run", "Popen", "check_output")
CHECKS: dict[str, tuple[Callable[[str], bool], str]] = {
    "decoder": (calls_raw_decoder, "use quorate.model.encoding.untrusted or quorate.model.encoding.decoding"),
    "xml": (parses_raw_xml, "use quorate.model.cib.parse_fragment"),
    "toml": (parses_raw_toml, "use quorate.model.files.toml.values_of"),
    "kernel": (reads_kernel_strictly, "use quorate.base.kernel, or pass errors="),
    "surrogates": (makes_surrogates, "use quorate.base.kernel.decode_name"),
}


@functools.cache
def sources() -> dict[str, str]:
    names = (path.relative_to(SOURCE) for path in SOURCE.rglob("*.py"))
    return {str(name): (SOURCE / name).read_text() for name in names if not any(map(name.is_relative_to, LEFT_OUT))}


@pytest.mark.parametrize("check", CHECKS)
def test_no_code_bypasses_the_guard(check: str) -> None:
    is_unguarded, remedy = CHECKS[check]
    violations = {name for name, source in sources().items() if is_unguarded(source)}
    assert sorted(violations - EXCEPTIONS[check].keys()) == [], remedy
    assert sorted(EXCEPTIONS[check].keys() - violations) == [], "these need no exception"


@pytest.mark.parametrize(
    ("check", "source"),
    [
        ("decoder", "msgspec.json.decode(text, type=Word)"),
        ("decoder", "json.loads(line)"),
        ("decoder", "_WORD = msgspec.msgpack.Decoder(Word)\n_WORD.decode(data)"),
        ("xml", "etree.fromstring(value)"),
        ("toml", "import tomllib"),
        ("kernel", 'Path("/proc/self/mountinfo").read_text()'),
        ("kernel", 'open(f"/proc/{pid}/comm")'),
        ("kernel", 'subprocess.run(["findmnt"], text=True)'),
        ("surrogates", "post(os.fsdecode(place))"),
    ],
)
def test_a_bypass_would_be_found(check: str, source: str) -> None:
    assert CHECKS[check][0](source)
