"""Tests that restoring an earlier configuration restores neither the state of agents nor a mask."""

from __future__ import annotations

import pytest

from quorate.model.cib import Cib
from quorate.tools.failure import CommandFailed
from quorate.tools.history.restore import with_past_configuration


def cib(status: str, password: str, resource: str = "pgsql") -> Cib:
    return Cib.parse(
        f"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"><instance_attributes id="s"><nvpair id="a" name="pgsql-data-status" value="{status}"/>
</instance_attributes></node></nodes><resources><primitive id="{resource}" class="ocf" provider="heartbeat" type="pgsql">
<instance_attributes id="{resource}-s"><nvpair id="{resource}-p" name="monitor_password" value="{password}"/>
</instance_attributes></primitive></resources><constraints/></configuration><status/></cib>""".encode()
    )


def test_the_present_state_and_the_real_password_stay() -> None:
    restored = with_past_configuration(cib("DISCONNECT", "tiger"), cib("LATEST", "******"))
    assert [pair.get("value") for pair in restored.configuration.iter("nvpair")] == ["DISCONNECT", "tiger"]


def test_a_resource_is_not_restored_with_a_mask() -> None:
    with pytest.raises(CommandFailed, match="former: monitor_password has"):
        with_past_configuration(cib("LATEST", "tiger"), cib("LATEST", "******", "former"))
