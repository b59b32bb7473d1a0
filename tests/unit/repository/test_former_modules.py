"""Module names that scripts of an earlier release import still resolve."""

from __future__ import annotations

import subprocess
import sys

from tests.machines import ROOT

SCRIPT = """
from laboratory import ROOT, Laboratory
from laboratory.installation.containers import PACKAGES, Containers
from laboratory.installation.packages import prepare
from laboratory.installation.pair import ADDRESS, Pair, until
from laboratory.stacks import QuorateStack
from laboratory.stacks.quorate import BIN
from laboratory.storage.machines import Machines, make_ready
from quorate.laboratory import demonstration
from quorate.laboratory.lab import Laboratory as Again
from quorate.laboratory.stacks import QuorateCorosyncStack

import quorate.lab.demonstration, quorate.lab.stacks.quorate, tests.machines.storage.machines

assert Laboratory is Again is quorate.lab.Laboratory and demonstration is quorate.lab.demonstration
assert QuorateStack is quorate.lab.stacks.quorate.QuorateStack and Machines is tests.machines.storage.machines.Machines
try:
    import laboratory.nothing
except ModuleNotFoundError:
    print(ROOT)
"""


def python(*words: str) -> str:
    done = subprocess.run([sys.executable, *words], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_former_names_of_the_lab_give_the_same_modules() -> None:
    assert python("-c", SCRIPT) == f"{ROOT}\n"


def test_the_former_package_has_its_own_names_when_quorate_is_imported_first() -> None:
    assert python("-c", "import quorate; from laboratory import ROOT; print(ROOT)") == f"{ROOT}\n"


def test_the_lab_is_a_command_under_its_former_name() -> None:
    assert "Usage:" in python("-m", "laboratory", "list", "--help")


def test_every_former_name_gives_the_present_module() -> None:
    script = """
from importlib import import_module
import laboratory
from quorate._former_names import FORMER_NAMES
print([old for old, new in FORMER_NAMES.items() if old != "laboratory" and import_module(old) is not import_module(new)])
"""
    assert python("-c", script) == "[]\n"


def test_a_module_runs_as_a_program_under_its_former_name() -> None:
    script = """
import runpy, sys
from quorate._former_names import FORMER_NAMES
FORMER_NAMES["quorate.former"] = "json.tool"
sys.argv[1:] = ["--help"]
runpy._run_module_as_main("quorate.former")  # what `python -m` calls
"""
    assert "--sort-keys" in python("-c", script)
