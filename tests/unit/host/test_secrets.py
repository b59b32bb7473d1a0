"""Tests of secrets on a node's disk: who may read them, which value wins, and how damage is handled."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from quorate.host.secrets import SecretError, SecretStore, with_secrets
from quorate.model.secrets import Secret, validate_secret
from quorate.model.sentences import Sentence, say
from tests.messages import pattern_of


def secret(value: str | None, at: int, *, resource: str = "fence1", parameter: str = "password") -> Secret:
    return Secret(resource=resource, parameter=parameter, value=value, changed_at=at)


@pytest.fixture
def store(tmp_path: Path) -> SecretStore:
    return SecretStore(tmp_path / "secrets")


def test_only_its_owner_reads_it(store: SecretStore) -> None:
    former = os.umask(0)
    try:
        store.merge([secret("hush", 5_000)])
    finally:
        os.umask(former)
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in [store.directory, *store.directory.rglob("*")]}
    assert modes == {"secrets": 0o700, "fence1": 0o700, "password": 0o600, "password.sign": 0o600}
    assert store.get("fence1", "password") == "hush"


def test_the_later_change_counts_in_whatever_order_they_come(store: SecretStore) -> None:
    assert store.merge([secret("new", 7_000)]) == 1
    assert store.merge([secret("old", 6_000), secret(None, 6_500)]) == 0
    assert store.get("fence1", "password") == "new"
    assert store.merge([secret(None, 8_000), secret("older", 7_500)]) == 1
    assert store.all_secrets() == [secret(None, 8_000)]
    assert store.merge([secret("again", 9_000)]) == 1
    assert store.all_secrets() == [secret("again", 9_000)]


def test_a_damaged_secret_is_not_used_and_does_not_spread(store: SecretStore) -> None:
    store.merge([secret("hush", 5_000)])
    (store.directory / "fence1" / "password").write_text("hash")
    with pytest.raises(SecretError, match=pattern_of("secrets.altered")) as failure:
        store.get("fence1", "password")
    assert "hush" not in str(failure.value) and "hash" not in str(failure.value)
    assert store.all_secrets() == []


@pytest.mark.parametrize("name", ["..", ".", "", "a/b", "a\0b", ".hidden", "x" * 200])
def test_names_that_leave_the_directory_are_refused(store: SecretStore, name: str) -> None:
    for invalid in (secret("v", 1, resource=name), secret("v", 1, parameter=name)):
        with pytest.raises(SecretError, match="cannot be the name"):
            store.merge([invalid])
    with pytest.raises(SecretError, match=pattern_of("configuration.secret-resource")):
        store.get(name, "password")
    assert not store.directory.exists()


def test_a_parameter_name_cannot_collide_with_the_metadata_of_another(store: SecretStore) -> None:
    store.merge([secret("hush", 5_000)])
    for name in ("password.sign", "password.gone", "password.new"):
        with pytest.raises(SecretError, match=pattern_of("configuration.secret-parameter")):
            store.merge([secret("v", 9_000, parameter=name)])
    assert store.get("fence1", "password") == "hush"


def test_a_value_that_no_agent_can_be_given_is_refused(store: SecretStore) -> None:
    for value in ("a\0b", "x" * 20_000):
        with pytest.raises(SecretError, match="NUL byte|KiB"):
            store.merge([secret(value, 1)])


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        (secret("v", 1), None),
        (secret("v", 1, resource="a/b"), say("configuration.secret-resource", name="a/b")),
        (secret("v", 1, parameter="a/b"), say("configuration.secret-parameter", name="a/b")),
        (secret("x" * 20_000, 1), say("configuration.secret-long", most=16)),
        (secret("a\0b", 1), say("configuration.secret-zero")),
    ],
)
def test_an_invalid_secret_is_rejected_with_a_message_code(given: Secret, problem: Sentence | None) -> None:
    assert validate_secret(given) == problem


def test_parameters_of_an_instance_get_the_resources_secret(store: SecretStore) -> None:
    store.merge([secret("hush", 5_000)])
    parameters = {"ip": "10.0.0.1", "password": "lrm://"}
    assert with_secrets(store, "fence1:2", parameters) == {"ip": "10.0.0.1", "password": "hush"}
    with pytest.raises(SecretError, match=pattern_of("secrets.set-or-bring")):
        with_secrets(store, "fence2", parameters)
    with pytest.raises(SecretError, match=pattern_of("secrets.no-place")):
        with_secrets(None, "fence1", parameters)
