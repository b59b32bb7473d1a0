"""An update of the nodes as data: the run that all members hold, and what the updater of a node tells of its work (docs/update.md).

`Updates` is replicated state: one line of JSON in a set of the cluster's own (`model/cib/update_marks`). A `OrderResult` is a private
attribute of its node, so it goes with the node, and the updater tells it again from its own disk.
"""

from __future__ import annotations

import enum
from typing import Final, Literal

import msgspec

from quorate.model.sentences import Said
from quorate.model.untrusted import decode_attribute

WORD: Final = "quorate-update"  # the attribute
STEP: Final = "update:"  # with which the ids of its changes begin
EARLIER_MAX = 12  # runs that are remembered
STOPS_MAX = 5  # of one run
LISTED_MAX = 300  # packages that a word names
TEXT_MAX = 600  # characters of a problem or a note
_NAME_MAX = 128  # characters of the name or version of a package
_COUNT_MAX = 1_000_000  # packages of one update
DAY_MINUTES = 24 * 60

Reboot = Literal["never", "when-needed", "always"]


class UpdateStep(enum.Enum):
    """The steps of an update. From `CLEARING` to `WATCHING` they are about one node, and are gone through for each."""

    SURVEYING = "surveying"  # each node finds out what it would install
    PLANNED = "planned"  # somebody reads the plan
    FETCHING = "fetching"  # each node downloads
    WAITING = "waiting"  # for the window, and for a cluster at rest
    CLEARING = "clearing"  # the node asks whether the cluster can do without it
    EMPTYING = "emptying"
    INSTALLING = "installing"  # the node leaves, installs, reboots, and joins
    CHECKING = "checking"  # whether it could start the services
    RETURNING = "returning"
    WATCHING = "watching"  # its services, and the user's check
    FINISHING = "finishing"  # services go where the configuration wants them
    HELD = "held"
    STOPPED = "stopped"
    DONE = "done"
    ABANDONED = "abandoned"


OF_ALL = (UpdateStep.SURVEYING, UpdateStep.FETCHING)
OF_ONE = (
    UpdateStep.CLEARING,
    UpdateStep.EMPTYING,
    UpdateStep.INSTALLING,
    UpdateStep.CHECKING,
    UpdateStep.RETURNING,
    UpdateStep.WATCHING,
)
AT_REST = (UpdateStep.HELD, UpdateStep.STOPPED)


