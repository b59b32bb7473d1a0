"""Decides which processes to kill when some are still alive after a resource agent's stop action.

Processes of the service itself, such as orphaned database workers, are killed. Processes that were left running on
purpose, such as the `rpcbind` that an NFS agent started, are only reported. The caller collects the facts
(`host/services/survey.py`) and does the killing; nothing here does I/O.
docs/decisions/0304-what-a-stop-kills.md gives the reasons for each rule.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

import msgspec

# Daemons that stock agents, or the commands that they call, start on demand for the whole machine.
SHARED_DAEMONS = frozenset({
    "rpcbind", "rpc.statd", "rpc.idmapd", "rpc.mountd", "rpc.gssd", "rpc.svcgssd", "sm-notify", "nfsdcld", "gssproxy", "blkmapd",
    "iscsid", "iscsiuio", "tgtd", "multipathd", "mdmon", "dmeventd", "lvmetad", "lvmpolld", "zed",
    "ssh", "ssh-agent", "gpg-agent", "dirmngr", "keyboxd", "scdaemon", "dbus-daemon", "dbus-launch", "epmd",
    "conmon", "containerd-shim", "containerd-shim-runc-v2", "aardvark-dns", "slirp4netns", "pasta", "catatonit", "virtlogd", "virtlockd",
    "sendmail", "postdrop", "exim4", "exim",
    "saphostexec", "saposcol",
})  # fmt: skip
# Servers that the first client starts, and that then run the programs of all clients as their children.
MULTIPLEXERS = frozenset({"tmux"})
_INTERPRETER = re.compile(
    r"(python|pypy|perl|ruby|php|lua|tclsh|java|node|nodejs|dotnet|mono|beam\.smp|busybox|(ba|da|k|z|a)?sh)[\d.]*"
)


class ServiceProcess(msgspec.Struct, frozen=True, kw_only=True):
    """A process that a service has started, or one of its main processes that has exited."""

    pid: int
    parent_pid: int = 1
    session: int = 0  # 0 if it is not known
    program: str = ""  # the name of its executable, without the directory
    is_main: bool = False  # an action of the agent has left it running, and its parent is not part of the service
    has_exited: bool = False  # only for a main process
    # Known to belong to the service: it descends from a main process that exited, or this stop already signalled it.
    is_known_service_process: bool = False
    was_left_running: bool = False  # an earlier stop left it running on purpose
    has_pid_file: bool = False  # a pid file still names it
    has_own_pid_file: bool = False  # that file is named after the agent, or after a file in the resource's parameters
    has_crashed_child: bool = False  # one of its descendants has crashed, and no monitor has succeeded since
    serves_fuse: bool = False
    is_foreign_main: bool = False  # it is a main process of another resource
    has_executed: bool = False  # it has executed a program since it was forked, so it is no mere worker
    is_group_leader: bool = False  # it has a process group of its own, as a job has
    is_from_own_start: bool = False  # it may have been created while this service's agent was starting something
    # It may have been created during the start of another resource, which has no processes of its own.
    is_from_other_start: bool = False
    has_stopped_child: bool = False  # one of its children has exited during the agent's stop
    is_newcomer: bool = False  # it was created during the stop, perhaps by a supervisor that restarts the service


def service_pids(processes: Sequence[ServiceProcess], own_programs: Collection[str] = ()) -> frozenset[int]:
    """Return the PIDs of the live processes that belong to the service. All other live processes were left running on
    purpose.

    `own_programs` are the names of the agent and of the files in the resource's parameters. A process is classified the
    same way as its parent, unless that parent is shared with another resource.
    """
    live_by_pid = {process.pid: process for process in processes if not process.has_exited}
    exited_processes = [process for process in processes if process.has_exited]
    roots = [
        process
        for process in live_by_pid.values()
        if process.parent_pid not in live_by_pid and not process.was_left_running
    ]
    main_processes = _service_mains(
        [root for root in roots if root.is_main], own_programs, has_main_exited=bool(exited_processes)
    )
    orphans = [root for root in roots if not root.is_main and _is_orphan_of(root, (*exited_processes, *main_processes))]
    service_root_pids = {
        root.pid for root in (*main_processes, *orphans, *(root for root in roots if root.is_known_service_process))
    }
    lineages = {pid: _lineage(pid, live_by_pid) for pid in live_by_pid}
    foreign_lineages = [lineage for lineage in lineages.values() if _is_foreign(lineage)]
    shared_pids = {process.pid for lineage in foreign_lineages for process in lineage}
    foreign_pids = {lineage[0].pid for lineage in foreign_lineages}

    def is_own(lineage: Sequence[ServiceProcess]) -> bool:
        if lineage[-1].pid not in shared_pids:
            return lineage[-1].pid in service_root_pids
        return not any(process.pid in foreign_pids for process in lineage) and any(
            process.pid not in shared_pids and _is_own_job(process) for process in lineage
        )

    return frozenset(pid for pid, lineage in lineages.items() if is_own(lineage))


def _is_foreign(lineage: Sequence[ServiceProcess]) -> bool:
    """Return whether the first process of a lineage belongs to another resource.

    The time of its creation is not enough, because a service forks while other resources start.
    """
    process = lineage[0]
    if process.is_foreign_main or len(lineage) == 1:
        return process.is_foreign_main
    parent = lineage[1]
    if parent.program in MULTIPLEXERS:
        return process.is_from_other_start or not process.is_from_own_start  # It may be an administrator's session.
    if (
        not (process.is_from_other_start and process.has_executed)
        or process.is_newcomer
        or lineage[-1].has_own_pid_file
    ):
        return False
    return sum((process.is_group_leader, not process.is_from_own_start, parent.has_stopped_child)) >= 2


def _is_own_job(process: ServiceProcess) -> bool:
    """Return whether a shared helper runs this process for the service that is being stopped."""
    is_job = process.has_executed and process.is_group_leader
    return is_job and process.is_from_own_start and not (process.is_from_other_start or process.was_left_running)


def _service_mains(
    mains: Sequence[ServiceProcess], own_programs: Collection[str], *, has_main_exited: bool
) -> list[ServiceProcess]:
    """Return the live main processes that are the service itself rather than helpers."""
    named_mains = [main for main in mains if main.program in own_programs and not _is_interpreter(main)]
    certain_mains = [
        main
        for main in mains
        if not main.has_pid_file and (main in named_mains or (main.has_crashed_child and not _is_shared(main)))
    ]
    if certain_mains or has_main_exited:
        return certain_mains
    # No process is certain, and none has exited: the agent has lost track of the service, or has not waited for its
    # exit.
    likely_mains = [main for main in mains if (main in named_mains or main.has_own_pid_file) and not _is_shared(main)]
    return likely_mains or [main for main in mains if not (main.has_pid_file or _is_shared(main))]


def _is_orphan_of(orphan: ServiceProcess, mains: Sequence[ServiceProcess]) -> bool:
    """Return whether a process whose parent is gone descends from one of these main processes."""
    if orphan.program and not _is_interpreter(orphan) and any(orphan.program == main.program for main in mains):
        return True
    shares_session = bool(orphan.session) and any(orphan.session == main.session for main in mains)
    return shares_session and not _is_shared(orphan)


def _is_shared(process: ServiceProcess) -> bool:
    return process.program in SHARED_DAEMONS or process.serves_fuse


def _is_interpreter(process: ServiceProcess) -> bool:
    return _INTERPRETER.fullmatch(process.program) is not None


def _lineage(pid: int, live_by_pid: Mapping[int, ServiceProcess]) -> list[ServiceProcess]:
    """Return a process, its parent, and so on up to its highest live ancestor."""
    lineage = [live_by_pid[pid]]
    # The length is bounded, because a reused PID can make the parents a cycle.
    while lineage[-1].parent_pid in live_by_pid and len(lineage) <= len(live_by_pid):
        lineage.append(live_by_pid[lineage[-1].parent_pid])
    return lineage
