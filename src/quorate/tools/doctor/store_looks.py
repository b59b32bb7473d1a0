"""What the store of this node says that somebody must look at: why it stays closed, values that do not count any more, and a Patroni
that gives up too soon."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.doctor import Problem
from quorate.model.sentences import Said, say, with_remedy
from quorate.model.settings import Settings

from ..failure import CommandFailed
from ..store import patroni
from ..store.client import Absent, Connection

CODE = "store-trouble"
SECONDS = 2.0
RETRY_SECONDS_MIN = 5  # `quorate reload` takes the node out of the store's group twice
PASSING = ("", "not-off", "no-right", "meeting", "starting", "leaving", "slow", "too-many")  # the cluster's own state says more of these


def problems(settings: Settings) -> Iterator[Problem]:
    """The problems with the store of a node that runs."""
    if settings.node not in settings.store.nodes:
        return
    try:
        with Connection({"QUORATE_RUN": settings.run_dir}, seconds=SECONDS) as connection:
            looks, databases = connection.looks(), patroni.databases(connection)
    except Absent:
        yield _problem(with_remedy(say("store.silent"), say("store.see-log")))
        return
    except CommandFailed:
        return  # who asks may not, and root will hear of it
    if looks.why not in PASSING:
        yield _problem(say(f"store.{looks.why}", node=looks.other))
    for path in looks.kept:
        yield _problem(with_remedy(say("store.values-aside", path=path), say("store.look-and-delete", path=path)))
    for scope, database in databases.items():
        if database.retry_timeout < RETRY_SECONDS_MIN:
            what = say("store.impatient", scope=scope, seconds=f"{database.retry_timeout:g}")
            yield _problem(with_remedy(what, say("store.be-patient", seconds=RETRY_SECONDS_MIN)), "store-impatient")


def _problem(said: Said, code: str = CODE) -> Problem:
    return Problem(code=code, place="[store]", said=said, fatal=False)
