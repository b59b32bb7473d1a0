"""Tests of the imports that save memory. Each runs in a new process, in which nothing is imported yet."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.waiting import PATIENCE_SECONDS

SAMPLE = '''
"""The module."""
class Kept:
    """The class."""
    def method(self):
        """The method."""
        return [letter + "!" for letter in "ab"]
def shared():
    """Also a value."""
    return "Also a value."
'''
IMPORT = """
import sys, quorate
from quorate.host.process import lean_imports
quorate.__path__.append(sys.argv[1])
finders = list(sys.meta_path)
with lean_imports.without_docstrings():
    from quorate import sample
assert sys.meta_path == finders
print([sample.__doc__, sample.Kept.__doc__, sample.Kept.method.__doc__, sample.Kept().method(), sample.shared()])
"""


def output_of(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, "-BP", *arguments], text=True, timeout=PATIENCE_SECONDS)


def test_only_the_docstrings_of_modules_and_functions_are_dropped(tmp_path: Path) -> None:
    (tmp_path / "sample.py").write_text(SAMPLE)
    assert output_of("-c", IMPORT, str(tmp_path)) == "[None, 'The class.', '', ['a!', 'b!'], 'Also a value.']\n"


def test_the_engine_gets_its_arguments() -> None:
    assert "--tolerant" in output_of(
        "-m", "quorate.host.process.lean_imports", "quorate.host.engine.heartbeat", "--help"
    )
