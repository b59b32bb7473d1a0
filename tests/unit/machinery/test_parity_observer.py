"""How `make soak ONLY=parity` combines the kernel's address events with its own samples."""

import pytest

from quorate.lab.stacks import VIRTUAL_IP
from tests.machines.parity.observer import ADDRESS, Observer


class FakeLab:
    def __init__(self, directory):
        self.directory = directory

    def send_command(self, _command):
        return {"nodes": {"n1": {"pid": 0, "runs": True, "boot_id": "first"}}}


class ScriptedObserver(Observer):
    has_address = False

    def _inspect(self, _init):
        return [(ADDRESS, "")] if self.has_address else []


@pytest.mark.parametrize(
    ("script", "ends"),
    [
        pytest.param("up PRESENT down up PRESENT", [True, False], id="a restart between two samples"),
        pytest.param("ABSENT up down ABSENT", [True], id="a period between two samples"),
        pytest.param("up PRESENT up PRESENT", [False], id="a renewal"),
        pytest.param("up PRESENT ABSENT", [True], id="an expiry on a paused node"),
        pytest.param("PRESENT up PRESENT ABSENT PRESENT down up PRESENT", [True, False], id="late events"),
        pytest.param("up PRESENT gone up down ABSENT", [True], id="a poll that overtakes a renewal"),
        pytest.param("up PRESENT ABSENT boot up PRESENT", [True, False], id="a reboot"),
    ],
)
def test_each_removal_of_the_address_ends_one_period(tmp_path, script, ends):
    """The words in capitals are samples, and the others are recorded events."""
    (tmp_path / "n1").mkdir()
    observer = ScriptedObserver(FakeLab(tmp_path), {})
    with (tmp_path / "n1/observations").open("w") as file:
        for at, word in enumerate(script.split()):
            if word.islower():
                print(at, word, VIRTUAL_IP, file=file, flush=True)
            else:
                observer.has_address = word == "PRESENT"
                observer.sample()
    assert [period.has_ended for period in observer.periods] == ends
    assert (observer.current("n1", ADDRESS) is None) == ends[-1]
