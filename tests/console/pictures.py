"""Take the manual's screenshots of the console from the test samples. Run `make generate ONLY=pictures` after changing a page."""

from __future__ import annotations

import base64
import sys
from pathlib import Path

from msgspec.structs import replace

from quorate.console.values import Outage

from . import chromium, samples
from .outages import OUTAGES, ReplyCluster
from .standin import StandIn, application, served
from .stories import CONFIGURED, CRASH_LOOP, INCIDENT_PATH

TELEPHONE = (390, 780)
PICTURES: dict[str, tuple[StandIn, str, tuple[int, int], str]] = {
    "console": (StandIn(replace(samples.LOST, outage=Outage(services=("web",)))), "/", (1000, 640), "light"),
    "console-outage": (ReplyCluster(OUTAGES["crash-loop"]), "/", TELEPHONE, "light"),
    "console-move": (StandIn(), "/act/move?resource=database&node=db1", TELEPHONE, "light"),
    "console-incident": (ReplyCluster(CRASH_LOOP), INCIDENT_PATH, TELEPHONE, "dark"),
    "console-configuration": (ReplyCluster(CONFIGURED), "/configuration", (1000, 1080), "light"),
}


def take(place: Path) -> None:
    place.mkdir(exist_ok=True)
    with chromium.started() as browser:
        for name, (cluster, path, (width, height), scheme) in PICTURES.items():
            size = {"width": width, "height": height}
            cluster.report = None
            with (
                served(application(cluster)) as address,
                browser.new_context(
                    viewport=size, color_scheme=scheme, locale="en-GB", device_scale_factor=1.5
                ) as context,
            ):
                page = context.new_page()
                page.goto(address + path)
                answer = context.new_cdp_session(page).send("Page.captureScreenshot", {"format": "webp", "quality": 85})
                (place / f"{name}.webp").write_bytes(base64.b64decode(answer["data"]))


if __name__ == "__main__":
    if problem := chromium.problem():
        sys.exit(f"This {problem}")
    take(Path(sys.argv[1]))
