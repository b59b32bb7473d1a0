"""The cluster's side of the connections to remote nodes, as in Pacemaker Remote. It runs in the manager, whose state
machine sends it three commands: `CallRemote` (connect), `ToRemote` (send) and `HangUp` (disconnect).

Commands that run on a remote node are clients of this manager, like those on its local socket. Their requests arrive as
`remote.Question`. Only some requests are allowed, because a remote node is not a member (`core/remotes/rights`).

If an action has secret parameters (`lrm://`), their values are sent to the remote node before the action.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from pathlib import Path

import msgspec

from quorate.base.shortages import (
    TryAgain,
)
from quorate.core import effects, events
from quorate.core.remotes import rights
from quorate.host.agents import bundle_keys
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.retries import wait_until_possible
from quorate.host.keys import remote_key_of
from quorate.host.secrets import ARRIVAL_POLL_SECONDS, ARRIVAL_WAIT_SECONDS, SecretError, SecretStore
from quorate.model.cib import bundles
from quorate.model.entries import ActionRequest
from quorate.model.files import remote_key
from quorate.model.files.authkey import AuthKeyError
from quorate.model.messages import protocol, remote
from quorate.model.messages.reply_codes import RC_BUSY, RC_PERMISSION
from quorate.model.secrets import MARK, Secret
from quorate.model.settings import SerialLink, Settings

from .link import GREETING_S, LinkBroken, RemoteLink, call

PENDING_REQUESTS_MAX = 256  # unanswered requests per remote node
# The limit on the length of a remote caller's user and group names. All members store who made a change.
CALLER_CHARACTERS_MAX = 64 * 1024
_KEEPALIVE = remote.encode(remote.Poke())  # `Poke` is the message that only shows that the sender is alive
SECRET_RENEWAL_SECONDS = 1.0  # how often the secrets of remote monitors are checked for changes
PostCallback = Callable[[events.Outer], None]


class Calls:
    """The manager's connections to remote nodes. Create it inside the running event loop.

    `post` delivers events to the manager. `wait_until_handled` waits until the manager has handled a remote node's
    messages. Nothing more is read from that node meanwhile, so it cannot crowd out other events, however much it sends.
    """

    def __init__(
        self,
        settings: Settings,
        secrets_dir: Path,
        post: PostCallback,
        wait_until_handled: Callable[[str], Awaitable[None]] | None = None,
    ) -> None:
        self._settings = settings
        self._secret_store = SecretStore(secrets_dir)
        self._post = post
        self._wait_until_handled = wait_until_handled
        self._tasks: dict[str, asyncio.Task[None]] = {}  # by remote node
        self._links: dict[str, RemoteLink] = {}
        self._unfinished_tasks: set[asyncio.Task[None]] = set()
        # by local client number: connection, remote node, the client's number there
        self._clients: dict[int, tuple[RemoteLink, str, int]] = {}
        # by connection and resource: the secrets that its monitors need, with the values that were last sent
        self._monitored_secrets: dict[tuple[RemoteLink, str], dict[str, str | None]] = {}
        self._renewal_timer: asyncio.TimerHandle | None = None
        self._next_client_number = remote.FIRST_CLIENT

    def perform(self, effect: effects.CallRemote | effects.ToRemote | effects.HangUp) -> None:
        match effect:
            case effects.CallRemote():
                self._disconnect(effect.node)
                task = self._tasks[effect.node] = asyncio.get_running_loop().create_task(self._run_connection(effect))
                self._unfinished_tasks.add(task)
                task.add_done_callback(self._unfinished_tasks.discard)
            case effects.ToRemote():
                link = self._links.get(effect.node)
                if link is not None:
                    self._send(link, effect.message)
            case effects.HangUp():
                self._disconnect(effect.node)

    def _disconnect(self, node: str) -> None:
        self._links.pop(node, None)
        task = self._tasks.pop(node, None)
        if task is not None:
            task.cancel()

    async def close(self) -> None:
        for node in list(self._tasks):
            self._disconnect(node)
        await asyncio.gather(*self._unfinished_tasks, return_exceptions=True)

    async def _run_connection(self, effect: effects.CallRemote) -> None:
        node = effect.node
        try:
            read_keys = partial(remote_key_of, self._settings, node)
            node_keys = await wait_until_possible(partial(read_in_thread, read_keys), GREETING_S)
            link = await self._connect(self._resolve_address(effect), node_keys)
        except (LinkBroken, AuthKeyError, TryAgain) as error:
            # `call` identifies this connection attempt
            self._post(events.RemoteLost(node=node, call=effect.call, cause=str(error)))
            return
        self._links[node] = link
        cause = "it was closed"

        def on_message(data: bytes) -> None:
            message = remote.decode_from_remote(data)
            if isinstance(message, remote.Question):
                self._on_remote_request(link, node, message)
            elif isinstance(message, remote.Gone):
                self._on_client_gone(link, message.client)
            else:
                if isinstance(message, remote.Ready):
                    link.send(remote.encode(remote.Keys(text=remote_key.render(node_keys))))
                self._post(events.RemoteHeard(node=node, call=effect.call, message=message))

        try:
            await link.serve(
                on_message,
                _KEEPALIVE,
                None if self._wait_until_handled is None else partial(self._wait_until_handled, node),
            )
        except (LinkBroken, msgspec.MsgspecError) as error:
            cause = str(error)
            self._post(events.RemoteLost(node=node, call=effect.call, cause=cause))
        finally:
            if self._links.get(node) is link:
                del self._links[node]
            for number in [number for number, entry in self._clients.items() if entry[0] is link]:
                del self._clients[number]
                self._post(events.ClientGone(client=number))

    def _resolve_address(self, effect: effects.CallRemote) -> effects.CallRemote:
        """If the address to connect to is a member's node name, replace it with that member's heartbeat address.

        A bundle's container without its own IP address is reached through the node that runs it. That node's name may
        not be in DNS.
        """
        # `is_of_machine` means that the address may be the name of a container's host
        if not effect.is_of_machine:
            return effect
        links = (link for link in self._settings.links if not isinstance(link, SerialLink))
        address = next(
            (link.addresses[effect.address] for link in links if effect.address in link.addresses), effect.address
        )
        return msgspec.structs.replace(effect, address=address)

    @staticmethod
    async def _connect(effect: effects.CallRemote, keys: remote_key.RemoteKey) -> RemoteLink:
        """Connect to a remote node, trying each key, because during a key rotation it may still have the previous one.
        Raises LinkBroken.
        """
        for key in keys.keys[:-1]:
            try:
                return await call(effect.address, effect.port, key)
            except LinkBroken:
                continue
        return await call(effect.address, effect.port, keys.keys[-1])

    def _send(self, link: RemoteLink, message: remote.ToRemote) -> None:
        if isinstance(message, remote.Secrets):
            for secret in message.secrets:
                self._track_secret(link, secret.resource, secret.parameter)
            return
        if isinstance(message, remote.Committed) and isinstance(message.entry, ActionRequest):
            self._send_secrets(link, message.entry, asyncio.get_running_loop().time() + ARRIVAL_WAIT_SECONDS)
            self._track_monitor(link, message.entry)
        link.send(remote.encode(message))

    def _track_monitor(self, link: RemoteLink, request: ActionRequest) -> None:
        """Remember the monitors that need secrets, because the remote node repeats them without another request."""
        if request.operation == "stop":
            self._monitored_secrets.pop((link, request.resource), None)
        elif request.interval_ms:
            for name in _secret_names(request):
                self._track_secret(link, request.resource, name)

    def _track_secret(self, link: RemoteLink, resource: str, name: str) -> None:
        self._monitored_secrets.setdefault((link, resource), {})[name] = None
        if self._renewal_timer is None:
            self._renew_secrets()

    def _renew_secrets(self) -> None:
        """Send the secrets that have changed since they were sent for a monitor."""
        for (link, resource), sent_values in list(self._monitored_secrets.items()):
            if link not in self._links.values():
                del self._monitored_secrets[link, resource]
            elif secrets := tuple(
                secret
                for secret in self._load_secrets(resource, sent_values)
                if sent_values[secret.parameter] != secret.value
            ):
                sent_values.update({secret.parameter: secret.value for secret in secrets})
                link.send(remote.encode(remote.Secrets(secrets=secrets)))
        loop = asyncio.get_running_loop()
        self._renewal_timer = (
            loop.call_later(SECRET_RENEWAL_SECONDS, self._renew_secrets) if self._monitored_secrets else None
        )

    def _send_secrets(self, link: RemoteLink, request: ActionRequest, deadline: float, sent_count: int = 0) -> None:
        """Send the action's secrets. Those that reach this node by the deadline follow, and the remote node waits."""
        secrets = self._secrets_for(request)
        if len(secrets) > sent_count:
            link.send(remote.encode(remote.Secrets(secrets=secrets)))
        missing_names = set(_secret_names(request)) - {secret.parameter for secret in secrets}
        loop = asyncio.get_running_loop()
        if missing_names and loop.time() < deadline:
            loop.call_later(ARRIVAL_POLL_SECONDS, self._send_secrets, link, request, deadline, len(secrets))

    def _load_secrets(self, instance: str, names: Iterable[str]) -> list[Secret]:
        """Return these secrets of a resource. One that is missing on this node is skipped."""
        resource, secrets = instance.partition(":")[0], []
        for name in names:
            try:
                value = self._secret_store.get(resource, name)
            except SecretError:
                continue
            secrets.append(Secret(resource=resource, parameter=name, value=value, changed_at=time.time_ns()))
        return secrets

    def _secrets_for(self, request: ActionRequest) -> tuple[Secret, ...]:
        """Return the secrets that an action needs: its secret parameters, and a bundle's key."""
        resource = request.resource.partition(":")[0]
        secrets = self._load_secrets(resource, _secret_names(request))
        if request.operation == "start" and (guest := request.meta.get(bundles.NODE)):
            with contextlib.suppress(AuthKeyError):
                text = remote_key.render(remote_key_of(self._settings, guest))
                secrets.append(
                    Secret(resource=resource, parameter=bundle_keys.SECRET, value=text, changed_at=time.time_ns())
                )
        return tuple(secrets)

    def _on_remote_request(self, link: RemoteLink, node: str, remote_request: remote.Question) -> None:
        request, refusal = remote_request.request, None
        # `rights.OPEN` are the requests that a remote node may send
        if not isinstance(request, rights.OPEN):
            refusal = (
                RC_PERMISSION,
                f"{node} is a remote node, which may not ask for this; do it on a node of the cluster",
            )
        elif len(remote_request.user) + sum(map(len, remote_request.groups)) > CALLER_CHARACTERS_MAX:
            refusal = (RC_PERMISSION, f"the names of the user and their groups on {node} are too long")
        elif sum(entry[0] is link for entry in self._clients.values()) >= PENDING_REQUESTS_MAX:
            refusal = (RC_BUSY, f"{PENDING_REQUESTS_MAX} commands of {node} wait for an answer; try again later")
        if refusal is not None:
            reply = protocol.Reply(serial=request.serial, rc=refusal[0], message=refusal[1])
            link.send(remote.encode(remote.Answered(client=remote_request.client, answer=reply)))
            return
        number = next(
            (number for number, entry in self._clients.items() if entry == (link, node, remote_request.client)), 0
        )
        if not number:
            number, self._next_client_number = self._next_client_number, self._next_client_number + 1
            self._clients[number] = (link, node, remote_request.client)
        if isinstance(request, protocol.AttributeSet | protocol.AttributeQuery) and request.node is None:
            # a request without a node means the caller's own node
            request = msgspec.structs.replace(request, node=node)
        event = events.Asked(
            client=number,
            uid=remote_request.uid,
            user=remote_request.user,
            groups=remote_request.groups,
            request=request,
            remote=node,
        )
        self._post(event)

    def _on_client_gone(self, link: RemoteLink, remote_client_number: int) -> None:
        for number in [
            number for number, entry in self._clients.items() if entry[0] is link and entry[2] == remote_client_number
        ]:
            del self._clients[number]
            self._post(events.ClientGone(client=number))

    def answer(self, client_number: int, answer: protocol.Answer) -> None:
        """Send an answer to a client on a remote node. Such clients have numbers from `remote.FIRST_CLIENT` upwards."""
        entry = self._clients.get(client_number)
        if entry is None:
            return
        link, node, client = entry
        if isinstance(answer, protocol.StatusReply):
            answer = msgspec.structs.replace(answer, node=node, node_id=0)
        link.send(remote.encode(remote.Answered(client=client, answer=answer)))


def _secret_names(request: ActionRequest) -> list[str]:
    return [name for name, value in request.parameters.items() if value == MARK]
