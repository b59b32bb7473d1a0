"""Pins the English wording of all messages, so that other tests can compare codes.

Both files have one line per template: the message code, then the template as a JSON string. A report with several
templates has a line for each.

- `english.txt` has all templates. `make generate` rewrites it, and the change is then reviewed as a diff.
- `stored.txt` has the templates whose text is stored or read by programs. Nothing rewrites it. Add a line by hand when
  a new message is stored, and never change or remove one.
"""

from __future__ import annotations

import json
import os
import pkgutil
from collections import defaultdict
from pathlib import Path

from quorate.core.alerts.content import RULES_BY_CODE
from quorate.model.words import english, table

ENGLISH = Path(__file__).with_name("english.txt")
STORED = Path(__file__).with_name("stored.txt")
WHY_STORED_TEXTS_ARE_FIXED = (
    "The English texts in stored.txt may never change. They are stored in the replicated log or the CIB, or programs compare them. "
    "During a rolling upgrade, nodes of different releases apply the same log and must store identical bytes, or their replicas "
    "diverge. Restore the templates, and do not edit stored.txt (docs/decisions/0173-sentences-are-codes.md)."
)


def current_templates() -> dict[str, list[str]]:
    """Return the templates in the English tables by message code."""
    return {
        f"{module.name}.{name}": [templates] if isinstance(templates, str) else list(templates)
        for module in pkgutil.iter_modules(english.__path__)
        for name, templates in table("english", module.name).items()
    }


def stored_templates() -> dict[str, list[str]]:
    """Return the templates in stored.txt by message code."""
    templates = defaultdict(list)
    for line in STORED.read_text(encoding="utf-8").splitlines():
        if line and not line.startswith("#"):
            code, _, template = line.partition(" ")
            templates[code].append(json.loads(template))
    return dict(templates)


def test_the_wording_is_as_recorded() -> None:
    lines = [
        f"{code} {json.dumps(template, ensure_ascii=False)}"
        for code, templates in sorted(current_templates().items())
        for template in templates
    ]
    if os.environ.get("QUORATE_GOLDEN") == "write":
        ENGLISH.write_text("\n".join(lines) + "\n", encoding="utf-8")
    recorded = ENGLISH.read_text(encoding="utf-8").splitlines()
    assert lines == recorded, "If the new wording is intended, run `make generate`."


def test_stored_texts_never_change() -> None:
    current, stored = current_templates(), stored_templates()
    assert stored
    assert {code: current.get(code) for code in stored} == stored, WHY_STORED_TEXTS_ARE_FIXED


def test_every_report_that_becomes_an_alert_is_listed_as_stored() -> None:
    codes = {f"reports.{code}" for code in RULES_BY_CODE} & current_templates().keys()
    assert codes <= stored_templates().keys()
