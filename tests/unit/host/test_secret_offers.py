"""The peer RPC service offers its secrets so that no node that joins is left without them."""

from __future__ import annotations

import asyncio
from pathlib import Path

from quorate import group
from quorate.host import places
from quorate.host.log import Log
from quorate.host.secrets import SecretStore
from quorate.host.state.secret_exchange import SecretExchange
from quorate.model.messages import peer_requests
from quorate.model.secrets import Secret
from quorate.peer_requests.service import PeerRpcService
from tests import build

SECRET = Secret(resource="r", parameter="password", value="hush", changed_at=1_000)
N3_JOINS = group.View(id=(1, 1, 1, 1), members=("n1", "n2", "n3"), together=("n1", "n2"))


class Member:
    """The service of n2, in a group that only records what is sent."""

    node = "n2"

    def __init__(self, directory: Path) -> None:
        settings = build.settings(f'state_dir = "{directory}"\nrun_dir = "{directory}"\n')
        paths = places.places(settings)
        self.store = SecretStore(paths.secrets_dir)
        self.service = PeerRpcService(directory / "q.toml", settings, paths, Log("n2", "courier", f"{directory}/log"))
        self.service._group = self
        self.offered: list[Secret] = []

    async def send(self, data: bytes) -> None:
        if isinstance(payload := peer_requests.decode_group_payload(data), peer_requests.SecretsOffer):
            self.offered += payload.secrets

    async def finish(self) -> None:
        while self.service._tasks:
            await asyncio.wait(self.service._tasks)


def test_every_member_offers_because_the_first_may_lack_a_secret_too(tmp_path: Path) -> None:
    async def run() -> list[Secret]:
        member = Member(tmp_path)
        member.store.merge([SECRET])
        await member.service._on_event(N3_JOINS)
        await member.finish()
        return member.offered

    assert asyncio.run(run()) == [SECRET]


def test_a_node_that_joins_while_a_secret_is_being_set_gets_it(tmp_path: Path) -> None:
    async def run() -> list[Secret]:
        member = Member(tmp_path)
        await member.service._on_event(N3_JOINS)
        await member.finish()
        work = peer_requests.StoreSecretsRequest(secrets=(SECRET,))
        await member.service._answer_request(peer_requests.PeerTaskMessage(id="a", nodes=("n1", "n2"), work=work))
        await member.finish()
        return member.offered

    assert asyncio.run(run()) == [SECRET]


def test_a_member_is_awaited_from_each_join_until_its_last_offer(tmp_path: Path) -> None:
    async def run() -> None:
        member, exchange = Member(tmp_path), SecretExchange(tmp_path, lambda: ("n3",))
        for _ in range(2):
            await member.service._on_event(N3_JOINS)
            await member.service._accept_secrets("n3", peer_requests.SecretsOffer(secrets=(SECRET,), is_last=False))
            assert exchange.is_pending()
            await member.service._accept_secrets("n3", peer_requests.SecretsOffer(secrets=()))
            assert not exchange.is_pending()
        await member.finish()

    asyncio.run(run())
