"""Tests for a rolling update in the manager: its status and alerts, and what happens with a member of an earlier
release.
"""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core.alerts.content import RULES_BY_CODE
from quorate.diagnosis.doctor import format_point_with_command, summarize_health
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.update import RESULT_ATTRIBUTE, NodeUpdateTurn, OrderResult, PackageSurvey
from quorate.model.words import LANGUAGES, in_words
from quorate.tools.monitor.headlines import top_lines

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
