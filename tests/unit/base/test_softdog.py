"""A softdog that was loaded with `soft_noboot` never resets its machine."""

import pytest

from quorate.base.softdog import ignores_expiry

LOGGED = "6,412,5301,-;softdog: initialized. soft_noboot={} soft_margin=60 sec soft_panic=0 (nowayout=0)\n"


@pytest.mark.parametrize(
    ("files", "ignores"),
    [
        ({}, False),
        ({"dev/kmsg": LOGGED.format(1)}, True),
        ({"dev/kmsg": LOGGED.format(1) + LOGGED.format(0)}, False),
        ({"dev/kmsg": LOGGED.format(0), "etc/modprobe.d/dog.conf": "options softdog soft_noboot=1\n"}, False),
        ({"etc/modprobe.d/dog.conf": "options softdog soft_margin=9 \\\n soft-noboot=1\r\n"}, True),
        ({"etc/modprobe.d/dog.conf": "# options softdog soft_noboot=1\noptions other soft_noboot=1\n"}, False),
        ({"proc/cmdline": "quiet softdog.soft_noboot=1\n"}, True),
    ],
)
def test_soft_noboot_is_found_in_the_kernel_log_or_where_it_is_set(tmp_path, files, ignores):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert ignores_expiry(tmp_path) == ignores
