"""Asks the arbiters: carries the core's questions to their drivers and the answers back, one task for each question. It can also try each
arbiter once, without a cluster.

Bounds: the core asks each arbiter one question at a time; a question that outlives the arbiter's `timeout_ms` by
`MARGIN_SECONDS` is cut and answered with SILENT. A driver that cannot be opened, or that raises, is silent, and says why.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from typing import Any

from quorate.core import events
from quorate.host import clock
from quorate.host.arbiters import Driver, Surroundings, open_driver
from quorate.host.keys import load_keys
from quorate.host.places import Places
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Nature, Operation, Question, Verdict
from quorate.model.files.authkey import AuthKeyError
from quorate.model.settings import SerialLink, Settings

MARGIN_SECONDS = 0.5
LEAVE_SECONDS = 3.0  # for releases that are under way when the manager ends
OPEN_AGAIN_SECONDS = 5.0  # what a driver needs may not be there yet: a file, the clock's time
TASKS_MAX = 64
WRITTEN_TO = frozenset({"witness"})

Open = Callable[[Arbiter, Surroundings], Driver]


class ArbiterClient:
    """Puts the manager's questions to the arbiters. `ask` returns at once; the answer comes as an event. Lives in the manager's loop."""

    def __init__(
        self,
        arbiters: tuple[Arbiter, ...],
        surroundings: Callable[[], Surroundings],
        post: Callable[[events.Event], None],
        open_: Open = open_driver,
    ) -> None:
        self._arbiters: Mapping[str, Arbiter] = {arbiter.name: arbiter for arbiter in arbiters}
        self._surroundings = surroundings
        self._post = post
        self._open = open_
        self._drivers: dict[str, tuple[Arbiter, Driver]] = {}  # by name
        self._tasks: set[asyncio.Task[None]] = set()
        self._openings: list[asyncio.Task[None]] = []

    def begin(self) -> None:
        """Opens those to which every node writes all the time, also one that never asks, as soon as they can be opened. What hinders
        one is told with the first answer."""
        loop = asyncio.get_running_loop()
        self._openings = [
            loop.create_task(self._open_when_possible(arbiter))
            for arbiter in self._arbiters.values()
            if arbiter.kind in WRITTEN_TO
        ]

    async def _open_when_possible(self, arbiter: Arbiter) -> None:
        while arbiter.name not in self._drivers:
            try:
                self._driver(arbiter)
            except (ValueError, OSError, ImportError):
                await asyncio.sleep(OPEN_AGAIN_SECONDS)

    def _driver(self, arbiter: Arbiter) -> Driver:
        """The driver of an arbiter, made anew when its settings have changed. Raises ValueError, OSError, ImportError."""
        known = self._drivers.get(arbiter.name)
        if known is not None and known[0] == arbiter:
            return known[1]
        driver = self._open(arbiter, self._surroundings())
        self._drivers[arbiter.name] = arbiter, driver
        if known is not None:  # of a change of the settings that was undone
            self._begin(known[1].close())
        return driver

    def ask(self, question: Question) -> None:
        if len(self._tasks) >= TASKS_MAX:
            self._post(_silent(question, "too many questions are open"))
            return
        self._begin(self._carry(question))

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Questions under way, a release above all, are given a moment."""
        for opening in self._openings:
            opening.cancel()
        if self._tasks:
            await asyncio.wait(set(self._tasks), timeout=LEAVE_SECONDS)
        for task in list(self._tasks):
            task.cancel()
        drivers, self._drivers = self._drivers, {}
        for _, driver in drivers.values():
            await driver.close()

    async def _carry(self, question: Question) -> None:
        self._post(events.ArbiterAnswered(answer=await self._answer(question)))

    async def _answer(self, question: Question) -> ArbiterAnswer:
        arbiter = question.party or self._arbiters.get(question.arbiter)
        if arbiter is None:
            return _silent(question, "no such arbiter is configured").answer
        try:
            return await asyncio.wait_for(
                self._driver(arbiter).ask(question), arbiter.timeout_ms / 1000 + MARGIN_SECONDS
            )
        except TimeoutError:
            return _silent(question, f"no answer within {arbiter.timeout_ms} ms").answer
        except (ValueError, OSError, ImportError) as error:
            return _silent(question, str(error)).answer


def surroundings(chosen: Settings, where: Places) -> Surroundings:
    """What drivers may know of this node. Without a key file of ours (Corosync has its own) the secret is empty. Raises
    ValueError when there is one that cannot be used."""
    secret = b""
    try:
        secret = load_keys(Path(chosen.key_file))[0].secret if os.path.exists(chosen.key_file) else b""
    except AuthKeyError as error:
        raise ValueError(str(error)) from error
    return Surroundings(
        cluster=chosen.cluster,
        node=chosen.node,
        node_id=chosen.node_id,
        boot_id=clock.boot_id(),
        nodes=tuple((node.name, node.id) for node in chosen.nodes),
        run_dir=where.run,
        state_dir=where.state,
        secret=secret,
        addresses=tuple(link.addresses[chosen.node] for link in chosen.links if not isinstance(link, SerialLink)),
    )


def _silent(question: Question, detail: str) -> events.ArbiterAnswered:
    return events.ArbiterAnswered(
        answer=ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=detail)
    )


# Tries each arbiter once from this node, whether the cluster runs or not: can it be used, and does it answer?
# Only looks are taken (`Operation.LOOK`): nothing is granted, nothing is recorded. Drivers are opened outside of a running loop, so that
# none of them begins, or ends, what it does for a node that runs (a witness would take that for the node's departure).


NOT_ASKED = ("disk",)  # its process answers only while the node runs; `quorate disk check` reads the device itself


def try_arbiters(arbiters: tuple[Arbiter, ...], surroundings: Callable[[], Surroundings]) -> dict[str, str]:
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
