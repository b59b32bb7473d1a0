"""A dialog highlights its safe choice."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.console.reading.texts import effect_text
from tests.console import samples
from tests.console.outages import OUTAGES, ReplyCluster
from tests.console.standin import StandIn

from .pages_helpers import page

STOPS = replace(samples.EFFECTS, text=effect_text("error", "stops", names=("web",)))


def highlighted(cluster: StandIn, path: str) -> list[str]:
    return [button.text_content() for button in page(cluster, path).xpath("//main//*[@class='button main']")]


@pytest.mark.parametrize(
    "path", ["/act/confirm?node=n2", "/act/fence?node=n2", "/act/answer?question=off:n2:boot-2&word=off"]
)
def test_what_can_lose_data_is_not_highlighted_and_needs_the_name(path: str) -> None:
    cluster = ReplyCluster(OUTAGES["lost-node"])
    assert highlighted(cluster, path) == ["Cancel"]
    assert page(cluster, path).xpath("//main//form[.//input[@name='confirm'][@required]]//button/@class") == [
        "button danger"
    ]


def test_a_harmless_action_is_highlighted() -> None:
    assert highlighted(StandIn(), "/act/standby?node=db1") == ["Put db1 into standby"]
    assert highlighted(StandIn(), "/changes/one") == ["Apply the change"]


def test_what_ends_a_service_is_not_highlighted(monkeypatch: pytest.MonkeyPatch) -> None:
    assert highlighted(StandIn(), "/act/run?resource=web&on=false") == ["Cancel"]
    monkeypatch.setattr(samples, "EFFECTS", STOPS)
    monkeypatch.setattr(samples, "CHANGE", replace(samples.CHANGE, effects=STOPS))
    assert highlighted(StandIn(), "/act/standby?node=db1") == ["Cancel"]
    assert highlighted(StandIn(), "/changes/one") == ["Do not apply it now"]
