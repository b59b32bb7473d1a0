"""The floor follows the releases, and no gate stays at or below it (docs/decisions/0995-upgrades-have-a-floor.md)."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from quorate import __version__
from quorate.model import rule_versions
from quorate.model.rule_versions import OLDEST_RELEASE, OLDEST_RULES
from quorate.model.shared_settings import SHARED_KEYS
from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
RULE_VERSION = re.compile(r"(^|\.)(rules_version|least_rules)$|\.rules$|(rules|context)\.version$")
FLOOR_KEEPERS = {"core/replication/floor.py", "core/recording/old_members.py"}
GATES = {name: value for name, value in vars(rule_versions).items() if name.isupper() and isinstance(value, int)}
del GATES["OLDEST_RULES"], GATES["RULES"]


def find_bad_gates(text: str, *, may_test_floor: bool = False) -> Iterator[str]:
    """Yield each test of a rule version against anything but a constant of `rule_versions` above the floor."""
    allowed = {*GATES, "RULES", *["OLDEST_RULES"] * may_test_floor}
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Compare):
            operands = [node.left, *node.comparators]
            if not any(RULE_VERSION.search(ast.unparse(operand)) for operand in operands):
                continue
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("members_older_than"):
            operands = node.args
        else:
            continue
        for operand in operands:
            name = ast.unparse(operand).rpartition(".")[2]
            is_number = isinstance(operand, ast.Constant) and isinstance(operand.value, int)
            if is_number or (name.isidentifier() and name.isupper() and name not in allowed):
                yield ast.unparse(node)


def list_allowed_floors(version: str, releases: list[str], *, has_unreleased_changes: bool = False) -> list[str]:
    """Return the releases of the series before `version`.

    The number stays until the next release is cut. With unreleased changes, its own series may thus be the floor too.
    """
    own = _numbers(version)[:2]
    previous = max(series for release in releases if (series := _numbers(release)[:2]) < own)
    allowed = (previous, own) if has_unreleased_changes else (previous,)
    return [release for release in releases if _numbers(release)[:2] in allowed]


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", version)[:3]))


def test_no_rule_version_is_at_or_below_the_floor() -> None:
    versions = GATES | {name: key.rules for name, key in SHARED_KEYS.items() if key.rules}
    assert not {name: version for name, version in versions.items() if version <= OLDEST_RULES}, "fold these gates"
    assert max([OLDEST_RULES, *versions.values()]) == rule_versions.RULES


def test_every_gate_names_a_rule_version_above_the_floor() -> None:
    texts = {path.relative_to(SOURCE).as_posix(): path.read_text() for path in SOURCE.rglob("*.py")}
    bad_gates = [
        f"{name}: {gate}"
        for name, text in texts.items()
        if re.search(r"rules_version|least_rules|\.rules\b|(rules|context)\.version|members_older_than", text)
        for gate in find_bad_gates(text, may_test_floor=name in FLOOR_KEEPERS)
    ]
    assert not bad_gates


@pytest.mark.parametrize(
    "gate",
    ["rules.version >= 21", "hello.rules < 23", "plan.rules_version >= OLDEST_RULES", "log.members_older_than(a.OLD)"],
)
def test_a_bad_gate_is_found(gate: str) -> None:
    assert list(find_bad_gates(gate)) == [gate]


def test_the_floor_is_the_release_before_this_one() -> None:
    changelog = (REPO_ROOT / "CHANGELOG.md").read_text()
    releases = re.findall(r"^## (\d+\.\d+\.\d+)", changelog, re.MULTILINE)
    floors = list_allowed_floors(__version__, releases, has_unreleased_changes="\n## Unreleased" in changelog)
    assert OLDEST_RELEASE in floors, "raise the floor, and fold its gates"


def test_the_floor_may_not_skip_a_release() -> None:
    assert list_allowed_floors("0.6.0", ["0.6.0", "0.5.0", "0.4.0"]) == ["0.5.0"]
    assert "0.5.0" not in list_allowed_floors("0.7.0", ["0.7.0", "0.6.0", "0.5.0"])
