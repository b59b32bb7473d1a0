"""Python is started so that nothing of the directory in which root stands runs (`quorate.model.python`): each start in the tree, and the
installed commands in a directory where somebody has left a `quorate/__init__.py`."""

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
ROOMS = (
    "src",
    "agents",
    "scripts",
    "packages",
    "systemd",
    "tests/machines",
    "bench",
    "examples",
)  # tests start what they test
OF_THE_CHECKOUT = (
    "bench",
    "packages",
    "tests",
)  # these modules are not installed: `make` takes them from where it stands
START = re.compile(
    r"""python[0-9.]*[)}"']*\s+(-\w+)\s+([\w.$({]*)""", re.IGNORECASE
)  # in the text of a shell, a unit or a Makefile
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
    """Each start of a module or of code by its name in what a shell reads."""
    for line in text.splitlines():
        for found in START.finditer(line.partition("# ")[0]):
            options, module = found.groups()
            if options[-1] in "mc" and not LEAVES_OUT.match(options) and module.split(".")[0] not in OF_THE_CHECKOUT:
                yield line.strip()


def careless_in_python(source: str) -> Iterator[str]:
    """The same, and each list or call in which an option that does not leave the directory out comes after the interpreter. What stands
    in backquotes is a sentence, and a docstring too."""
    if "python" not in source.lower() and "executable" not in source:
        return  # to parse all files would take seconds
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


def test_every_start_of_python_leaves_the_present_directory_out() -> None:
    found = {}
    for path in files():
        try:
            text = path.read_text()
        except UnicodeDecodeError:
            continue
        first = text.partition("\n")[0]
        wrong = [first] if first.startswith("#!") and "python" in first and not re.search(r" -\w*[EI]", first) else []
        wrong += careless_in_python(text) if is_python(path, text) else careless(text)
        if wrong:
            found[str(path.relative_to(REPO_ROOT))] = wrong
    assert not found, "start it by quorate.model.python, or with -EP"


def test_a_careless_start_is_found() -> None:
    """So the test above cannot pass by looking at nothing."""
    assert list(careless('exec "$here/python3" -m quorate.command run')) and list(
        careless("$(PYTHON) -m quorate.model.options")
    )
    assert not list(careless("exec python3 -EPm quorate.tools.pacemaker_commands")) and not list(
        careless("$(PYTHON) -m bench")
    )
    assert list(careless_in_python('import sys\nrun([sys.executable, "-m", "quorate.command"])'))
    assert list(careless_in_python('start(sys.executable, "-c", "1")')) and list(
        careless_in_python('boot = "exec /x/python -m a"')
    )
    assert not list(careless_in_python('"""`python -m a`"""\nrun([sys.executable, "-IBS", here])'))


@pytest.fixture
def shared(tmp_path: Path) -> Path:
    """A directory in which others may write, with modules of names that quorate and Python load."""
    for name in ("quorate/__init__.py", "sitecustomize.py", "json.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"open({str(tmp_path / 'ran')!r}, 'a').write(__file__)\n")
    return tmp_path


@pytest.mark.parametrize("path", [None, ":/opt/lib", "."], ids=["plain", "empty place", "dot"])
@pytest.mark.parametrize(
    "words", [["quorate", "--version"], ["crm", "cluster", "invite"], ["crm_mon", "-1"]], ids=" ".join
)
def test_nothing_of_the_present_directory_runs(shared: Path, path: str | None, words: list[str]) -> None:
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


def test_nor_of_what_the_crm_shell_and_the_laboratory_start(shared: Path) -> None:
    for command in (cluster._quorate_argv("--version", []), python.module("quorate.lab.keeper")):
        subprocess.run(command, cwd=shared, capture_output=True, timeout=PATIENCE_SECONDS)
        assert not (shared / "ran").exists(), command


def test_the_launcher_finds_the_version_that_has_the_modules(tmp_path: Path) -> None:
    """As pip installs for the system's own Python: no interpreter lies beside the commands."""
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
