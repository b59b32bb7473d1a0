"""Tests for a rolling update in the manager: its status and alerts, and what happens with a member of an earlier
release.
"""

from __future__ import annotations

from typing import Any

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.alerts.content import RULES_BY_CODE
from quorate.core.manager.updating import UPDATE_CHECK_TIMER
from quorate.diagnosis.doctor import format_point_with_command, summarize_health
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.update import RESULT_ATTRIBUTE, NodeUpdateTurn, OrderResult, PackageSurvey, UpdateStep
from quorate.model.words import LANGUAGES, in_words
from quorate.tools.monitor.headlines import top_lines
from tests.messages import has_message

from .rig import ManagerRig


def wish(node: ManagerRig, verb: Any) -> Any:
    return node.ask(
        protocol.UpdateChange(
            serial=1, request=f"update:{verb}", verb=verb, run_id="r", node_turns=(NodeUpdateTurn(node="n1"),)
        )
    )


def status(node: ManagerRig) -> Any:
    return node.ask(protocol.StatusQuery(serial=1))


def tell(node: ManagerRig, **fields: Any) -> None:
    word = OrderResult(boot_id="b", order_key=status(node).updates.run.order_key, **fields)
    assert (
        node.ask(
            protocol.AttributeSet(
                serial=1, request=word.order_key, name=RESULT_ATTRIBUTE, value=word.text, private=True
            )
        ).rc
        == 0
    )


def begun() -> ManagerRig:
    node = ManagerRig()
    node.form()
    assert wish(node, "plan").rc == 0
    tell(node, outcome="done", survey=PackageSurvey(package_manager="apt", count=1))
    assert not any("update" in banner for banner in status(node).banners)  # a plan causes no banner
    assert wish(node, "begin").rc == 0
    return node


def meet_an_earlier_release(node: ManagerRig) -> None:
    assert node.manager.replication is not None
    hellos = node.manager.replication._hellos
    hellos["n0"] = msgspec.structs.replace(hellos["n1"], node="n0", rules=entries.UPDATES - 1)
    node.now += 10**10
    node.give(ev.TimerFired(name=UPDATE_CHECK_TIMER))


def test_a_stop_is_shown_first_and_is_an_alert() -> None:
    node = begun()
    tell(node, outcome="failed", problem="the disk is full")
    reply = status(node)
    cib, cause = Cib.parse(reply.cib), "An update has stopped: n1: the disk is full"
    assert [line for line in top_lines(cib.root, 1, reply) if cause in line] == [reply.banners[0]]
    first = summarize_health(cib, 1, reply)[0]
    assert first.level == "warning" and in_words(format_point_with_command(first, 1)).startswith(cause)
    assert all(
        "quorate update resume" in in_words(format_point_with_command(first, 1), language) for language in LANGUAGES
    )
    alerts = [
        effect
        for effect in node.effects
        if isinstance(effect, fx.Report) and effect.code in RULES_BY_CODE and effect.code.startswith("update")
    ]
    assert [effect.code for effect in alerts] == ["update-begun", "update-stopped"] and cause in alerts[1].fields[
        "text"
    ]


def test_no_update_begins_beside_an_earlier_release() -> None:
    node = ManagerRig()
    node.form()
    meet_an_earlier_release(node)
    assert has_message(wish(node, "plan").message, "update.too-old", nodes="n0")


def test_a_run_waits_beside_an_earlier_release_and_can_be_abandoned() -> None:
    node = begun()
    meet_an_earlier_release(node)
    tell(node, outcome="done")
    reply = status(node)
    assert (
        reply.updates.run.step is UpdateStep.FETCHING
        and not reply.is_update_committed
        and has_message(reply.banners[0], "update.awaits-release", nodes="n0")
    )
    assert wish(node, "abandon").rc == 0 and b'id="quorate-update"' not in node.manager.state.cib.serialize()


def test_an_earlier_release_is_left_with_no_list_of_runs() -> None:
    """That release would lose the property set at the next replacement of the configuration, and the replicas would
    differ.
    """
    node = begun()
    assert wish(node, "abandon").rc == 0 and status(node).updates.finished_runs
    meet_an_earlier_release(node)
    assert b'id="quorate-update"' not in node.manager.state.cib.serialize()
