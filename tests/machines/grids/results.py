"""The stored outcomes. Each stack has a directory, and in it each cell has one with its outcome and its logs."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import TypeVar

import msgspec

_RESULT_FILE = "outcome.json"

OutcomeT = TypeVar("OutcomeT", bound=msgspec.Struct)


def name_results(product: Path) -> str:
    """Return the name of the directory with the results of exactly this checkout's sources, or of this package."""
    digest = hashlib.sha256()
    for file in sorted((product / "src").rglob("*.py")) if product.is_dir() else [product]:
        digest.update(file.read_bytes())
    return f"quorate-{digest.hexdigest()[:12]}"


def write_outcome(directory: Path, outcome: msgspec.Struct) -> None:
    directory.mkdir(exist_ok=True)
    (directory / _RESULT_FILE).write_bytes(msgspec.json.format(msgspec.json.encode(outcome)))


def read_outcomes(directory: Path, kind: type[OutcomeT]) -> dict[str, OutcomeT]:
    """Return the outcomes of one stack, by the name of the cell."""
    files = directory.glob(f"*/{_RESULT_FILE}")
    return {file.parent.name: msgspec.json.decode(file.read_bytes(), type=kind) for file in files}
