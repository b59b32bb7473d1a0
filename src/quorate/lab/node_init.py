"""PID 1 of a node in the lab (a test cluster in Linux namespaces). It builds the node's file system view, starts the
node's boot commands, and reaps orphans until it is killed.

The lab's supervisor (`keeper`) starts it as `node_init.py SPEC`, where SPEC is a JSON file (see
`machine.Machine.spec`). The outer process creates the namespaces and waits; its child is the node. The startup protocol
on standard input and output is:

1. It prints `child PID`, with the PID in the supervisor's namespace.
2. It prints `built PID`, with the host PID, once the file systems are mounted.
3. On reading `go`, it configures the interfaces that the supervisor has moved in.
4. It prints `ready`.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from quorate.lab import control_group, kernel, kernel_files
else:  # Import the modules without their package, which makes a node boot in a third of the time.
    sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
    import control_group
    import kernel
    import kernel_files

DEVICES = ("null", "zero", "full", "random", "urandom", "tty")


def main() -> int:
    with open(sys.argv[1]) as file:
        spec = json.load(file)
    kernel.die_with_parent()
    cgroup = control_group.ControlGroup(spec["boot_id"])
    kernel.unshare(
        kernel.CLONE_NEWNS | kernel.CLONE_NEWUTS | kernel.CLONE_NEWIPC | kernel.CLONE_NEWNET | kernel.CLONE_NEWPID
    )
    read_end, write_end = os.pipe()
    child = os.fork()
    if child:
        print(f"child {child}", flush=True)
        os.close(write_end)
        signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGKILL))
        _, status = os.waitpid(child, 0)
        cgroup.remove()
        return os.waitstatus_to_exitcode(status) & 0xFF
    kernel.die_with_parent()
    os.close(write_end)
    os.read(read_end, 1)  # Wait until the parent has printed its line.
    os.close(read_end)
    host_pid = os.readlink("/proc/self")  # /proc is still the host's, so this is the host PID.
    try:
        if cgroup.exists:
            cgroup.enter()
            kernel.unshare(kernel.CLONE_NEWCGROUP)
        set_up_node(spec)
        if cgroup.exists:
            kernel.mount("cgroup2", "/sys/fs/cgroup", "cgroup2")
    except OSError as error:
        print(f"failed {error}", flush=True)
        return 1
    # The supervisor moves the interfaces in on "built", and sends "go" when they are there.
    print(f"built {host_pid}", flush=True)
    if sys.stdin.readline().strip() != "go":
        return 1
    subprocess.run(["ip", "-batch", "-"], input="\n".join(spec["ip"]), text=True, check=True)
    run_init(spec)
    return 0


def set_up_node(spec: dict[str, Any]) -> None:
    """Mount the node's file systems, and set its boot id, host name and environment."""
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    # Open the host's paths that the node needs, before the mounts below hide them.
    open_paths = [(path, os.open(path, os.O_PATH | os.O_CLOEXEC)) for path in spec["keep_paths"]]
    open_files = {name: os.open(path, os.O_PATH | os.O_CLOEXEC) for name, path in spec["handles"].items()}
    state = spec["state"]
    if spec["is_guarded"]:  # A guarded node can write only to its own disk, not to the host's files.
        kernel.set_writable("/", False)
    for mount_point, directory in (("/etc", "etc"), ("/var/lib", "lib"), ("/var/log", "log")):
        kernel.bind_mount(f"{state}/{directory}", mount_point)
        kernel.set_writable(mount_point, True)
    for mount_point, mode in (("/tmp", "1777"), ("/var/tmp", "1777")):
        kernel.mount("tmpfs", mount_point, "tmpfs", data=f"mode={mode}")
    mount_run(spec["owners"])
    for path, fd in sorted(open_paths):  # Parents before their children.
        if not os.path.exists(path):
            os.makedirs(path)
            kernel.bind_mount(f"/proc/self/fd/{fd}", path)
    mount_sbin(spec["sbin"])
    mount_dev(spec["devices"], open_files)
    os.makedirs("/run/laboratory")
    # the socket of the lab's fence device, and the log in which `observer.py` records the node's addresses
    for name in ("power", "observations"):
        target = f"/run/laboratory/{name}"
        os.close(os.open(target, os.O_CREAT | os.O_WRONLY))
        kernel.bind_mount(f"/proc/self/fd/{open_files[name]}", target)
        kernel.set_writable(target, True)
    for mount_point, kind in (("/proc", "proc"), ("/sys", "sysfs")):
        kernel.set_writable(mount_point, False)  # The host's mounts stay beneath the node's.
        kernel.mount(kind, mount_point, kind)
    kernel_files.protect()
    with open("/run/laboratory/boot_id", "w") as file:
        file.write(spec["boot_id"] + "\n")
    kernel.bind_mount("/run/laboratory/boot_id", "/proc/sys/kernel/random/boot_id")
    import socket

    socket.sethostname(spec["node"])
    for key in [key for key in os.environ if key.startswith(("PIP_", "OCF_", "PYTEST"))]:
        del os.environ[key]
    os.environ.update(spec["environment"])
    os.chdir("/")


