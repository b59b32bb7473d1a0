"""Requests about the settings that all nodes share (the "agreed" settings, `model/settings/agreed`). They are part of
`model/messages/protocol`. The `epoch` of the settings is their version number.

To change a setting, take `SettingsReply.agreed`, replace the values, leave its `epoch` unchanged, and send it as
`new_settings`:

    present = (answer to SettingsQuery).agreed
    SettingsChange(serial=1, request=new_id, next=msgspec.structs.replace(present, token_ms=2_000))
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence
from quorate.model.settings.agreed import AgreedSettings

from . import RequestFields


class SettingsQuery(RequestFields, frozen=True, kw_only=True, tag="settings"):
    """Request the agreed settings and those that each node has. The answer is a `SettingsReply`."""


class SettingsChange(RequestFields, frozen=True, kw_only=True, tag="settings-change"):
    """Make `new_settings` the cluster's settings.

    The answer is a `SettingsReply`, once every member uses them, or with the reason why nothing was changed.
    """

    request: str  # An ID chosen by the client. Repeating the request with it does not repeat the change.
    # Its `epoch` is that of the settings that it was based on. The request is refused if others have been agreed since.
    new_settings: AgreedSettings = msgspec.field(name="next")
    # Accept the change even if the cluster loses quorum as a result. A change that could let two partitions run the
    # same services is still refused. Without quorum, accept the removal of nodes that are confirmed off.
    force: bool = False
    # The node whose machine is to be replaced by another with the same name. `new_settings` may then equal the current
    # settings.
    replaced_node: str = msgspec.field(default="", name="replaces")


class NodeSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings that one node has."""

    node: str
    # Its main daemon has joined the cluster. Otherwise nothing more is known about the node.
    is_member: bool = msgspec.field(name="is_here")
    epoch: int = 0  # The epoch of the settings that it uses.
    # The settings in its quorate.toml, if they differ (`model.settings.agreed.describe_differences` lists how).
    file_settings: AgreedSettings | None = msgspec.field(default=None, name="file")


class SettingsReply(msgspec.Struct, frozen=True, kw_only=True, tag="settings-reply"):
    """The reply to `SettingsQuery` and `SettingsChange`."""

    serial: int
    rc: int = 0  # If it is not 0, nothing was changed.
    message: str = ""  # One sentence with the reason and the remedy.
    # The agreed settings; after a change, the new ones. While a change is still taking effect, their field `former`
    # holds the previous settings. None if the nodes have not agreed yet, because their files differ.
    agreed: AgreedSettings | None = None
    nodes: tuple[NodeSettings, ...] = ()
    localized_message: Sentence | None = msgspec.field(
        default=None, name="said"
    )  # `message` as a localized message, if it has one.
