"""The data types of a rolling update of the nodes: the replicated run, and the reports of each node's updater
(docs/operate/patching.md).

A *run* updates the whole cluster, one node after another, and one node's part is its *turn*. The run goes through
*steps* (`UpdateStep`). A step may give the nodes an *order*, such as to download or install, which the *updater*
process on each node executes.

`Updates` is replicated state: one line of JSON in a property set that the cluster owns (`model/cib/update_marks`). A
node reports the `OrderResult` in a private attribute. The attribute is lost when the node leaves, and the updater then
publishes it again from its own disk.
"""

from __future__ import annotations

import enum
from typing import Final, Literal

import msgspec

from quorate.model.encoding.untrusted import decode_attribute
from quorate.model.sentences import LocalizedText

RESULT_ATTRIBUTE: Final = "quorate-update"  # the node attribute that holds the `OrderResult`
CHANGE_ID_PREFIX: Final = "update:"  # the id prefix of the changes that an update makes
FINISHED_RUNS_MAX = 12  # How many finished runs are kept.
STOP_REASONS_MAX = 5  # How many stop reasons are kept per run.
LISTED_PACKAGES_MAX = 300  # packages listed in one result
TEXT_MAX = 600  # characters of a problem or a note
_NAME_MAX = 128  # characters of the name or version of a package
_COUNT_MAX = 1_000_000  # packages of one update
DAY_MINUTES = 24 * 60

RebootPolicy = Literal["never", "when-needed", "always"]


class UpdateStep(enum.Enum):
    """The steps of an update.

    Those from `AWAITING_CLEARANCE` to `WATCHING` concern one node, and are repeated for each node.
    """

    SURVEYING = "surveying"  # each node finds out what it would install
    PLANNED = "planned"  # an operator reviews the plan
    FETCHING = "fetching"  # each node downloads
    WAITING = "waiting"  # Waiting for the time window, and for the cluster to be idle.
    AWAITING_CLEARANCE = "clearing"  # the node asks whether the cluster can do without it
    DRAINING = "emptying"  # services move off the node
    INSTALLING = "installing"  # the node leaves, installs, reboots, and joins
    CHECKING = "checking"  # The node checks whether it could start the services.
    RETURNING = "returning"  # the node accepts services again
    WATCHING = "watching"  # The node's services are monitored, and the user's check is run.
    FINISHING = "finishing"  # services move to where the configuration prefers them
    HELD = "held"  # paused as `UpdateOptions.pause_after_nodes` asks, until `quorate update resume`
    STOPPED = "stopped"  # paused by a problem, until an operator resumes or abandons the run
    DONE = "done"
    ABANDONED = "abandoned"


ALL_NODE_STEPS = (UpdateStep.SURVEYING, UpdateStep.FETCHING)
PER_NODE_STEPS = (
    UpdateStep.AWAITING_CLEARANCE,
    UpdateStep.DRAINING,
    UpdateStep.INSTALLING,
    UpdateStep.CHECKING,
    UpdateStep.RETURNING,
    UpdateStep.WATCHING,
)
PAUSED_STEPS = (UpdateStep.HELD, UpdateStep.STOPPED)


