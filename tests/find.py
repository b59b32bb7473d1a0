"""Find the tests of a source file, for `make test-of FILE=...`.

The tests of a module are those in its directory of `tests/unit`, and those that import it, directly or through test
helpers. If no quick test imports it, the tests of the modules that import it are added. Test files that are named
after the module always count. A program or agent is not imported, so its tests are those that mention its name.

`python -m tests.find FILE...` prints the quick tests, one per line, and lists the slower ones on standard error.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PACKAGE = ROOT / "src/quorate"
QUICK = ("tests/unit/", "tests/property/", "tests/golden/")
IMPORT = re.compile(
    r"^[ \t]*(?:from[ \t]+(\.*[\w.]*)[ \t]+import[ \t]+(\([^)]*\)|[^\n#]+)|import[ \t]+([\w., \t]+))", re.MULTILINE
)
COMMENT = re.compile(r"#[^\n]*")


def tests_of(path: str) -> list[str]:
    """Return the tests of a file, or of all files in a directory. `path` is relative to the repository root."""
    target = ROOT / path
    if target.is_dir():
        files = (file for file in target.rglob("*") if file.is_file() and "__pycache__" not in file.parts)
        return sorted({test for file in files for test in tests_of(relative(file))})
    if is_test(path):
        return [path]
    if path not in sources():
        return sorted(naming(target.name))
    return sorted({*(nearest(path) or by_name(target)), *namesakes(target), *list_own_tests(target)})


def list_own_tests(module: Path) -> list[str]:
    """Return the tests in the directory that mirrors the module's package, or else the nearest package above it."""
    if module.is_relative_to(PACKAGE):
        for package in module.relative_to(PACKAGE).parents:
            if tests := list((ROOT / "tests/unit" / package).glob("test_*.py")):
                return [relative(test) for test in tests]
    return []


def by_name(place: Path) -> Iterable[str]:
    """Return the tests of a module that is imported dynamically: those that name it, or else those of its siblings."""
    mentioning = set(naming(place.stem)) if "_" in place.stem else set()
    return mentioning or {test for file in place.parent.glob("*.py") for test in nearest(relative(file))}


def nearest(path: str) -> list[str]:
    """Return the tests that reach the file through no more imports than the nearest quick test does.

    The campaigns import much of the core only to mutate it, so no chain leads from there through them.
    """
    level, seen = {path}, {path}
    while level and not any(is_test(file) and file.startswith(QUICK) for file in seen):
        level = importers(level) - seen
        seen |= level
        if path.startswith("src/quorate/core/"):
            level = {file for file in level if not file.startswith("tests/campaigns/")}
    return [file for file in seen if is_test(file)]


def importers(files: set[str]) -> set[str]:
    """Return the files that import any of `files`.

    A test helper does not count as a step: a test that drives the controller through a rig is as near as the rig.
    """
    found: set[str] = set()
    while files:
        new_importers = {user for file in files for user in users().get(file, ())} - found
        found |= new_importers
        files = {file for file in new_importers if file.startswith("tests/") and not is_test(file)}
    return found


def naming(name: str) -> Iterator[str]:
    word = re.compile(rf"(?<![\w-]){re.escape(name)}(?![\w-])")
    return (path for path, text in sources().items() if is_test(path) and word.search(text))


def namesakes(place: Path) -> Iterator[str]:
    """Yield each `test_NAME.py` whose directory has the same name as one of the file's parent directories."""
    for path in sources():
        test = Path(path)
        if test.name == f"test_{place.stem}.py" and test.parent.name in place.relative_to(ROOT).parts:
            yield path


def is_test(path: str) -> bool:
    return path.startswith("tests/") and Path(path).name.startswith("test_")


@cache
def sources() -> dict[str, str]:
    """Map the path of every Python file to its text."""
    folders = ("src", "tests", "generators", "bench", "agents")
    files = (file for folder in folders for file in sorted((ROOT / folder).rglob("*.py")))
    return {relative(file): file.read_text() for file in files}


@cache
def modules() -> dict[str, str]:
    """Map the dotted name of every module to its path."""
    return {dotted(path): path for path in sources()}


@cache
def users() -> dict[str, set[str]]:
    """Map each file to the files that import it or a name that it defines."""
    found: dict[str, set[str]] = {}
    for path in sources():
        for module, name in imports(path):
            if used := defining(module, name):
                found.setdefault(used, set()).add(path)
    return found


def defining(module: str, name: str) -> str | None:
    """Return the file that `from module import name` refers to, following re-exports by packages."""
    if f"{module}.{name}" in modules():
        return modules()[f"{module}.{name}"]
    path = modules().get(module)
    if path and path.endswith("/__init__.py"):
        for source, exported in imports(path):
            if exported == name and source != module:
                return defining(source, exported)
    return path


@cache
def imports(path: str) -> tuple[tuple[str, str], ...]:
    """Return (module, name) for each import in a file. The name is empty if the module itself is imported."""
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
    """Resolve a relative import such as `..cib.tree`, written in a module of `package`, to an absolute name."""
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
        print("it has no quick tests of its own; make test ONLY=unit runs all quick ones", file=sys.stderr)
        return 1
    print("\n".join(quick))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
