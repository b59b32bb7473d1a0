"""The init process of a machine. It mounts the file systems, loads the package's policy, and runs `steps`.

There is no systemd, because processes are expensive in User-Mode Linux. Under SELinux, this process changes to
initrc_t, as a service would.
"""

from __future__ import annotations

import ctypes
import glob
import importlib
import os
import signal
import socket
import subprocess
import sys
import traceback
from pathlib import Path

SHARED = Path("/mnt")  # shared by the host; read-only under SELinux
NODE = os.environ["node"]


def mount(kind: str, path: str, options: str = "") -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.mount(kind.encode(), path.encode(), kind.encode(), 0, options.encode()):
        raise OSError(ctypes.get_errno(), "cannot be mounted", path)


def load_selinux() -> None:
    mount("selinuxfs", "/sys/fs/selinux")
    with open("/sys/fs/selinux/load", "wb", buffering=0) as load:
        load.write(Path(max(glob.glob("/etc/selinux/default/policy/policy.*"))).read_bytes())
    Path("/proc/self/attr/current").write_text("system_u:system_r:initrc_t:s0")
    for path, kind in {"/run": "var_run_t", "/dev/null": "null_device_t", "/dev/urandom": "urandom_device_t"}.items():
        os.setxattr(path, "security.selinux", f"system_u:object_r:{kind}:s0".encode())
    Path("/sys/fs/selinux/enforce").write_text("1")


def boot() -> None:
    os.environ.update(PATH="/usr/sbin:/usr/bin", LANG="C.UTF-8")
    for kind, path in {"proc": "/proc", "sysfs": "/sys", "securityfs": "/sys/kernel/security"}.items():
        mount(kind, path)
    mount("tmpfs", "/run", "mode=755")
    Path("/proc/sys/kernel/printk_ratelimit").write_text("0")  # so that every denial is logged
    socket.sethostname(NODE)
    ip_commands = f"link set lo up\naddress add 10.77.0.{NODE[1]}/24 dev vec0\nlink set vec0 up\n"
    subprocess.run(["ip", "-batch", "-"], input=ip_commands, text=True, check=True)
    if NODE == "n1":
        load_selinux()
    else:
        subprocess.run(["apparmor_parser", "--replace", "--skip-cache", "/etc/apparmor.d/quorate"], check=True)


def main() -> None:
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(SHARED))
    try:
        boot()
        importlib.import_module("steps").main()
        result = "passed"
    except Exception:
        traceback.print_exc()
        result = "failed"
    print(f"@ {NODE}: has {result}", flush=True)
    signal.pause()  # the kernel panics if init exits, and the other node still needs this one


if __name__ == "__main__":
    main()
