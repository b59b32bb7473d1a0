"""Passwords in commands are masked in every view of the configuration, and no mask is stored in their place."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from quorate.model.cib import Cib
from quorate.model.cib.acl import readable_view
from quorate.model.cib.masks import has_mask
from quorate.model.masking.masks import mask_commands, mask_secrets
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from tests.build import cib

COMMANDS = (
    "/opt/check --user=m --password=Tr0ub4dor ping",
    "check '--password=Tr0ub4dor' ping",
    "influx -password Tr0ub4dor",
    "/usr/bin/mysqladmin -u m -pTr0ub4dor ping",
    "mariadb -e 'select 1; select 2' '-pTr0ub4dor'",
    "sh -c 'redis-cli -p 6379 -a Tr0ub4dor ping' && ls -a /x",
    "ipmitool -p 623 -P Tr0ub4dor power status",
    "sshpass -p Tr0ub4dor ssh -p 22 db mysql -pTr0ub4dor",
    "curl -fsu 'anna:Tr0ub4dor' http://localhost/",
    "smbclient -U anna%Tr0ub4dor -L localhost",
    "sqlplus -s anna/Tr0ub4dor",
    "REDISCLI_AUTH=Tr0ub4dor redis-cli ping",
    "psql postgres://anna:Tr0ub4dor@localhost/shop",
)
HARMLESS = (
    "mkdir -p /run/mysql",
    "mysql -p shop -P3306; cp -pr a b",
    "find /var/lib/mysql -print",
    "psql -p 5432 --no-password shop",
    "credentials=/etc/cifs,uid=1,vers=3",
    "--ssl-key=/etc/db.pem --key_buffer_size=16M --password-file /root/p",
    "-c password_encryption=scram-sha-256 -c ssl_key_file=/etc/db.pem",
    "--name mongo -p 27017:27017 -v /etc/passwd:/etc/passwd:ro -v /srv/secrets:/run/secrets",
    "ssh -o PasswordAuthentication=no db",
    "crm_resource -r fence_n1 -p ip -v 192.0.2.1",
    "/etc/quorate/authkey: No such file",
)
CONFIGURATION = """
property stonith-enabled=false enable-acl=true
primitive db ocf:heartbeat:Dummy params fake="mysqladmin -pTr0ub4dor ping"
bundle box podman image=db options="-e MYSQL_ROOT_PASSWORD=Tr0ub4dor --rm"
role reader read cib deny secrets
acl_target anna reader
"""


@pytest.mark.parametrize("command", COMMANDS)
def test_only_the_password_is_masked(command: str) -> None:
    masked = command.replace("Tr0ub4dor", "******")
    assert mask_secrets(command) == mask_commands(command) == mask_secrets(masked) == masked
    assert has_mask(masked)


@pytest.mark.parametrize(
    "command",
    [
        "mysql -p'one two'",
        "mysql '-pone two'",
        'redis-cli -a "one two"',
        r"mysql -pone\ two",
        "mysql -p[one]two",
        "redis-cli -a'one two'",
        "curl -u'anna:one two'",
        r"mysql -p'one'\''two'",
        shlex.join(["mysql", "-pone'two"]),
        shlex.join(["redis-cli", "-a", "one'two"]),
        "--key=/two",
        "password=/etc/two",
        "credentials=/etc/cifs,password=two",
        '<a name="password" value="two"/>',
    ],
)
def test_a_quoted_password_is_masked_to_its_end(command: str) -> None:
    assert "two" not in mask_secrets(command) and has_mask(mask_secrets(command))


@pytest.mark.parametrize("text", HARMLESS)
def test_other_options_stay(text: str) -> None:
    assert mask_secrets(text) == text


def configure(path: Path, arguments: str, text: str = "") -> tuple[int, str]:
    call, out, _ = capturing_invocation(
        "crm", "-F", "configure", *arguments.split(), environ={"CIB_file": str(path)}, stdin=text.encode()
    )
    call.may_run_agents = False
    return execute(call), out.getvalue()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "cib.xml"
    path.write_bytes(cib().serialize())
    assert configure(path, "load update -", CONFIGURATION)[0] == 0
    return path


def test_what_is_shown_loads_again_unless_the_program_was_changed(path: Path) -> None:
    shown = configure(path, "show db box")[1]
    assert "Tr0ub4dor" not in shown + configure(path, "show xml")[1]
    assert configure(path, "load update -", shown.replace("image=db", "image=new").replace("--rm", "--init"))[0] == 0
    assert configure(path, "load update -", shown.replace("mysqladmin", "other"))[0] != 0
    assert "Tr0ub4dor --init" in path.read_text()
    assert path.read_text().count("Tr0ub4dor") == 2 and 'image="new"' in path.read_text()


def test_a_reader_without_secrets_sees_masks(path: Path) -> None:
    document = Cib.parse(path.read_bytes())
    stored = document.serialize()
    with readable_view(document, "anna") as view:
        assert view is not None and b"Tr0ub4dor" not in view.serialize() and b"-p****** ping" in view.serialize()
    assert document.serialize() == stored
