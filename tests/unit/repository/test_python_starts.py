"""Python is always started so that no code from root's current directory runs (`quorate.model.python`).

The tests check each start in the source tree, and run the installed commands in a directory with a planted
`quorate/__init__.py`.
"""

from __future__ import annotations

import ast
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model import python
from quorate.tools.shell.levels import cluster
from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS

BIN = Path(sys.executable).parent
# Tests start the code that they test.
ROOMS = (
    "src",
    "agents",
    "scripts",
    "packages",
    "systemd",
    "tests/machines",
    "bench",
    "examples",
)
# Not installed: `make` runs these modules from its working directory.
OF_THE_CHECKOUT = (
    "bench",
    "packages",
    "tests",
)
# Matches shell scripts, units and Makefiles.
START = re.compile(r"""python[0-9.]*[)}"']*\s+(-\w+)\s+([\w.$({]*)""", re.IGNORECASE)
LEAVES_OUT = re.compile(r"-\w*[IP]")


def files() -> Iterator[Path]:
    yield REPO_ROOT / "Makefile"
    for room in ROOMS:
        for path in sorted((REPO_ROOT / room).rglob("*")):
            if path.is_file() and not path.is_symlink() and "__pycache__" not in path.parts:
                yield path


def is_python(path: Path, text: str) -> bool:
    return path.suffix == ".py" or "python" in text.partition("\n")[0]


def careless(text: str) -> Iterator[str]:
    """Yield each shell line that starts Python with -m or -c without excluding the current directory."""
    for line in text.splitlines():
        for match in START.finditer(line.partition("# ")[0]):
            options, module = match.groups()
            if options[-1] in "mc" and not LEAVES_OUT.match(options) and module.split(".")[0] not in OF_THE_CHECKOUT:
                yield line.strip()


def careless_in_python(source: str) -> Iterator[str]:
    """Yield the careless starts in Python source.

    These are shell lines in strings, and lists or calls in which the option after the interpreter does not exclude the
    current directory. Docstrings and text in backquotes are ignored.
    """
    if "python" not in source.lower() and "executable" not in source:
        return  # parsing all files would take seconds
    tree = ast.parse(source)
    sentences = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in sentences:
            yield from careless(re.sub(r"`[^`]*`", "", node.value))
        words = node.elts if isinstance(node, ast.List | ast.Tuple) else node.args if isinstance(node, ast.Call) else []
        for word, following in zip(words, words[1:], strict=False):
            is_option = isinstance(following, ast.Constant) and re.match(r"-\w", str(following.value))
            if (
                is_option
                and ast.unparse(word) == "sys.executable"
                and not LEAVES_OUT.match(str(ast.literal_eval(following)))
            ):
                yield ast.unparse(node)


def test_every_start_of_python_excludes_the_current_directory() -> None:
    violations = {}
    for path in files():
        try:
            text = path.read_text()
        except UnicodeDecodeError:
            continue
        first = text.partition("\n")[0]
        wrong = [first] if first.startswith("#!") and "python" in first and not re.search(r" -\w*[EI]", first) else []
        wrong += careless_in_python(text) if is_python(path, text) else careless(text)
        if wrong:
            violations[str(path.relative_to(REPO_ROOT))] = wrong
    assert not violations, "start it by quorate.model.python, or with -EP"


def test_a_careless_start_is_found() -> None:
    """This shows that the test above cannot pass by matching nothing."""
    assert list(careless('exec "$here/python3" -m quorate.cli.main run')) and list(
        careless("$(PYTHON) -m quorate.model.options")
    )
    assert not list(careless("exec python3 -EPm quorate.tools.pacemaker_commands")) and not list(
        careless("$(PYTHON) -m bench")
    )
    assert list(careless_in_python('import sys\nrun([sys.executable, "-m", "quorate.cli.main"])'))
    assert list(careless_in_python('start(sys.executable, "-c", "1")')) and list(
        careless_in_python('boot = "exec /x/python -m a"')
    )
    assert not list(careless_in_python('"""`python -m a`"""\nrun([sys.executable, "-IBS", here])'))


@pytest.fixture
def shared(tmp_path: Path) -> Path:
    """Return a directory with planted modules whose names quorate and Python import."""
    for name in ("quorate/__init__.py", "sitecustomize.py", "json.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"open({str(tmp_path / 'ran')!r}, 'a').write(__file__)\n")
    return tmp_path


@pytest.mark.parametrize("path", [None, ":/opt/lib", "."], ids=["plain", "empty place", "dot"])
@pytest.mark.parametrize(
    "words", [["quorate", "--version"], ["crm", "cluster", "invite"], ["crm_mon", "-1"]], ids=" ".join
)
def test_no_code_from_the_current_directory_runs(shared: Path, path: str | None, words: list[str]) -> None:
    environ = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "QUORATE", "CIB_"))}
    environ |= {
        "QUORATE_CONFIG": str(shared / "none.toml"),
        "QUORATE_RUN": str(shared),
        **({} if path is None else {"PYTHONPATH": path}),
    }
    done = subprocess.run(
        [BIN / words[0], *words[1:]], cwd=shared, env=environ, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert not (shared / "ran").exists(), (shared / "ran").read_text()
    assert "Traceback" not in done.stderr and (done.stdout or done.stderr)


def test_commands_started_by_the_shell_and_the_lab_exclude_the_current_directory(shared: Path) -> None:
    for command in (cluster._quorate_argv("--version", []), python.module("quorate.lab.keeper")):
        subprocess.run(command, cwd=shared, capture_output=True, timeout=PATIENCE_SECONDS)
        assert not (shared / "ran").exists(), command


def test_the_launcher_finds_the_version_that_has_the_modules(tmp_path: Path) -> None:
    """This is the layout when pip installs for the system Python, with no interpreter next to the commands."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "lib/python3.99/dist-packages/quorate").mkdir(parents=True)
    (tmp_path / "path").mkdir()
    shutil.copy(REPO_ROOT / "scripts/quorate", tmp_path / "bin/quorate")
    (tmp_path / "path/python3.99").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "path/python3.99").chmod(0o755)
    environ = {"PATH": f"{tmp_path}/path:{os.environ['PATH']}"}
    done = subprocess.run(
        [tmp_path / "bin/quorate", "check", "a b"],
        env=environ,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
    )
    assert done.stdout == f"-EP {tmp_path}/bin/quorate check a b\n"
