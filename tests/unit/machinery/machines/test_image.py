"""The image of the virtual machines is built once, however many runs need it."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.machines.storage import machines


@pytest.fixture
def builder(tmp_path, monkeypatch):
    """Return the path of the script that builds the image in `tmp_path`."""
    script = tmp_path / "build.sh"
    script.touch(0o755)
    monkeypatch.setattr(machines, "BUILD", script)
    monkeypatch.setattr(machines, "needs", lambda is_built: None)
    monkeypatch.setenv("STORAGE_LAB", str(tmp_path))
    return script


def test_runs_that_start_side_by_side_build_the_image_once(builder, tmp_path):
    builder.write_text('#!/bin/sh\ncd "$STORAGE_LAB" && echo built >>builds && sleep 0.2 && touch base.raw\n')
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: machines.make_ready(), range(3)))
    assert (tmp_path / "builds").read_text() == "built\n"


def test_a_failed_build_is_reported(builder):
    builder.write_text("#!/bin/sh\nexit 1\n")
    with pytest.raises(machines.Trouble, match=r"build\.sh failed"):
        machines.make_ready()
