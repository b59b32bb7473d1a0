"""Remembers what devices have answered while their nodes were running.

After a change of hardware, a device may still control the former machine. It then says "off" whatever the node does.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model.fencing.devices import FenceDevice


class DeviceAnswers(msgspec.Struct):
    """The answers of one device about one node."""

    device: FenceDevice
    boot_id: str
    checked_at: int = 0  # When its last check of this boot ended, or 0.
    checked_action: str = "status"  # The action of that check. It changes when the device becomes trusted.
    was_on: bool = False  # It has reported this boot as on.
    is_wrong: bool = False  # It has reported the running node as off, and not as on since.
    is_in_doubt: bool = False  # A check has not got the answer "on", and asks once more.
    failure: str = ""  # Why its last check has failed, if that got no answer.


class AnswerRegistry:
    """The answers that this manager has got. A change of a device's configuration discards them."""

    def __init__(self) -> None:
        self._answers: dict[tuple[str, str], DeviceAnswers] = {}  # By device and node.

    def make_due(self, is_chosen: Callable[[str], bool]) -> bool:
        """Let the failed checks of the devices with these ids be repeated, and return whether there are any."""
        failed = [
            item for item in self._answers.values() if (item.failure or item.is_wrong) and is_chosen(item.device.id)
        ]
        for answers in failed:
            answers.checked_at = 0
        return bool(failed)

    def get(self, device: FenceDevice, node: str, boot_id: str) -> DeviceAnswers:
        answers = self._answers.get((device.id, node))
        if answers is None or (answers.device.parameters, answers.device.hosts) != (device.parameters, device.hosts):
            answers = DeviceAnswers(device, boot_id)
        elif answers.boot_id != boot_id:
            answers = DeviceAnswers(device, boot_id, is_wrong=answers.is_wrong)
        self._answers[device.id, node] = answers
        return answers
