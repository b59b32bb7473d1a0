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
})  # fmt: skip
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


def service_pids(processes: Sequence[ServiceProcess], own_programs: Collection[str] = ()) -> frozenset[int]:
    """Return the PIDs of the live processes that belong to the service. All other live processes were left running on
    purpose.

    `own_programs` are the names of the agent and of the files in the resource's parameters. A process is classified the
    same way as its parent.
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
    return frozenset(pid for pid in live_by_pid if _root_pid(pid, live_by_pid) in service_root_pids)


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


def _root_pid(pid: int, live_by_pid: Mapping[int, ServiceProcess]) -> int:
    for _ in live_by_pid:  # bounded, because a reused PID can make the parents a cycle
        if live_by_pid[pid].parent_pid not in live_by_pid:
            break
        pid = live_by_pid[pid].parent_pid
    return pid
