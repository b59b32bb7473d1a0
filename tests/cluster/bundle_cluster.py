"""A two-node cluster that runs bundles, with a fake podman or with real podman and the image in
QUORATE_BUNDLE_IMAGE.
"""

from __future__ import annotations

import dataclasses
import os
import shlex
from xml.etree import ElementTree

from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.model import python
from tests.machines import podman

from .live import LiveLab, plan_cluster
from .remote_cluster import with_remote

MEMBERS = ("n1", "n2")
ARCHIVE = os.environ.get("QUORATE_BUNDLE_IMAGE", "")
STAND_IN = "/etc/laboratory/podman"
BASE = """\
property stonith-enabled=true stonith-action=off no-quorum-policy=ignore
rsc_defaults resource-stickiness=100
op_defaults timeout=300s
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2 far"
"""
PODMAN_FILES = {  # a lab node has no systemd, and its /var/lib is already an overlay
    "/etc/containers/containers.conf": (
        '[containers]\ncgroups = "disabled"\ndefault_ulimits = []\n[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\n',
        0o644,
    ),
    "/etc/containers/storage.conf": (
        '[storage]\ndriver = "overlay"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/log/containers"\n',
        0o644,
    ),
}


class BundleCluster:
    """The running cluster. If `far` is given, a remote node of that name is added."""

    def __init__(self, far: str = "") -> None:
        self.stack = QuorateStack()
        stand_in = f'#!/bin/sh\nexec {shlex.join(python.script_argv(podman.__file__))} "$@"\n'
        plan = plan_cluster(
            self.stack, MEMBERS, observe=[VIRTUAL_IP], files=PODMAN_FILES if ARCHIVE else {STAND_IN: (stand_in, 0o755)}
        )
        if ARCHIVE:
            plan = dataclasses.replace(plan, keep_paths=(*plan.keep_paths, os.path.dirname(ARCHIVE)))
        else:
            plan = dataclasses.replace(plan, sbin={**plan.sbin, "podman": STAND_IN, "quorate": f"{BIN}/quorate"})
        self.lab = LiveLab(with_remote(plan, far) if far else plan)
        self.lab.power_on()
        for node in self.lab.plan.nodes if ARCHIVE else ():
            self.lab.run(node, ["podman", "import", "--quiet", ARCHIVE, podman.IMAGE], timeout=900)
        self.stack.wait_until_online(self.lab, MEMBERS)

    @property
    def viewer(self) -> str:
        return next(node for node in MEMBERS if self.lab.is_on(node))

    def run(self, *words: str, stdin: str | None = None) -> str:
        return self.lab.run(self.viewer, words, input=stdin, timeout=300).stdout

    def configure(self, text: str) -> None:
        self.run("crm", "configure", "load", "update", "-", stdin=BASE + text)

    def replicas(self, bundle: str) -> dict[str, tuple[str, str]]:
        """Map each machine with a healthy replica to (container name, role of the resource inside it)."""
        by_machine = {}
        for replica in self.stack.status(self.lab, self.viewer).iterfind(f"resources/bundle[@id='{bundle}']/replica"):
            parts = replica.findall("resource")
            if all(map(_serves, parts)):
                container = next(part for part in parts if part.get("resource_agent", "").endswith("podman"))
                service = next(part for part in parts if not part.get("id", "").startswith(bundle + "-"))
                by_machine[next(container.iter("node")).get("name", "")] = (
                    container.get("id", ""),
                    service.get("role", ""),
                )
        return by_machine

    def inside(self, machine: str, container: str, script: str) -> str:
        return self.lab.run(machine, ["podman", "exec", container, "sh", "-c", script], timeout=120).stdout


def _serves(resource: ElementTree.Element) -> bool:
    is_changing = resource.get("pending") or resource.get("role", "").endswith("ing")
    return resource.get("active") == "true" and resource.get("failed") != "true" and not is_changing
