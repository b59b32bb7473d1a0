"""Rules about the layers that import-linter cannot check, because it does not see module names in strings."""

from __future__ import annotations

import ast
import re
import tomllib
from collections.abc import Iterator

from quorate.cli.main import SUBCOMMANDS
from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
MODULE_NAME = re.compile(r"(?<![\w./-])quorate(?:\.\w+)+")
ALLOWED = {
    ("host/supervisor/resumed.py", "quorate.supervisor.resumed"): "a name that 0.5.0 starts",
    ("host/supervisor/trial.py", "quorate.supervisor.trial"): "a name that 0.5.0 starts",
    ("tools/store/guardian.py", "quorate.store.commands.guardian"): "the fixed name of guardians",
    ("model/python.py", "quorate.cli.main"): "the one function that starts the command",
    ("tools/confinement/problems.py", "quorate.host.engine.corosync"): "recognizes a process by its command line",
}


def layer_numbers() -> dict[str, int]:
    """Return the layer of each top-level package in the import contract. The top layer is 0."""
    contracts = tomllib.loads((REPO_ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    layers = next(contract["layers"] for contract in contracts if contract.get("containers") == ["quorate"])
    return {package: number for number, layer in enumerate(layers) for package in layer.split(" | ")}


LAYERS = layer_numbers()


def is_forbidden(package: str, name: str) -> bool:
    """Return whether `package` must not name the module, because it is in another package that is not below it."""
    target = name.split(".")[1]
    if target == package or target not in LAYERS:
        return False
    return LAYERS[target] <= LAYERS[package]


def forbidden_names(package: str, source: str) -> Iterator[str]:
    """Yield the forbidden module names in the strings of `source`, apart from docstrings."""
    if not any(is_forbidden(package, name) for name in MODULE_NAME.findall(source)):
        return  # parsing every file would take seconds
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in docstrings:
            yield from (name for name in MODULE_NAME.findall(node.value) if is_forbidden(package, name))


def test_no_string_names_a_module_of_a_higher_layer() -> None:
    violations = set()
    for path in SOURCE.rglob("*.py"):
        relative = path.relative_to(SOURCE)
        package = relative.parts[0].removesuffix(".py")
        if package in LAYERS:
            violations |= {(str(relative), name) for name in forbidden_names(package, path.read_text())}
    assert violations == set(ALLOWED), "import downwards, or start a subcommand with quorate.model.python"


def test_the_search_finds_hidden_imports() -> None:
    for name in ("quorate.console.process", "quorate.tools.server", "quorate.cli.main"):
        assert list(forbidden_names("host", f"import_module('{name}')")) == [name]
    assert (
        list(forbidden_names("host", "'See quorate.cli.main.'\nload('quorate.diagnosis.doctor', 'quorate.toml')")) == []
    )


def test_the_picture_of_the_layout_has_the_rows_of_the_contract() -> None:
    picture = (REPO_ROOT / "docs/dev/architecture.md").read_text().split("```")[1].partition("\n\n")[0]
    rows = filter(
        None, ([word for word in re.findall(r"\w+", line) if word in LAYERS] for line in picture.splitlines())
    )
    assert {package: number for number, row in enumerate(rows) for package in row} == LAYERS
    assert set(re.findall(r"(\w+)\+", picture)) == {path.parts[-3] for path in SOURCE.glob("*/core/__init__.py")}


def test_each_subcommand_is_in_the_module_of_its_name() -> None:
    modules = {name: module.removesuffix("_") for name, (module, _, _) in SUBCOMMANDS.items()}
    assert modules == {name: "quorate.cli." + name.replace("-", "_") for name in SUBCOMMANDS}
