"""Requests about the settings that all nodes hold alike (`model/settings/agreed`): a part of `model/messages/protocol`.

A change: take `SettingsReply.agreed`, replace what is to be different, leave its `epoch` as it is, and send it as `next`:

    present = (answer to SettingsQuery).agreed
    SettingsChange(serial=1, request=new_id, next=msgspec.structs.replace(present, token_ms=2_000))
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence
from quorate.model.settings.agreed import Agreed

from . import RequestFields


class SettingsQuery(RequestFields, frozen=True, kw_only=True, tag="settings"):
    """What was agreed, and what each node has. Answer: `SettingsReply`."""


class SettingsChange(RequestFields, frozen=True, kw_only=True, tag="settings-change"):
    """Make `next` the cluster's settings. `next.epoch`: of those from which it was made; when others are agreed meanwhile it is
    refused. Answer: `SettingsReply`, when every member uses it, or with the reason why nothing was changed.

    `request`: made by the client; asked again with it, the change is not made twice. `force`: also what costs quorum at once, where that
    is safe; what may lead to two owners is refused all the same. `replaces`: the node whose machine another one is to take the place of,
    with its name; `next` may then be what holds."""

    request: str
    next: Agreed
    force: bool = False
    replaces: str = ""


class NodeSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings that one node has. `is_here`: its manager is a member; else nothing more is known of it. `epoch`: of the settings that
    it uses. `file`: what its quorate.toml says of them, where that is something else (`model.agreed.differences` tells what)."""

    node: str
    is_here: bool
    epoch: int = 0
    file: Agreed | None = None


class SettingsReply(msgspec.Struct, frozen=True, kw_only=True, tag="settings-reply"):
    """`rc` not 0: nothing was changed, and `message` is one sentence that says why and what to do. `agreed` None: the nodes have not
    agreed yet (released versions among them, or files that differ); then each uses its file. After a change it is the new one, with its
    epoch; `former` stands in it while an earlier change is not over. `said`: `message` as code and fields, where it has them."""

    serial: int
    rc: int = 0
    message: str = ""
    agreed: Agreed | None = None
    nodes: tuple[NodeSettings, ...] = ()
    said: Sentence | None = None
