"""The tests of a file: those that import it, themselves or through what tests share; where none does, those of what imports it; and those
that have its name.

`python -m tests.find FILE...` prints the quick ones, one on each line, and tells on standard error of slower ones. A program or an
agent is not imported: its tests are those in which its name stands. `make test-of FILE=...` runs what is found.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
QUICK = ("tests/unit/", "tests/property/", "tests/golden/")
IMPORT = re.compile(
    r"^[ \t]*(?:from[ \t]+(\.*[\w.]*)[ \t]+import[ \t]+(\([^)]*\)|[^\n#]+)|import[ \t]+([\w., \t]+))", re.MULTILINE
)
COMMENT = re.compile(r"#[^\n]*")


def tests_of(path: str) -> list[str]:
    """`path` from the top of the project; of a folder all that its files have."""
    place = ROOT / path
    if place.is_dir():
        inside = (file for file in place.rglob("*") if file.is_file() and "__" not in relative(file))
        return sorted({test for file in inside for test in tests_of(relative(file))})
    if is_test(path):
        return [path]
    if path not in sources():
        return sorted(naming(place.name))
    return sorted({*(nearest(path) or by_name(place)), *namesakes(place)})


def by_name(place: Path) -> Iterable[str]:
    """For a module that is loaded by its name when it is called for: where this is written, or the tests of what lies beside it."""
    written = set(naming(place.stem)) if "_" in place.stem else set()
    return written or {test for file in place.parent.glob("*.py") for test in nearest(relative(file))}


def nearest(path: str) -> list[str]:
    """The tests from which the fewest imports lead to the file."""
    level, seen = {path}, {path}
    while level:
        level = importers(level) - seen
        seen |= level
        if tests := [file for file in level if is_test(file)]:
            return tests
    return []


def importers(files: set[str]) -> set[str]:
    """What tests share is no step of its own: a test that drives the controller through its rig is as near as the rig."""
    found: set[str] = set()
    while files:
        fresh = {user for file in files for user in users().get(file, ())} - found
        found |= fresh
        files = {file for file in fresh if file.startswith("tests/") and not is_test(file)}
    return found


def naming(name: str) -> Iterator[str]:
    word = re.compile(rf"(?<![\w-]){re.escape(name)}(?![\w-])")
    return (path for path, text in sources().items() if is_test(path) and word.search(text))


def namesakes(place: Path) -> Iterator[str]:
    """`test_NAME.py` in a folder that is called as one above the file."""
    for path in sources():
        test = Path(path)
        if test.name == f"test_{place.stem}.py" and test.parent.name in place.relative_to(ROOT).parts:
            yield path


def is_test(path: str) -> bool:
    return path.startswith("tests/") and Path(path).name.startswith("test_")


@cache
def sources() -> dict[str, str]:
    """The text of every Python file, by its path."""
    folders = ("src", "tests", "demo", "bench", "agents")
    files = (file for folder in folders for file in sorted((ROOT / folder).rglob("*.py")))
    return {relative(file): file.read_text() for file in files}


@cache
def modules() -> dict[str, str]:
    """The path of every module, by its dotted name."""
    return {dotted(path): path for path in sources()}


@cache
def users() -> dict[str, set[str]]:
    """For each file those that import it, or a name that it defines."""
    found: dict[str, set[str]] = {}
    for path in sources():
        for module, name in imports(path):
            if used := defining(module, name):
                found.setdefault(used, set()).add(path)
    return found


def defining(module: str, name: str) -> str | None:
    """The file behind `from module import name`, also where a package only hands the name on."""
    if f"{module}.{name}" in modules():
        return modules()[f"{module}.{name}"]
    path = modules().get(module)
    if path and path.endswith("/__init__.py"):
        for source, handed in imports(path):
            if handed == name and source != module:
                return defining(source, handed)
    return path


@cache
def imports(path: str) -> tuple[tuple[str, str], ...]:
    """(module, name) of each import; the name is empty where the module itself is imported."""
    package = dotted(path) if path.endswith("/__init__.py") else dotted(path).rpartition(".")[0]
    found: list[tuple[str, str]] = []
    for source, names, whole in IMPORT.findall(sources()[path]):
        if whole:
            found += [(module.split()[0], "") for module in whole.split(",") if module.strip()]
            continue
        for name in COMMENT.sub("", names).strip("() \n").split(","):
            if name.strip():
                found.append((absolute(source, package), name.split()[0]))
    return tuple(found)


def absolute(source: str, package: str) -> str:
    """`..cib.tree`, as it is written in a module of `package`, from the top."""
    name = source.lstrip(".")
    dots = len(source) - len(name)
    if not dots:
        return name
    parts = package.split(".")
    return ".".join([*parts[: len(parts) - dots + 1], *([name] if name else [])])


def dotted(path: str) -> str:
    return path.removeprefix("src/").removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def relative(file: Path) -> str:
    return file.relative_to(ROOT).as_posix()


def main(arguments: list[str]) -> int:
    found: set[str] = set()
    if not arguments:
        print("no file has changed since the last commit: name one with FILE=...", file=sys.stderr)
        return 2
    for argument in arguments:
        file = Path(argument).resolve()
        if not file.exists() or not file.is_relative_to(ROOT):
            print(f"{argument}: no such file in {ROOT}", file=sys.stderr)
            return 2
        found |= set(tests_of(relative(file)))
    quick = sorted(test for test in found if test.startswith(QUICK))
    if slow := sorted(found - set(quick)):
        print("slower tests of it: .venv/bin/pytest", *slow, file=sys.stderr)
    if not quick:
        print("it has no quick tests of its own; make unit runs all quick ones", file=sys.stderr)
        return 1
    print("\n".join(quick))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
