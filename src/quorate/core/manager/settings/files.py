"""Tracks where the nodes' settings files (quorate.toml) differ from the settings that the cluster has agreed on.

This module decides whether a file that differs was edited, and so is a proposal for a change, or merely lags behind.
Once the cluster has agreed on settings, the rest of the code must use those settings and not the file.

In every method, `agreed` is the settings currently in effect.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.effects import ManagerOutput
from quorate.model import entries
from quorate.model.messages.settings import NodeSettings
from quorate.model.settings.agreed import AgreedSettings, AgreedSettingsError

from ..cluster import ClusterView

_REQUEST_PREFIX = "settings-file:"  # the prefix of the request id of a log entry that announces a member's file


class SettingsFiles:
    """Keeps track of the settings files, on this node and on the other members, that differ from the agreed settings."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        # The content of this node's file, if it has been edited since the last agreement.
        self._edited_file: AgreedSettings | None = None
        self._last_agreed_settings: AgreedSettings | None = None  # the settings that were agreed last
        self._announced_files: dict[
            str, AgreedSettings | None
        ] = {}  # by node: the file that it has announced since the last membership change
        self._announcement_count = 0  # counts this node's announcements, to make their request ids unique
        # The content of this node's edited file if other settings have been agreed since the edit. The edit is then
        # superseded, and is not adopted automatically.
        self.obsolete_edit: AgreedSettings | None = None

    def start(self, agreed: AgreedSettings | None) -> None:
        """Compare this node's file with the agreed settings from its disk. A file that differs from them has been
        edited.

        A node that has never agreed on settings adopts those of the other nodes.
        """
        configuration = self._cluster.configuration
        if agreed is not None and not configuration.is_file_generated:
            self._check_for_edit(configuration.file_settings, agreed)
        self._last_agreed_settings = agreed
        self.obsolete_edit = self._edited_file if self._edited_file == configuration.obsolete_edit else None

    def _check_for_edit(self, file: AgreedSettings | None, agreed: AgreedSettings | None) -> None:
        """Record the file as edited if it matches neither the agreed settings nor, during a change, the former ones."""
        versions = (
            ()
            if agreed is None
            else (agreed,)
            if agreed.previous_settings is None
            else (agreed, agreed.previous_settings)
        )
        is_edited = (
            file is not None and bool(versions) and not any(file.is_equivalent(settings) for settings in versions)
        )
        self._edited_file = file if is_edited else None

    def on_file_changed(self, file: AgreedSettings, agreed: AgreedSettings | None) -> list[ManagerOutput]:
        """Handle an edit of this node's file while the cluster runs, and announce a changed proposal to the members."""
        cluster, previous_proposal = self._cluster, self.proposal(agreed)
        self._check_for_edit(file, agreed)
        proposal = self.proposal(agreed)
        if proposal == previous_proposal:
            return []
        self.obsolete_edit = None
        if not cluster.situation.synced:
            return []
        self._announcement_count += 1
        request = f"{_REQUEST_PREFIX}{cluster.node}:{cluster.situation.incarnation}:{self._announcement_count}"
        return [
            fx.SubmitEntry(
                entry=entries.RequestOutcomeRecorded(
                    request_id=request, rc=0, message=proposal.text if proposal is not None else ""
                )
            )
        ]

    def proposal(self, agreed: AgreedSettings | None) -> AgreedSettings | None:
        """Return the content of this node's file if it was edited and differs from the agreed settings, or else None."""
        file = self._edited_file
        return file if agreed is not None and file is not None and not file.is_equivalent(agreed) else None

    def on_committed(self, agreed: AgreedSettings) -> None:
        """Record settings that can no longer be undone. An edited file that matches them no longer counts as edited."""
        if self._edited_file is not None and self._edited_file.is_equivalent(agreed):
            self._edited_file = None
        if self._edited_file is None:
            self.obsolete_edit = None
        elif self._last_agreed_settings is not None and not self._last_agreed_settings.is_equivalent(agreed):
            self.obsolete_edit = self._edited_file
        self._last_agreed_settings = agreed

    def on_note(self, entry: entries.RequestOutcomeRecorded) -> None:
        """Record a member's announcement that its file has changed. Other notes are ignored."""
        if entry.request_id.startswith(_REQUEST_PREFIX):
            self._announced_files[entry.request_id.removeprefix(_REQUEST_PREFIX).partition(":")[0]] = (
                _parse_settings_or_none(entry.message)
            )

    def on_view_changed(self) -> None:
        """Forget the announcements. In a new view (membership), each member reports its file again in its hello
        message.
        """
        self._announced_files.clear()

    def proposals(self, agreed: AgreedSettings | None) -> dict[str, AgreedSettings]:
        """Return the content of each member's file that differs from the agreed settings, by node."""
        replica = self._cluster.replica
        hellos = replica.hellos if replica is not None else {}
        files = {name: _parse_settings_or_none(hello.file.decode(errors="replace")) for name, hello in hellos.items()}
        files |= {name: file for name, file in self._announced_files.items() if name in hellos}
        files[self._cluster.node] = self.proposal(agreed)
        return {
            name: file
            for name, file in files.items()
            if file is not None and agreed is not None and not file.is_equivalent(agreed)
        }

    def node_settings(self, agreed: AgreedSettings | None) -> tuple[NodeSettings, ...]:
        """Return for each configured node whether it is a member, and its file if that differs."""
        replica = self._cluster.replica
        hellos = replica.hellos if replica is not None else {}
        files, epoch = self.proposals(agreed), agreed.epoch if agreed is not None else 0
        return tuple(
            NodeSettings(
                node=name, is_member=name in hellos, epoch=epoch if name in hellos else 0, file_settings=files.get(name)
            )
            for name, _, _ in self._cluster.configuration.nodes
        )


def _parse_settings_or_none(text: str) -> AgreedSettings | None:
    """Return the settings in `text`, or None if it is empty or invalid."""
    try:
        return AgreedSettings.parse(text) if text else None
    except AgreedSettingsError:
        return None
