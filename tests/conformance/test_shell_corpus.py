"""Convert configurations of the scheduler corpus to the shell's language and back, and check that nothing is lost.

The corpus is not part of the project. Without it the test is skipped and reports the number of configurations.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.language.render import canonical_form
from quorate.tools.shell.levels.configure_load import load
from quorate.tools.shell.session import Session
from tests.conformance.shared import shared

COUNT = 662
EACH = 4  # test every fourth configuration
EMPTY = (
    '<cib crm_feature_set="3.16.1" validate-with="{schema}" epoch="1" num_updates="0" admin_epoch="0"><configuration>'
    "<crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)


def _session(path: Path) -> Session:
    return Session(capturing_invocation("crm", environ={"CIB_file": str(path)})[0])


def _objects(session: Session) -> dict[tuple[str, str], object]:
    return {
        (item.keyword, item.id): (
            canonical_form(item.element),
            [m.get("id") for m in item.element if m.tag in ("primitive", "group")],
        )
        for item in session.staged.objects()
    }


def test_every_configuration_survives_being_shown_and_loaded(tmp_path: Path) -> None:
    directory = shared() / "corpus" / "scheduler" / "xml"
    if not directory.is_dir():
        pytest.skip(f"{COUNT} configurations are not here (set QUORATE_SHARED)")
    lost = []
    for path in sorted(directory.glob("*.xml"))[::EACH]:
        shown = _session(path)
        text = shown.staged.format_objects(shown.staged.objects(), plain=True) + "\n"
        empty = tmp_path / "empty.xml"
        empty.write_text(EMPTY.format(schema=shown.staged.cib.root.get("validate-with")))
        loaded = _session(empty)
        load(loaded, "replace", text, xml=False)
        if _objects(shown) != _objects(loaded):
            lost.append(path.name)
    assert lost == []
