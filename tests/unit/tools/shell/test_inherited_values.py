"""The shell sees the values that a resource inherits, as the scheduler does."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.levels.maintenance import is_in_maintenance
from quorate.tools.shell.session import Session
from tests.build import cib_xml, meta, primitive


@pytest.mark.parametrize(("own_meta", "is_unmanaged"), [("", True), (meta("db", is_managed="true"), False)])
def test_the_defaults_can_make_a_resource_unmanaged(tmp_path: Path, own_meta: str, is_unmanaged: bool) -> None:
    path = tmp_path / "cib.xml"
    defaults = f"<rsc_defaults>{meta('defaults', is_managed='false')}</rsc_defaults>"
    path.write_text(cib_xml(primitive("db", own_meta), sections=defaults))
    call, _, _ = capturing_invocation("crm", environ={"CIB_file": str(path)})
    session = Session(call, execute=pacemaker_commands.execute)
    assert is_in_maintenance(session, "db") is is_unmanaged
