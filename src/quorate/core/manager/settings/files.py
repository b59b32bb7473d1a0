"""What the nodes' own files say otherwise than was agreed: this node's quorate.toml, and those of the other members.

Decided here: when a file is somebody's wish, and when it is merely behind. Nothing else may depend on a file once there are agreed
settings. `agreed` is in each method what holds now.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.effects import Output
from quorate.model import entries
from quorate.model.messages.settings import NodeSettings
from quorate.model.settings.agreed import Agreed, AgreedError

from ..cluster import KnownCluster

_FILE = "settings-file:"  # begins the request of a note that tells of a member's file


class SettingsFiles:
    """Keeps track of the nodes' settings files that differ from what was agreed. `passed` is what this node's file says, if other settings
    were agreed since it was edited: it is nobody's wish any more."""

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._edited: Agreed | None = (
            None  # what this node's file says, if somebody has edited it since the last agreement
        )
        self._before: Agreed | None = None  # the settings that were agreed last
        self._told: dict[str, Agreed | None] = {}  # what other members' files say, told in this view
        self._number = 0
        self.passed: Agreed | None = None

    def start(self, agreed: Agreed | None) -> None:
        """Compare this node's file with the configuration from the disk: a file that differs from what was agreed by then has been edited.
        A node that has never agreed takes what the others have."""
        configuration = self._cluster.configuration
        if agreed is not None and not configuration.is_file_written:
            self._look_at(configuration.file, agreed)
        self._before = agreed
        self.passed = self._edited if self._edited == configuration.passed else None

    def _look_at(self, file: Agreed | None, agreed: Agreed | None) -> None:
        known = () if agreed is None else (agreed,) if agreed.former is None else (agreed, agreed.former)
        is_edited = file is not None and bool(known) and not any(file.says_the_same(each) for each in known)
        self._edited = file if is_edited else None

    def read(self, file: Agreed, agreed: Agreed | None) -> list[Output]:
        """Take in this node's file, which has changed while the manager runs, and tell the members if it proposes something else than
        before."""
        cluster, before = self._cluster, self.proposal(agreed)
        self._look_at(file, agreed)
        proposal = self.proposal(agreed)
        if proposal == before:
            return []
        self.passed = None
        if not cluster.situation.synced:
            return []
        self._number += 1
        request = f"{_FILE}{cluster.node}:{cluster.situation.incarnation}:{self._number}"
        return [
            fx.Log(entry=entries.Noted(request=request, rc=0, message=proposal.text if proposal is not None else ""))
        ]

    def proposal(self, agreed: Agreed | None) -> Agreed | None:
        """What this node's file says, where something else was agreed."""
        file = self._edited
        return file if agreed is not None and file is not None and not file.says_the_same(agreed) else None

    def follow(self, agreed: Agreed) -> None:
        """These hold, and cannot be undone: an edited file that says the same follows again."""
        if self._edited is not None and self._edited.says_the_same(agreed):
            self._edited = None
        if self._edited is None:
            self.passed = None
        elif self._before is not None and not self._before.says_the_same(agreed):
            self.passed = self._edited
        self._before = agreed

    def told(self, entry: entries.Noted) -> None:
        """A member's file has changed."""
        if entry.request.startswith(_FILE):
            self._told[entry.request.removeprefix(_FILE).partition(":")[0]] = _parsed(entry.message)

    def view_changed(self) -> None:
        """Each member says anew what its file has."""
        self._told.clear()

    def proposals(self, agreed: Agreed | None) -> dict[str, Agreed]:
        """The settings in the files of those members whose file says something else than was agreed."""
        replica = self._cluster.replica
        hellos = replica.hellos if replica is not None else {}
        found = {name: _parsed(hello.file.decode(errors="replace")) for name, hello in hellos.items()}
        found |= {name: file for name, file in self._told.items() if name in hellos}
        found[self._cluster.node] = self.proposal(agreed)
        return {
            name: file
            for name, file in found.items()
            if file is not None and agreed is not None and not file.says_the_same(agreed)
        }

    def of_nodes(self, agreed: Agreed | None) -> tuple[NodeSettings, ...]:
        """Who is here, and what its file says."""
        replica = self._cluster.replica
        hellos = replica.hellos if replica is not None else {}
        files, epoch = self.proposals(agreed), agreed.epoch if agreed is not None else 0
        return tuple(
            NodeSettings(node=name, is_here=name in hellos, epoch=epoch if name in hellos else 0, file=files.get(name))
            for name, _, _ in self._cluster.configuration.nodes
        )


def _parsed(text: str) -> Agreed | None:
    try:
        return Agreed.parse(text) if text else None
    except AgreedError:
        return None