class UpdateOptions(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The options of an update."""

    reboot: RebootPolicy = "when-needed"
    install_command: tuple[str, ...] = msgspec.field(
        default=(), name="program"
    )  # a command to run instead of the package manager
    check_command: tuple[str, ...] = msgspec.field(
        default=(), name="check"
    )  # The user's command that checks a node after its update.
    window: tuple[int, int] | None = msgspec.field(
        default=None, name="between"
    )  # the time window in minutes of the day, by the DC's clock
    pause_after_nodes: int = msgspec.field(
        default=0, name="hold_after"
    )  # pause after this many nodes are done; 0: never
    timeout_s: int = 1800  # for each step
    watch_s: int = 30  # how long the step `WATCHING` observes a node's services
    # primitives that may stop while their node is updated, so they need no other node to run on
    stoppable_primitives: tuple[str, ...] = msgspec.field(default=(), name="may_stop")
    checks_readiness: bool = msgspec.field(
        default=True, name="is_drilled"
    )  # compare the nodes as `quorate drill --check` does


class NodeUpdateTurn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The progress of one node in a run."""

    node: str
    package_count: int = msgspec.field(default=0, name="packages")
    has_work: bool = True  # it has something to install, or must reboot
    trial_services: tuple[str, ...] = msgspec.field(
        default=(), name="trials"
    )  # services that are moved to it after its update, to try them there first
    is_trial_started: bool = msgspec.field(default=False, name="is_tried")  # those services now prefer this node
    is_suspect: bool = False  # it was modified, and has not passed all checks since
    is_installed: bool = False  # its packages are completely installed
    is_done: bool = False
    has_rebooted: bool = False
    interruptions: int = 0  # how often its installation was interrupted
    began_at: int = 0
    ended_at: int = 0
    notes: tuple[str, ...] = ()


class UpdateRun(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One run of an update."""

    id: str
    requested_by: str = msgspec.field(name="by")
    began_at: int
    node_turns: tuple[NodeUpdateTurn, ...] = msgspec.field(name="turns")
    options: UpdateOptions = msgspec.field(default_factory=UpdateOptions)
    step: UpdateStep = UpdateStep.SURVEYING
    order_number: int = msgspec.field(
        default=0, name="order"
    )  # increases with each step, and identifies the order that the nodes execute in it
    step_began_at: int = msgspec.field(default=0, name="step_at")
    node: str = ""  # the node whose turn it is
    drained_node: str = msgspec.field(default="", name="emptied")  # the node that accepts no services
    # The boot ids of all nodes when the turn began, to detect unexpected reboots. The entry of the node whose turn it
    # is gets updated after its planned reboot.
    boot_ids: dict[str, str] = msgspec.field(default={}, name="boots")
    running_primitives: tuple[str, ...] = msgspec.field(
        default=(), name="serving"
    )  # the primitives that were running when the turn began
    pending_stop_reason: LocalizedText = msgspec.field(
        default="", name="doubt"
    )  # why the run must stop as soon as the node is back
    # The node whose turn is next, while the step `WAITING` waits for its primary to move. Older releases ignore it.
    switchover_node: str = msgspec.field(default="", name="switchover")
    is_approved: bool = msgspec.field(default=False, name="is_agreed")  # an operator has approved the plan
    is_download_done: bool = msgspec.field(default=False, name="is_fetched")
    is_abandon_pending: bool = msgspec.field(
        default=False, name="is_ending"
    )  # the run was abandoned while a node was offline
    has_started_node: bool = msgspec.field(
        default=False, name="has_begun"
    )  # a node's turn has begun since the start or the last `resume`
    stop_reasons: tuple[LocalizedText, ...] = msgspec.field(
        default=(), name="stops"
    )  # the reasons for which the run stopped; the last is the current one

    @property
    def order_key(self) -> str:
        """Return the key of the current order."""
        return f"{self.id}/{self.order_number}"

    @property
    def remaining_turns(self) -> tuple[NodeUpdateTurn, ...]:
        return tuple(turn for turn in self.node_turns if not turn.is_done)

    @property
    def current_turn(self) -> NodeUpdateTurn | None:
        return next((turn for turn in self.node_turns if turn.node == self.node), None)

    @property
    def trial_placements(self) -> tuple[tuple[str, str], ...]:
        """Return (service, node) for each service that is being tried on an updated node."""
        if self.step is UpdateStep.FINISHING:
            return ()
        return tuple(
            (service, turn.node) for turn in self.node_turns if turn.is_trial_started for service in turn.trial_services
        )


class RebootPermit(msgspec.Struct, frozen=True, kw_only=True):
    """The permission for a node to reboot, which its operating system has requested. It is valid only for `boot_id`."""

    node: str
    boot_id: str


class Updates(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The replicated state of all updates."""

    serial: int = 0  # increases by one with each change
    request_id: str = msgspec.field(default="", name="request")  # the id of that change in the log
    run: UpdateRun | None = None
    reboot_permit: RebootPermit | None = msgspec.field(default=None, name="rebooting")
    finished_runs: tuple[UpdateRun, ...] = msgspec.field(default=(), name="earlier")  # finished runs, oldest first

    @property
    def text(self) -> str:
        return msgspec.json.encode(self, order="deterministic").decode()


class Package(msgspec.Struct, frozen=True, array_like=True):
    """A package that an update installs. `installed_version` is "" for a new package."""

    name: str
    version: str
    installed_version: str = msgspec.field(default="", name="former")


class PackageSurvey(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a node would install with the package manager `package_manager`."""

    package_manager: str = msgspec.field(name="manager")
    count: int = 0  # the total number of packages; `packages` lists only the first ones
    packages: tuple[Package, ...] = ()
    kept_back: tuple[str, ...] = ()  # packages with newer versions that it will not install
    reboot_reason: str = msgspec.field(default="", name="reboot")  # why a reboot is expected


OrderOutcome = Literal["", "working", "done", "failed", "interrupted", "skipped"]


class OrderResult(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of the order `order_key`, reported during the boot `boot_id`.

    The outcome "interrupted" means that the machine or the updater stopped partway. "skipped" means that nothing was
    started.
    """

    boot_id: str
    order_key: str = msgspec.field(default="", name="key")
    outcome: OrderOutcome = ""
    problem: str = ""
    survey: PackageSurvey | None = None
    has_rebooted: bool = False
    notes: tuple[str, ...] = ()
    wants_reboot: bool = False  # the operating system is waiting for its turn to reboot

    @property
    def text(self) -> str:
        return msgspec.json.encode(self).decode()


def parse_order_result(text: str | None) -> OrderResult | None:
    """Return the result that a node reports in its attribute, or None if it is invalid.

    A remote node may be untrusted, and parts of the result go into the configuration, so each part is truncated to its
    limit.
    """
    result = decode_attribute(text, OrderResult)
    if (
        result is None
        or max(len(result.boot_id), len(result.order_key)) > TEXT_MAX
        or (result.survey and not 0 <= result.survey.count <= _COUNT_MAX)
    ):
        return None
    notes = tuple(note[:TEXT_MAX] for note in result.notes[:LISTED_PACKAGES_MAX])
    return msgspec.structs.replace(
        result, problem=result.problem[:TEXT_MAX], notes=notes, survey=result.survey and _truncate_survey(result.survey)
    )


def _truncate_survey(survey: PackageSurvey) -> PackageSurvey:
    packages = (
        Package(*(text[:_NAME_MAX] for text in (package.name, package.version, package.installed_version)))
        for package in survey.packages[:LISTED_PACKAGES_MAX]
    )
    return PackageSurvey(
        package_manager=survey.package_manager[:_NAME_MAX],
        count=survey.count,
        packages=tuple(packages),
        reboot_reason=survey.reboot_reason[:TEXT_MAX],
        kept_back=tuple(name[:_NAME_MAX] for name in survey.kept_back[:LISTED_PACKAGES_MAX]),
    )


def has_work(survey: PackageSurvey, options: UpdateOptions) -> bool:
    """Return whether the node has anything to install or must reboot, so that its services have to be moved off."""
    needs_reboot = options.reboot == "always" or (options.reboot == "when-needed" and bool(survey.reboot_reason))
    return bool(survey.count or options.install_command) or needs_reboot


def format_window(window: tuple[int, int]) -> str:
    """Format a daily time window in the syntax of `--between`."""
    return "-".join(f"{minute // 60:02}:{minute % 60:02}" for minute in window)
