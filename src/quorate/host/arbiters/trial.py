"""Tries each arbiter once from this node, whether the cluster runs or not: can it be used, and does it answer?

Only looks are taken (`Operation.LOOK`): nothing is granted, nothing is recorded. Drivers are opened outside of a running loop, so
that none of them begins, or ends, what it does for a node that runs (a witness would take that for the node's departure).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from quorate.host.arbiters import Driver, Surroundings, open_driver
from quorate.host.arbiters.arbiter_client import MARGIN_SECONDS
from quorate.model.arbiters import Arbiter, Nature, Operation, Question, Verdict

NOT_ASKED = ("disk",)  # its process answers only while the node runs; `quorate disk check` reads the device itself


def problems(arbiters: tuple[Arbiter, ...], surroundings: Callable[[], Surroundings]) -> dict[str, str]:
    """Try the arbiters. Returns one sentence, by name, for each that cannot be used or gives no answer."""
    found: dict[str, str] = {}
    drivers: list[tuple[Arbiter, Driver]] = []
    for arbiter in arbiters:
        if arbiter.nature is Nature.POSTPONE or arbiter.kind in NOT_ASKED:
            continue
        try:
            drivers.append((arbiter, open_driver(arbiter, surroundings())))
        except (ValueError, OSError) as error:
            found[arbiter.name] = str(error).removeprefix(f"arbiter {arbiter.name}: ")
    return found | asyncio.run(_asked(drivers, surroundings)) if drivers else found


async def _asked(drivers: list[tuple[Arbiter, Driver]], surroundings: Callable[[], Surroundings]) -> dict[str, str]:
    answers = await asyncio.gather(*(_ask(arbiter, driver, surroundings()) for arbiter, driver in drivers))
    return {arbiter.name: problem for (arbiter, _), problem in zip(drivers, answers, strict=True) if problem}


async def _ask(arbiter: Arbiter, driver: Driver, here: Surroundings) -> str:
    look = Question(
        arbiter=arbiter.name,
        key=1,
        operation=Operation.LOOK,
        cluster=here.cluster,
        holder=here.node,
        epoch=0,
        lineage=0,
        lease_ms=arbiter.lease_ms,
        members=(here.node,),
    )
    try:
        answer = await asyncio.wait_for(driver.ask(look), arbiter.timeout_ms / 1000 + MARGIN_SECONDS)
    except TimeoutError:
        return f"no answer within {arbiter.timeout_ms} ms"
    except OSError as error:
        return str(error)
    finally:
        await driver.close()
    if answer.verdict is Verdict.SILENT:
        return answer.detail or "no answer"
    return f"it objects: {answer.detail}" if answer.verdict is Verdict.OBJECTS else ""