def mount_run(owners: dict[str, tuple[int, int]]) -> None:
    """Mount a fresh /run with empty copies of the host's directories, with the same owners and modes, because packages
    expect them.
    """
    skeleton = [
        (path, os.stat(path))
        for path in (os.path.join("/run", name) for name in sorted(os.listdir("/run")))
        if os.path.isdir(path) and not os.path.islink(path)
    ]
    kernel.mount("tmpfs", "/run", "tmpfs", data="mode=755")
    for path, status in skeleton:
        os.mkdir(path, status.st_mode & 0o7777)
        os.chown(path, *owners.get(path, (status.st_uid, status.st_gid)))
    os.makedirs("/run/lock", mode=0o1777, exist_ok=True)


def mount_sbin(added_programs: dict[str, str]) -> None:
    """Replace /usr/sbin with symlinks to the real programs, so that programs can be added for the nodes only."""
    if not added_programs:
        return
    os.makedirs("/run/laboratory-sbin")
    kernel.bind_mount("/usr/sbin", "/run/laboratory-sbin")
    targets = {name: original_sbin_path(name) for name in os.listdir("/usr/sbin")}
    kernel.mount("tmpfs", "/usr/sbin", "tmpfs", data="mode=755")
    for name, path in targets.items():
        if name not in added_programs:
            os.symlink(path, f"/usr/sbin/{name}")
    for name, path in added_programs.items():
        os.symlink(path, f"/usr/sbin/{name}")


def original_sbin_path(name: str) -> str:
    """Return the path at which a program of /usr/sbin can still be reached once that directory is mounted over.

    A symlink to another directory is resolved here, because a relative one would break in the new location.
    """
    path = f"/usr/sbin/{name}"
    target = os.readlink(path) if os.path.islink(path) else ""
    if "/" in target:
        return os.path.normpath(os.path.join("/usr/sbin", target))
    return f"/run/laboratory-sbin/{name}"


def mount_dev(devices: dict[str, str], open_files: dict[str, int]) -> None:
    """Mount a private /dev without the host's watchdog and disks, with its own shared memory and terminals, and the
    node's `devices`.
    """
    os.makedirs("/run/dev")
    kernel.mount("tmpfs", "/run/dev", "tmpfs", data="mode=755")
    for name in DEVICES:
        status = os.stat(f"/dev/{name}")
        try:
            os.mknod(f"/run/dev/{name}", status.st_mode, status.st_rdev)
            os.chmod(f"/run/dev/{name}", 0o666)
        except PermissionError:  # Root in a user namespace cannot create device nodes.
            os.close(os.open(f"/run/dev/{name}", os.O_CREAT | os.O_WRONLY))
            kernel.bind_mount(f"/dev/{name}", f"/run/dev/{name}")
    for path, handle in devices.items():
        target = "/run" + path
        os.close(os.open(target, os.O_CREAT | os.O_WRONLY))
        kernel.bind_mount(f"/proc/self/fd/{open_files[handle]}", target)
    for name in ("pts", "shm"):
        os.mkdir(f"/run/dev/{name}")
    kernel.mount("devpts", "/run/dev/pts", "devpts", data="newinstance,ptmxmode=0666,mode=620")
    kernel.mount("tmpfs", "/run/dev/shm", "tmpfs", data="mode=1777")
    os.symlink("pts/ptmx", "/run/dev/ptmx")
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        os.symlink(f"/proc/self/fd/{number}", f"/run/dev/{name}")
    os.symlink("/proc/self/fd", "/run/dev/fd")
    kernel.bind_mount("/run/dev", "/dev")


def signal_all(number: int) -> None:
    """Send a signal to every other process of this node. For PID 1 of a PID namespace, -1 means only that namespace."""
    assert os.getpid() == 1
    try:
        os.kill(-1, number)
    except ProcessLookupError:
        pass  # The node has no other process.


def run_init(spec: dict[str, Any]) -> None:
    """Start the boot commands, then reap children forever. Being killed from outside is the node's power cut."""
    lab_directory = os.path.dirname(os.path.abspath(__file__))
    if spec["observe"]:
        observer = [
            sys.executable,
            "-I",
            "-S",
            f"{lab_directory}/observer.py",
            "/run/laboratory/observations",
            *spec["observe"],
        ]
        subprocess.Popen(observer, stdin=subprocess.DEVNULL)
    for number, argv in enumerate(spec["boot"]):
        with open(f"/var/log/boot-{number}.log", "ab") as log:
            subprocess.Popen(
                [part.replace("{node}", spec["node"]) for part in argv],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
    signal.signal(kernel.PAUSE_SIGNAL, lambda *_: signal_all(signal.SIGSTOP))
    signal.signal(kernel.RESUME_SIGNAL, lambda *_: signal_all(signal.SIGCONT))
    print("ready", flush=True)
    while True:
        try:
            os.wait()
        except ChildProcessError:
            time.sleep(0.02)  # There is no child now, but an orphan may be adopted later.


if __name__ == "__main__":
    sys.exit(main())
