"""Runs nodes of an earlier release in a simulated cluster. That release's own code is imported under another name."""

from __future__ import annotations

import atexit
import functools
import importlib
import io
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import msgspec

from quorate.simulation.engines.heartbeat import Datagram
from tests import REPO_ROOT
from tests.releases import LAST_RELEASE

PACKAGE = "quorate_released"
MISSING = f"the history of this checkout has no commit {LAST_RELEASE}: git fetch --unshallow"


def unpack_release(commit=LAST_RELEASE):
    """Make the release importable, and return its temporary directory. Return None if the history lacks it."""
    return _unpack_once(commit)


@functools.cache
def _unpack_once(commit):
    command = ["git", "-C", str(REPO_ROOT), "archive", f"{commit}:src/quorate"]
    archive = subprocess.run(command, capture_output=True, check=False)
    if archive.returncode:
        return None
    package = f"{PACKAGE}_{commit}"
    directory = Path(tempfile.mkdtemp(prefix="quorate-release-"))
    atexit.register(shutil.rmtree, directory)
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        for member in filter(tarfile.TarInfo.isfile, files):
            path, data = directory / package / member.name, files.extractfile(member).read()
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(re.sub(rb"from quorate(?=[\w.]* import )", f"from {package}".encode(), data))
    sys.path.append(str(directory))
    return directory


def import_for(node, module):
    """Return a module of the release that a simulated node runs."""
    return importlib.import_module(f"{type(node).__module__.partition('.')[0]}.{module}")


def convert_for(node, event):
    """Return an event of the manager as an object of the release that a simulated node runs."""
    event_type = getattr(import_for(node, "core.events"), type(event).__name__)
    return msgspec.convert(msgspec.to_builtins(event), event_type)


def import_released(module, commit=LAST_RELEASE):
    assert unpack_release(commit), MISSING.replace(LAST_RELEASE, commit)
    return importlib.import_module(f"{PACKAGE}_{commit}.{module}")


class NetworkBridge:
    """Connects the release's engines to the network. Only bytes cross, and each release decodes them itself."""

    def __init__(self, network, node_ids, commit):
        self.links, self._network, self._node_ids = network.links, network, node_ids
        self._datagram_type = import_released("simulation.engines.heartbeat", commit).Datagram

    def attach(self, node_id, receiver):
        def receive(link, source, datagram):
            receiver(link, source, self._datagram_type(datagram.incarnation, datagram.sequence, datagram.data))

        if node_id in self._node_ids:
            self._network.attach(node_id, receive)

    def send(self, link, source, target, datagram):
        self._network.send(link, source, target, Datagram(datagram.incarnation, datagram.sequence, datagram.data))


def install_release(cluster, names, settings_text, cib, commit=LAST_RELEASE):
    """Replace these nodes before their first boot. The `environment` of each is a cluster of the release."""
    bridge = NetworkBridge(cluster.network, {cluster.nodes[name].id for name in names}, commit)
    engines_type = import_released("simulation.engines.heartbeat", commit).HeartbeatEngines
    settings = import_released("model.settings", commit).Settings.parse(settings_text, "quorate.toml")
    released = import_released("simulation.cluster", commit).SimulatedCluster.from_settings(
        cluster.world, settings, cib, lambda world, _, configuration: engines_type(world, bridge, configuration)
    )
    released.observers = cluster.observers
    cluster.nodes.update({name: released.nodes[name] for name in names})
