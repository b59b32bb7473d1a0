"""A power cut leaves the whole copy of the running build, or none."""

from __future__ import annotations

import ctypes
from types import SimpleNamespace

from quorate import _build
from quorate.host.process import build_content, builds
from tests.power_cuts import mount, read_file


def test_a_copy_gets_its_name_only_after_the_flush(tmp_path, monkeypatch):
    package = tmp_path / "quorate"
    package.mkdir()
    (package / "__init__.py").write_text("pass")
    monkeypatch.setattr(build_content, "installation_prefixes", tuple)
    build = build_content.Build(package)
    name = build.read_id()
    monkeypatch.setattr(builds, "FREE_BYTES_MIN", 0)
    with mount(tmp_path) as disk:
        monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: SimpleNamespace(syncfs=lambda _: disk.flush_all()))
        builds._make_copy(build, disk.root / name)
        copies = [disk.restore(image) / name for image in disk.cuts]
    assert {read_file(copy / _build.SITE_PACKAGES / "quorate/__init__.py") for copy in copies if copy.exists()} == {
        b"pass"
    }
