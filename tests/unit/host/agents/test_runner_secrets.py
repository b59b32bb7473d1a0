"""An agent gets a secret's value where the CIB has `lrm://`.

If the value is missing, starts fail but stops still work.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.host.secrets import SecretStore
from quorate.model.secrets import Secret
from tests.messages import has_message

from .conftest import AgentRig, agent


@pytest.fixture
def secretive(rig: AgentRig) -> AgentRig:
    rig.settings = msgspec.structs.replace(rig.settings, secrets=rig.root / "secrets")
    SecretStore(rig.root / "secrets").merge(
        [Secret(resource="r", parameter="password", value="hush", changed_at=1_000)]
    )
    return rig


def test_the_agent_gets_the_value(secretive: AgentRig) -> None:
    secretive.ocf('test "$OCF_RESKEY_password" = hush && echo "$OCF_RESKEY_user"')
    assert secretive.exited(agent("start", parameters={"password": "lrm://", "user": "me"})).output == "me\n"


def test_a_fence_agent_gets_it_on_its_input(secretive: AgentRig) -> None:
    secretive.fence("cat")
    effect = fx.RunFenceAgent(
        key="k", agent="fence_x", action="off", timeout_ms=9_000, parameters={"password": "lrm://"}, device="r"
    )
    assert "password=hush\n" in secretive.exited(effect).output


def test_without_it_nothing_is_started_but_everything_is_stopped(secretive: AgentRig) -> None:
    secretive.ocf("echo ran")
    lost = {"parameters": {"other": "lrm://"}}
    refused = secretive.exited(agent("start", **lost))
    assert (refused.rc, refused.output) == (6, "") and has_message(refused.reason, "secrets.set-or-bring")
    assert secretive.exited(agent("monitor", **lost)).rc == 6
    assert secretive.exited(agent("stop", **lost)).output == "ran\n"
    fence = fx.RunFenceAgent(
        key="k", agent="fence_x", action="off", timeout_ms=9, parameters={"x": "lrm://"}, device="r"
    )
    assert secretive.exited(fence).rc == 1


def test_a_secret_is_masked_in_the_output_of_the_agent(secretive: AgentRig) -> None:
    """Errors appear in logs, the status and alerts. Other output appears in recordings."""
    script = 'echo "user me, $OCF_RESKEY_password"; echo "login as me with $OCF_RESKEY_password failed" >&2'
    script += '; printf "x(r)[1]:\\tERROR: %s was refused\\n" "$OCF_RESKEY_password" >>"$HA_DEBUGLOG"'
    secretive.ocf(f'{script}; echo "ocf-exit-reason:hush is wrong" >&2; exit 150')
    exited = secretive.exited(agent("start", parameters={"password": "lrm://", "user": "me"}))
    assert (
        "login as me with ****** failed" in exited.errors
        and "****** was refused" in exited.errors
        and "hush" not in exited.errors
    )
    assert exited.output == "user me, ******\n"
    assert (exited.reason, exited.exit_code) == ("****** is wrong", 150)
