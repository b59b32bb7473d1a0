"""A stored or deleted secret survives a power cut with its version."""

from __future__ import annotations

from quorate.host.secrets import SecretStore
from quorate.model.secrets import Secret
from tests.power_cuts import assert_durable


def test_secrets(tmp_path):
    """An interrupted change may leave no valid value. Any other node's copy then replaces it."""
    _, new, deleted, restored = secrets = [
        Secret(resource="db", parameter="password", value=value, changed_at=number * 10**9)
        for number, value in enumerate(("old", "new", None, "restored"), 1)
    ]

    def write(root):
        yield []
        for secret in secrets:
            SecretStore(root / "secrets").merge([secret])
            yield [secret]

    def read(root):
        return SecretStore(root / "secrets").all_secrets()

    assert_durable("host/secrets.py", tmp_path, write, read, interim=([], [new, deleted], [restored, deleted]))