class Options(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The options of an update. `program`: in place of the package manager. `between`: minutes of the day, by the DC's clock. `timeout_s`:
    of each step. `may_stop`: primitives that need no second place. `is_drilled`: nodes are compared as by `quorate drill --check`."""

    reboot: Reboot = "when-needed"
    program: tuple[str, ...] = ()
    check: tuple[str, ...] = ()
    between: tuple[int, int] | None = None
    hold_after: int = 0
    timeout_s: int = 1800
    watch_s: int = 30
    may_stop: tuple[str, ...] = ()
    is_drilled: bool = True


class Turn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One node of a run. `packages`: how many it installs. `has_work`: something to install, or a reboot. `trials`: services that are to
    run on it first; `is_tried`: they prefer it. `is_suspect`: it was touched, and has not passed all checks since. `is_installed`: its
    packages are complete. `interruptions`: of its installation."""

    node: str
    packages: int = 0
    has_work: bool = True
    trials: tuple[str, ...] = ()
    is_tried: bool = False
    is_suspect: bool = False
    is_installed: bool = False
    is_done: bool = False
    has_rebooted: bool = False
    interruptions: int = 0
    began_at: int = 0
    ended_at: int = 0
    notes: tuple[str, ...] = ()


class UpdateRun(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One run of an update. `order`: grows with each step, and names what the nodes are to do in it. `node`: whose turn it is. `emptied`:
    the node that takes no services. `boots`: of all nodes when the turn began; the node's own as its order has it. `serving`: primitives
    that ran then. `doubt`: why the run stops as soon as the node is back. `is_agreed`: somebody has said yes to the plan. `is_ending`: it
    was abandoned while a node was away. `has_begun`: a node was done since the start or the last `resume`. `stops`: causes, the last one is
    the present one."""

    id: str
    by: str
    began_at: int
    turns: tuple[Turn, ...]
    options: Options = msgspec.field(default_factory=Options)
    step: UpdateStep = UpdateStep.SURVEYING
    order: int = 0
    step_at: int = 0
    node: str = ""
    emptied: str = ""
    boots: dict[str, str] = {}
    serving: tuple[str, ...] = ()
    doubt: Said = ""
    is_agreed: bool = False
    is_fetched: bool = False
    is_ending: bool = False
    has_begun: bool = False
    stops: tuple[Said, ...] = ()

    @property
    def key(self) -> str:
        """The key of the present order."""
        return f"{self.id}/{self.order}"

    @property
    def left(self) -> tuple[Turn, ...]:
        return tuple(turn for turn in self.turns if not turn.is_done)

    @property
    def turn(self) -> Turn | None:
        return next((turn for turn in self.turns if turn.node == self.node), None)

    @property
    def preferred(self) -> tuple[tuple[str, str], ...]:
        """(service, node) of all that is tried on a patched node."""
        if self.step is UpdateStep.FINISHING:
            return ()
        return tuple((service, turn.node) for turn in self.turns if turn.is_tried for service in turn.trials)


class Rebooting(msgspec.Struct, frozen=True, kw_only=True):
    """A node whose system has asked for a reboot, and that may go in this boot of it."""

    node: str
    boot_id: str


class Updates(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """`serial` grows by one with each change, which the log has under the id `request`. `earlier`: runs that are over, the oldest first."""

    serial: int = 0
    request: str = ""
    run: UpdateRun | None = None
    rebooting: Rebooting | None = None
    earlier: tuple[UpdateRun, ...] = ()

    @property
    def text(self) -> str:
        return msgspec.json.encode(self, order="deterministic").decode()


class Package(msgspec.Struct, frozen=True, array_like=True):
    """A package that an update installs. `former`: "" for a new one."""

    name: str
    version: str
    former: str = ""


class Survey(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a node would install with `manager`. `count`: of all packages; a word names only the first ones. `kept_back`: newer ones that it
    will not install. `reboot`: why one is expected."""

    manager: str
    count: int = 0
    packages: tuple[Package, ...] = ()
    kept_back: tuple[str, ...] = ()
    reboot: str = ""


Outcome = Literal["", "working", "done", "failed", "interrupted", "skipped"]


class OrderResult(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What came of the order `key`, told in the boot `boot_id`. `interrupted`: the machine or the updater ended in the middle. `skipped`:
    nothing was begun. `wants_reboot`: the system waits for its turn."""

    boot_id: str
    key: str = ""
    outcome: Outcome = ""
    problem: str = ""
    survey: Survey | None = None
    has_rebooted: bool = False
    notes: tuple[str, ...] = ()
    wants_reboot: bool = False

    @property
    def text(self) -> str:
        return msgspec.json.encode(self).decode()


def read_word(text: str | None) -> OrderResult | None:
    """Return the result that a node reports in its attribute, or None if it is not sound. A remote node may be untrusted, and parts of the
    result go into the configuration, so each part is cut to its bound."""
    word = decode_attribute(text, OrderResult)
    if (
        word is None
        or max(len(word.boot_id), len(word.key)) > TEXT_MAX
        or (word.survey and not 0 <= word.survey.count <= _COUNT_MAX)
    ):
        return None
    notes = tuple(note[:TEXT_MAX] for note in word.notes[:LISTED_MAX])
    return msgspec.structs.replace(
        word, problem=word.problem[:TEXT_MAX], notes=notes, survey=word.survey and _bounded(word.survey)
    )


def _bounded(survey: Survey) -> Survey:
    packages = (
        Package(*(text[:_NAME_MAX] for text in (each.name, each.version, each.former)))
        for each in survey.packages[:LISTED_MAX]
    )
    return Survey(
        manager=survey.manager[:_NAME_MAX],
        count=survey.count,
        packages=tuple(packages),
        reboot=survey.reboot[:TEXT_MAX],
        kept_back=tuple(name[:_NAME_MAX] for name in survey.kept_back[:LISTED_MAX]),
    )


def has_work(survey: Survey, options: Options) -> bool:
    """Whether the node has to be emptied."""
    reboots = options.reboot == "always" or (options.reboot == "when-needed" and bool(survey.reboot))
    return bool(survey.count or options.program) or reboots


def clock_of(between: tuple[int, int]) -> str:
    """A window of the day as `--between` has it."""
    return "-".join(f"{minute // 60:02}:{minute % 60:02}" for minute in between)
