"""`quorate store status --patroni`: print the settings that make Patroni use quorate's two-node store as its etcd.

The command also checks that the store responds at that address.
"""

from __future__ import annotations

import contextlib
import http.client
import os

import click
import msgspec

from quorate.base.locations import config_path
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import say
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.parts import ETCD_PORT
from quorate.model.store.requests import ETCD_VERSION, ReadRequest, ReadResult
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from ..node.node_files import read_settings
from .client import StoreConnection

REPLY_TIMEOUT_SECONDS = 4.0

_CONFIG_TEMPLATE = """\
etcd3:
  host: {host}
bootstrap:
  dcs:                            # in a cluster that exists already: patronictl edit-config
    synchronous_mode: true        # no acknowledged commit is lost; without it, a failover can lose the latest
    max_timelines_history: 100
    postgresql:
      parameters:
        wal_sender_timeout: 5s    # how long commits wait for a standby that is up but unreachable
watchdog:
  mode: {watchdog}"""


class PatroniConfig(msgspec.Struct, frozen=True):
    """The relevant part of a Patroni cluster's `config` key, with Patroni's default."""

    retry_timeout: float = 10.0


def patroni_clusters(connection: StoreConnection) -> dict[str, PatroniConfig]:
    """Return the Patroni clusters by scope (cluster name), or nothing while the store cannot be read.

    Raises CommandFailed.
    """
    # all keys that begin with "/"; a stale read is good enough
    answer = connection.send_request(ReadRequest(b"/", b"0", is_linearizable=False))
    rows = dict(answer.rows) if isinstance(answer, ReadResult) else {}
    clusters = {}
    for key, row in rows.items():
        prefix, _, basename = key.rpartition(b"/")
        if basename == b"config" and prefix + b"/initialize" in rows:
            scope = prefix.rpartition(b"/")[2].decode(errors="replace")
            try:
                clusters[scope if scope.isprintable() else ascii(scope)] = decode_json(
                    row.value, PatroniConfig, strict=False
                )
            except msgspec.DecodeError:
                continue  # these keys belong to some other program than Patroni
    return clusters


def show_patroni_config() -> int:
    """Print the Patroni settings, and return the exit code. Problems go to stderr as warnings, because the settings are
    valid regardless.
    """
    try:
        settings = read_settings(config_path(None))
    except SettingsError as error:
        raise CommandFailed(Exit.CONFIG, str(error)) from None
    click.echo(format_config(settings))
    assert settings.store.listen is not None
    if warning := probe_endpoint(settings.store.listen):
        click.echo(f"warning: {warning}", err=True)
        return Exit.TEMPFAIL
    with (
        contextlib.suppress(CommandFailed),
        StoreConnection(os.environ) as connection,
    ):  # the user may lack permission to read the keys, and this is only a hint
        for scope in patroni_clusters(connection):
            click.echo(f"note: {in_words(say('store.scope-in-use', scope=scope))}", err=True)
    return 0


def format_config(settings: Settings) -> str:
    """Return the lines for Patroni's configuration. Raises CommandFailed if the store does not serve the etcd API on
    this node.
    """
    store_settings = settings.store
    if settings.node not in store_settings.nodes or store_settings.listen is None:
        raise CommandFailed(Exit.CONFIG, in_words(say("store.no-listen", port=ETCD_PORT)))
    address, port = store_settings.listen
    host = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
    return _CONFIG_TEMPLATE.format(
        host=host, watchdog="off       # quorate has it" if settings.watchdog.device else "automatic"
    )


def probe_endpoint(listen: tuple[str, int]) -> str:
    """Probe the store's etcd endpoint. Return why Patroni could not use it now, or "" if it could."""
    connection = http.client.HTTPConnection(*listen, timeout=REPLY_TIMEOUT_SECONDS)
    try:
        connection.request("GET", "/version")
        answer = decode_json(connection.getresponse().read())
        if (version := answer.get("etcdserver")) == ETCD_VERSION:
            return ""
        return str(answer.get("error") or in_words(say("store.other-etcd", port=listen[1], version=str(version))))
    except (http.client.BadStatusLine, ValueError, AttributeError) as error:
        is_disconnected = isinstance(error, http.client.RemoteDisconnected)
        return in_words(
            say("store.no-answer", port=listen[1], error=str(error))
            if is_disconnected
            else say("store.other-program", port=listen[1])
        )
    except (OSError, http.client.HTTPException) as error:
        return in_words(say("store.no-answer", port=listen[1], error=str(error)))
    finally:
        connection.close()
