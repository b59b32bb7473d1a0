"""Stores resource secrets (parameters whose value in the CIB is `lrm://`) on this node's disk, one file per value, with
mode 0700 for directories and 0600 for files.

`STATE_DIR/secrets/RESOURCE/PARAMETER` holds the value and `PARAMETER.sign` its digest. `PARAMETER.gone` is a tombstone
for a deleted value. A value's version is stored as the modification time of its file. Each file is written atomically.
Errors carry localized messages.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories
from quorate.host import run_reserve
from quorate.model.secrets import (
    ALTERED,
    MARK,
    SECRETS_MAX,
    VALUE_BYTES_MAX,
    Secret,
    digest,
    next_version,
    validate_secret,
)
from quorate.model.sentences import say, with_remedy
from quorate.model.words import LocalizedError

_DIGEST_SUFFIX, _TOMBSTONE_SUFFIX, _NEW_SUFFIX = ".sign", ".gone", ".new"

# Secrets travel beside the replicated log, so on a node that has just joined, an action may have to wait for its secret.
ARRIVAL_WAIT_SECONDS = 10.0
ARRIVAL_POLL_SECONDS = 0.1


class SecretError(LocalizedError):
    """A secret cannot be read or stored. The message never contains the value."""

    deleted_at = -1  # The version of the secret's tombstone, or -1 if it has none.


class SecretStore:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        # makes comparing a version and writing the value a single atomic step
        self._lock = threading.RLock()

    def get(self, resource: str, parameter: str) -> str:
        """Return a secret's value. Raises SecretError if it is missing or does not match its digest."""
        path = self.directory / resource / parameter
        self._check_name(resource, parameter)
        try:
            with open(path, encoding="utf-8") as file:
                value = file.read(VALUE_BYTES_MAX + 1)
            stored_digest = path.with_name(parameter + _DIGEST_SUFFIX).read_text(encoding="ascii").strip()
        except FileNotFoundError as error:
            problem = say("secrets.missing", parameter=parameter, resource=resource, file=str(error.filename))
            absence = SecretError(with_remedy(problem, say("secrets.set-or-bring")))
            with contextlib.suppress(OSError):
                absence.deleted_at = _mtime_ns(path.with_name(parameter + _TOMBSTONE_SUFFIX))
            raise absence from None
        except (OSError, UnicodeError) as error:
            raise SecretError(say("secrets.unread", parameter=parameter, resource=resource, error=str(error))) from None
        if digest(value) != stored_digest:
            raise SecretError(
                with_remedy(say(ALTERED, parameter=parameter, resource=resource), say("secrets.set-again"))
            )
        return value

    def merge(self, secrets: Iterable[Secret]) -> int:
        """Store the secrets that are newer than the local ones, and return how many changed.

        Raises SecretError. Secrets that were stored before the error stay stored.
        """
        with self._lock:
            return sum(self._store_if_newer(secret) for secret in secrets)

    def overwrite(self, secrets: Iterable[Secret]) -> tuple[Secret, ...]:
        """Store the secrets with versions above the local ones, and return them with those versions. Raises
        SecretError.
        """
        stored_secrets = []
        with self._lock:
            for secret in secrets:
                self._check_secret(secret)
                version = next_version([self._stored_version(secret)], secret.changed_at)
                stored_secrets.append(msgspec.structs.replace(secret, changed_at=version))
                self._store_if_newer(stored_secrets[-1])
        return tuple(stored_secrets)

    def all_secrets(self) -> list[Secret]:
        """Return all secrets and tombstones, sorted. Damaged ones are skipped."""
        with self._lock:
            return self._load("*")

    def secrets_of(self, resource: str) -> list[Secret]:
        with self._lock:
            return self._load(resource)

    def _load(self, resource: str) -> list[Secret]:
        loaded_secrets: list[Secret] = []
        for path in sorted(self.directory.glob(f"{resource}/*")):
            resource, name = path.parent.name, path.name
            version = path.stat().st_mtime_ns
            if name.endswith(_TOMBSTONE_SUFFIX):
                loaded_secrets.append(
                    Secret(
                        resource=resource,
                        parameter=name.removesuffix(_TOMBSTONE_SUFFIX),
                        value=None,
                        changed_at=version,
                    )
                )
            elif not (name.endswith((_DIGEST_SUFFIX, _NEW_SUFFIX)) or atomic_file.is_unfinished(name)):
                try:
                    loaded_secrets.append(
                        Secret(resource=resource, parameter=name, value=self.get(resource, name), changed_at=version)
                    )
                except SecretError:
                    continue  # a damaged value must not spread; `cibsecret check` reports it
        return loaded_secrets

    def _check_name(self, resource: str, parameter: str) -> None:
        self._check_secret(Secret(resource=resource, parameter=parameter, value=None, changed_at=0))

    def _check_secret(self, secret: Secret) -> None:
        if (problem := validate_secret(secret)) is not None:
            raise SecretError(problem)
        is_reserved = secret.parameter.endswith(
            (_DIGEST_SUFFIX, _TOMBSTONE_SUFFIX, _NEW_SUFFIX)
        ) or atomic_file.is_unfinished(secret.parameter)
        if is_reserved:  # such names are used for the files of other parameters
            raise SecretError(say("configuration.secret-parameter", name=secret.parameter))

    def _stored_version(self, secret: Secret) -> int:
        """Return the version that is stored here, or -1.

        A damaged value counts as having no version, so that any intact copy replaces it. Damaged values are never sent
        to other nodes, so those nodes could not know which version they would have to exceed.
        """
        path = self.directory / secret.resource / secret.parameter
        try:
            deleted_at = _mtime_ns(path.with_name(secret.parameter + _TOMBSTONE_SUFFIX))
            written_at = _mtime_ns(path)
        except OSError as error:
            raise SecretError(
                say("secrets.unkept", parameter=secret.parameter, resource=secret.resource, error=str(error))
            ) from None
        try:
            self.get(secret.resource, secret.parameter)
        except SecretError:
            return deleted_at
        return max(written_at, deleted_at)

    def _store_if_newer(self, secret: Secret) -> bool:
        self._check_secret(secret)
        path = self.directory / secret.resource / secret.parameter
        tombstone = path.with_name(secret.parameter + _TOMBSTONE_SUFFIX)
        try:
            if self._stored_version(secret) >= secret.changed_at:
                return False
            run_reserve.create_using_reserve(
                path, lambda: directories.own(self.directory, 0o700)
            )  # a remote node stores secrets in /run; if that is full, `create_using_reserve` frees reserved space
            run_reserve.create_using_reserve(path, lambda: directories.own(path.parent, 0o700))
            if (
                _mtime_ns(path) < 0
                and _mtime_ns(tombstone) < 0
                and sum(1 for _ in self.directory.glob("*/*")) > 2 * SECRETS_MAX
            ):
                limit_message = say("secrets.too-many", most=SECRETS_MAX)
                raise SecretError(with_remedy(limit_message, say("secrets.delete-some", directory=str(self.directory))))
            if secret.value is None:
                _write_versioned_file(tombstone, b"", secret.changed_at)
                path.unlink(missing_ok=True)
                atomic_file.remove(path.with_name(secret.parameter + _DIGEST_SUFFIX))
            else:
                path.with_name(secret.parameter + _DIGEST_SUFFIX).unlink(
                    missing_ok=True
                )  # remove the digest first, so that an interrupted change fails the check
                _write_versioned_file(path, secret.value.encode(), secret.changed_at)
                _write_versioned_file(
                    path.with_name(secret.parameter + _DIGEST_SUFFIX), digest(secret.value).encode(), secret.changed_at
                )
                atomic_file.remove(tombstone)
        except OSError as error:
            problem = say("secrets.unkept", parameter=secret.parameter, resource=secret.resource, error=str(error))
            raise SecretError(problem) from None
        return True


def with_secrets(store: SecretStore | None, resource: str, parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters with each `lrm://` replaced by the secret's value. Raises SecretError."""
    resolved_parameters = dict(parameters)
    for name, value in parameters.items():
        if value == MARK:
            if store is None:
                raise SecretError(say("secrets.no-place", parameter=name, resource=resource))
            resolved_parameters[name] = store.get(resource.partition(":")[0], name)
    return resolved_parameters


def _mtime_ns(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except FileNotFoundError:
        return -1


def _write_versioned_file(path: Path, data: bytes, version: int) -> None:
    run_reserve.create_using_reserve(
        path,
        lambda: atomic_file.write(
            path, data, 0o600, prepare=lambda descriptor: os.utime(descriptor, ns=(version, version))
        ),
    )
