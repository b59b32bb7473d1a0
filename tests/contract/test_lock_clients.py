"""Test a lock service whose clients have the same owner names, across restarts, renames and releases."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import urllib.error
import urllib.request

import pytest

from quorate.arbiter_servers.lock_service.server import EXIT_STORE_TAKEN
from tests.releases import LAST_RELEASE
from tests.waiting import PATIENCE_SECONDS

from .etcd_process import EtcdProcess
from .late_imports_helpers import modules_of
from .lock_service import LockServiceProcess

LAST_WITHOUT_CLIENTS = "c1dfdbae3"  # 0.4.0 stored no client with a lease.


@pytest.fixture(params=["sqlite", "etcd"])
def service(request, tmp_path):
    top = "ttl_max_ms = 1000"
    if request.param == "etcd":
        if shutil.which("etcd") is None:
            pytest.skip("etcd is not installed: apt-get install etcd-server")
        (tmp_path / "etcd").mkdir()
        etcd = EtcdProcess(tmp_path / "etcd")
        etcd.start()
        request.addfinalizer(etcd.stop)
        top += f'\nstore = "etcd"\n[etcd]\nendpoints = ["{etcd.url}"]'
    with LockServiceProcess(tmp_path, ["db", "web"], is_tls=False, top=top) as process:
        edit(process, "rate_per_s", 'owners = ["n1", "n2"]\nrate_per_s')
        process.start()
        while ask(process, "db", "look", ttl_ms=1000)["outcome"] == "settling":
            pass
        process.stop()
        edit(process, "ttl_max_ms = 1000", "ttl_max_ms = 600000")
        yield process


def edit(service, old, new):
    service.config.write_text(service.config.read_text().replace(old, new))


def ask(service, client, operation, **fields):
    body = json.dumps({"operation": operation, "owner": "n1", "ttl_ms": 600_000} | fields).encode()
    headers = {"Authorization": f"Bearer {service.tokens[client]}"}
    try:
        response = urllib.request.urlopen(urllib.request.Request(f"{service.url}/v1/locks/x", body, headers))
    except urllib.error.HTTPError as refusal:
        response = refusal
    with response:
        return json.load(response)


def program_of(release, directory):
    modules = str(modules_of(release, directory))
    return f"import sys; sys.path.insert(0, {modules!r}); from quorate.cli.quorate_arbiter import main; main()"


def restart(service, program=""):
    service.stop()
    service.program = program
    service.start()


def test_a_lease_stays_with_its_client_through_a_restart_and_a_rename(service):
    service.start()
    token = ask(service, "db", "acquire")["token"]
    for name in ("db", "renamed"):
        edit(service, 'name = "db"', f'name = "{name}"')
        restart(service)
        assert ask(service, "web", "acquire")["outcome"] == "held"
        if name == "renamed":
            assert ask(service, "db", "renew", token=token)["outcome"] == "granted"
        for operation in ("acquire", "renew", "release"):
            answer = ask(service, "web", operation, token=token)
            assert answer["outcome"] in ("held", "lost") and answer["owner"] == f"{name}/n1"
    assert ask(service, "web", "acquire", owner="n2")["owner"] == "n1"  # This is how a node with its own client asks.


def test_a_lease_survives_a_downgrade_and_an_upgrade(service, tmp_path):
    service.start()
    token = ask(service, "web", "acquire")["token"]
    restart(service, program_of(LAST_RELEASE, tmp_path))
    assert ask(service, "db", "acquire")["outcome"] == "held"
    assert ask(service, "web", "release", token=token)["outcome"] == "released"
    restart(service, service.program)
    token = ask(service, "db", "acquire")["token"]
    restart(service)
    assert ask(service, "web", "acquire")["owner"] == "db/n1"
    assert ask(service, "db", "renew", token=token)["outcome"] == "granted"


def test_a_stored_lease_without_a_client_stays_with_its_token(service, tmp_path):
    service.program = program_of(LAST_WITHOUT_CLIENTS, tmp_path)
    service.start()
    token = ask(service, "db", "acquire")["token"]
    restart(service)
    for operation in ("acquire", "renew", "release", "look"):
        answer = ask(service, "web", operation, token=1)
        assert answer["outcome"] in ("held", "lost") and (answer["owner"], answer["token"]) == ("?/n1", 0)
    assert ask(service, "db", "renew", token=token)["outcome"] == "granted"


def test_the_only_possible_client_acquires_its_lease_again_after_an_upgrade(service, tmp_path):
    edit(service, 'name = "web"', 'name = "web"\nlocks = ["web"]')
    service.program = program_of(LAST_WITHOUT_CLIENTS, tmp_path)
    service.start()
    assert ask(service, "db", "acquire")["outcome"] == "granted"
    restart(service)
    assert ask(service, "db", "acquire")["outcome"] == "granted"


def test_the_lease_of_a_removed_client_passes_to_no_other(service):
    service.start()
    assert ask(service, "db", "acquire")["outcome"] == "granted"
    edit(service, 'name = "db"', 'name = "db"\nlocks = ["db"]')
    restart(service)
    answer = ask(service, "web", "acquire")
    assert (answer["outcome"], answer["owner"], answer["token"]) == ("held", "?/n1", 0)


@pytest.mark.parametrize("has_own_locks", [False, True])
def test_check_warns_of_clients_that_share_owners_and_locks(tmp_path, has_own_locks):
    service = LockServiceProcess(tmp_path, ["db", "web"], is_tls=False)
    for name in ("db", "web"):
        locks = f"{name}-*" if has_own_locks else "*"
        edit(service, f'name = "{name}"', f'name = "{name}"\nowners = ["n1"]\nlocks = ["{locks}"]')
    command = [sys.executable, "-m", "quorate.cli.quorate_arbiter", "check", "-c", service.config]
    assert ("db and web" in subprocess.check_output(command, text=True)) != has_own_locks


@pytest.mark.parametrize("service", ["etcd"], indirect=True)
def test_a_replaced_service_does_not_report_a_held_lock_as_free(service, tmp_path):
    service.start()
    assert ask(service, "db", "look")["outcome"] == "free"
    (tmp_path / "second").mkdir()
    with LockServiceProcess(tmp_path / "second", [], is_tls=False) as second:
        second.config.write_text(service.config.read_text().replace(f"port = {service.port}", f"port = {second.port}"))
        second.tokens, second.run = service.tokens, service.run
        second.start()
        assert ask(second, "db", "acquire")["outcome"] == "granted"
        assert ask(service, "db", "look").get("error") == "unavailable"
        assert service.process.wait(PATIENCE_SECONDS) == EXIT_STORE_TAKEN
