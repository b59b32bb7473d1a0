"""The updater's job survives a power cut."""

from __future__ import annotations

from unittest.mock import Mock

from quorate.host.update.service import UpdateJob, UpdaterService
from tests.power_cuts import assert_durable


def test_the_job(tmp_path):
    def write(root):
        yield UpdateJob()
        for job in (UpdateJob(order_key="one"), UpdateJob(order_key="two")):
            assert not UpdaterService._save_job(Mock(_job_file=root / "job", _updater=Mock(job=job)))
            yield job

    assert_durable(
        "host/update/service.py", tmp_path, write, lambda root: UpdaterService._load_job(Mock(_job_file=root / "job"))
    )
