"""Remembers what trusted devices have said about running nodes.

After a change of hardware, a device may still control the former machine. It then says "off" whatever the node does.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

import msgspec

from quorate.model.fencing.devices import FenceDevice


class DeviceAnswers(msgspec.Struct):
    """The answers of one device about one node."""

    device: FenceDevice
    boot_id: str
    checked_at: int = 0  # When its last check of this boot ended, or 0.
    was_on: bool = False  # It has reported this boot as on.
    is_wrong: bool = False  # It has reported the running node as off, and not as on since.
    is_in_doubt: bool = False  # A check has not got the answer "on", and asks once more.


class AnswerRegistry:
    """The answers that this manager has got. A change of a device's configuration discards them."""

    def __init__(self) -> None:
        self._answers: dict[tuple[str, str], DeviceAnswers] = {}  # By device and node.

    def get(self, device: FenceDevice, node: str, boot_id: str) -> DeviceAnswers:
        answers = self._answers.get((device.id, node))
        if answers is None or (answers.device.parameters, answers.device.hosts) != (device.parameters, device.hosts):
            answers = DeviceAnswers(device, boot_id)
        elif answers.boot_id != boot_id:
            answers = DeviceAnswers(device, boot_id, is_wrong=answers.is_wrong)
        self._answers[device.id, node] = answers
        return answers
