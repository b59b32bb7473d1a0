"""Who waits for a disk, a file system or memory: by the file of its system call, and the functions of the kernel in which it stands.

Names of functions change with the kernel. So they only choose between sentences, or forbid one; none is made without a file, a device or
a mount that the kernel names, but for memory.
"""

from __future__ import annotations

from quorate.model.agents.waits import Look, Process

from .cause import Cause

_OWN_LIMIT = ("mem_cgroup_oom_synchronize", "mem_cgroup_handle_over_high", "__mem_cgroup_handle_over_high", "try_to_free_mem_cgroup_pages")
_NO_MEMORY = ("throttle_direct_reclaim", "try_to_free_pages", "__alloc_pages_direct_compact", "oom_killer_disable")
_SWAPPED = ("do_swap_page", "swap_readpage", "swap_read_folio")
_READ_WHILE_RUNNING = ("filemap_fault", "__do_fault")
# a lock in the kernel: not the disk itself
_HELD_BY_OTHERS = ("rwsem_", "__mutex_lock", "mutex_lock", "percpu_rwsem_wait", "__percpu_down_read")
_NO_WRITES = ("percpu_rwsem_wait", "__percpu_down_read")  # of a file system, while it is frozen
_NETWORK = ("nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "ocfs2", "gfs2", "9p")
_FOR_FILES = ("fuse_", "request_wait_answer")
_FILLING = ("wait_for_partner", "fifo_open")


def cause(process: Process, look: Look) -> Cause | None:
    """What a process in state D waits for, or None if no rule fits."""
    if _stands_in(process, *_OWN_LIMIT):
        return Cause.of("no-memory-in-group", process, "memory")
    if _stands_in(process, *_SWAPPED):
        return Cause.of("swapped", process, "memory")
    if _stands_in(process, *_NO_MEMORY):
        return Cause.of("no-memory", process, "memory")
    if process.call in ("mount", "umount2"):
        return _mounting(process)
    if process.call == "sync":
        return Cause.of("sync", process, "sync")
    if process.place is None:
        return Cause.of("page", process) if not process.call and _stands_in(process, *_READ_WHILE_RUNNING) else None
    return _of_file_system(process) or _of_device(process, look)


def asleep(process: Process) -> Cause | None:
    """What file or file system a process in state S waits for, or None. Some file systems let it sleep in that state."""
    if process.call in ("mount", "umount2"):
        return _mounting(process)
    if not process.file.startswith("/"):
        return None
    if _stands_in(process, *_FILLING):
        return Cause.of("fifo", process, process.file, file=process.file)
    if found := _of_file_system(process):
        return found
    is_terminal = process.file.startswith(("/dev/tty", "/dev/pts/", "/dev/console"))
    return Cause.of("input", process, process.file, file=process.file) if is_terminal and process.call == "read" else None


def _mounting(process: Process) -> Cause | None:
    code = "mounts" if process.call == "mount" else "unmounts"
    return Cause.of(code, process, process.file, file=process.file) if process.file else None


def _of_file_system(process: Process) -> Cause | None:
    place = process.place
    if place is None:
        return None
    if place.type.startswith("fuse") and place.type != "fuseblk" or place.type in _NETWORK:
        is_there = place.type in _NETWORK or _stands_in(process, *_FOR_FILES)
        code = "server-of-files" if place.type in _NETWORK else "file-system"
        return Cause.of(code, process, place.point, point=place.point, source=place.source, type=place.type) if is_there else None
    if _stands_in(process, *_NO_WRITES) and (place.device or place.source.startswith("/dev/")):
        return Cause.of("file-system-frozen", process, place.point, point=place.point)
    return None


def _of_device(process: Process, look: Look) -> Cause | None:
    assert process.place is not None
    device = look.devices.get(process.place.device)
    if device is None or _stands_in(process, "fuse_", "nfs", "rpc_"):  # the path led elsewhere
        return None
    about = {"device": device.name, "file": process.file}
    if device.is_suspended:
        return Cause.of("disk-suspended", process, device.name, **about)
    if not device.completed:
        return Cause.of("disk-silent", process, device.name, time=f"{look.window_ms / 1000:.1f}s", **about)
    return None if _stands_in(process, *_HELD_BY_OTHERS) else Cause.of("disk", process, device.name, **about)


def _stands_in(process: Process, *names: str) -> bool:
    return any(function.startswith(names) for function in process.functions)
