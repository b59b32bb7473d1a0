"""Tests of ACLs on a CIB file (CIB_user, cibadmin --user and --show-access), and of CIB_file=-."""

from __future__ import annotations

import grp
import pwd
from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="3" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-acl" name="enable-acl" value="true"/></cluster_property_set></crm_config>
<nodes/><resources><primitive id="a" class="ocf" provider="pacemaker" type="Dummy"/></resources><constraints/><acls>
<acl_role id="r"><acl_permission id="r1" kind="read" xpath="/cib"/><acl_permission id="r2" kind="write" xpath="//resources"/>
<acl_permission id="r3" kind="deny" xpath="//acls"/></acl_role><acl_target id="ann"><role id="r"/></acl_target></acls>
</configuration><status/></cib>"""
NEW = '<primitive id="b" class="ocf" provider="pacemaker" type="Dummy"/>'


class File:
    def __init__(self, path: Path) -> None:
        self.path = path
        path.write_text(CIB)

    def run(self, *args: str, stdin: bytes = b"", **environ: str) -> tuple[int, str, str]:
        call, out, err = capturing_invocation(
            *args, environ={"CIB_file": str(self.path), "USER": "ann"} | environ, stdin=stdin
        )
        return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.fixture
def file(tmp_path: Path) -> File:
    return File(tmp_path / "cib.xml")


def test_the_named_user_sees_and_changes_only_what_is_allowed(file: File) -> None:
    code, text, _ = file.run("cibadmin", "-Q", CIB_user="ann")
    assert code == 0
    assert "primitive" in text
    assert "acl_role" not in text
    assert file.run("cibadmin", "-Q", CIB_user="eve")[::2] == (4, "Call failed: Permission denied\n")
    assert file.run("cibadmin", "-Q", "--user", "eve")[0] == 4
    assert file.run("cibadmin", "-C", "-o", "resources", "-X", NEW, CIB_user="eve")[0] == 4
    assert file.run("cibadmin", "-D", "-X", '<acl_role id="r"/>', CIB_user="ann")[0] == 4
    assert file.path.read_text() == CIB
    assert file.run("cibadmin", "-C", "-o", "resources", "-X", NEW, CIB_user="ann")[0] == 0
    assert etree.fromstring(file.path.read_text()).get("update-user") == "ann"


def test_without_a_named_user_a_file_allows_everything(file: File) -> None:
    assert file.run("cibadmin", "-D", "-X", '<acl_target id="ann"/>', USER="eve")[0] == 0
    assert etree.fromstring(file.path.read_text()).get("update-user") == "eve"


def test_access_is_shown(file: File) -> None:
    text = file.run("cibadmin", "-Q", "--show-access", "--user", "ann")[1]
    lines = [line.strip() for line in text.splitlines()]
    assert lines[1] == "vvv---[ READABLE ]---vvv"
    assert lines[lines.index("<resources>") - 1] == "vvv---[ WRITABLE ]---vvv"
    assert lines[lines.index("<acls>") - 1] == "vvv---[ ~DENIED~ ]---vvv"
    assert sum(line.startswith("vvv") for line in lines) == 3
    text = file.run("cibadmin", "-Q", "--show-access=namespace", "--user", "ann")[1]
    space = "{http://clusterlabs.org/ns/pacemaker/access/%s}"
    marked = [element.tag for element in etree.fromstring(text.encode()).iter() if "{" in element.tag]
    assert marked == [space % "readable" + "cib", space % "writable" + "resources", space % "denied" + "acls"]
    assert "\033[32m<resources>\n" in file.run("cibadmin", "-Q", "--show-access=color", "--user", "ann")[1]
    assert file.run("cibadmin", "-Q", "--show-access=colour", "--user", "ann")[0] == 64
    assert file.run("cibadmin", "-Q", "--show-access", "--user", "root")[0] == 78


def test_a_slow_acl_xpath_is_reported_and_hides_everything(file: File) -> None:
    file.path.write_text(CIB.replace("//acls", "//acls/.."))
    code, _, err = file.run("crm_verify", "-V", "-x", str(file.path))
    assert code == 78 and "r3: '//acls/..' in an ACL may be slow on every node" in err
    assert file.run("cibadmin", "-Q", CIB_user="ann")[0] == 4


class Asked:
    """A fake manager connection that records its requests."""

    client = user = ""

    def __init__(self) -> None:
        self.requests: list[protocol.Request] = []

    def new_key(self) -> str:
        return "k"

    def next_serial(self) -> int:
        return 1

    def ask(self, request: protocol.Request, answer: type[Any], *, timeout: float = 0) -> Any:
        self.requests.append(request)
        return protocol.Reply(serial=1, data=CIB.encode())

    def change(self, request: protocol.Request, request_key: str, *, timeout: float = 0) -> protocol.Reply:
        raise AssertionError(request)

    def close(self) -> None: ...


def test_the_groups_of_the_user_that_root_names_go_with_the_request() -> None:
    other = next(account for account in pwd.getpwall() if account.pw_name not in ("root", "hacluster"))
    call, _, _ = capturing_invocation("cibadmin", "-Q", environ={"CIB_user": other.pw_name})
    call.manager_transport = wire = Asked()
    assert pacemaker_commands.execute(call) == 0
    assert grp.getgrgid(other.pw_gid).gr_name in wire.requests[0].groups


def test_the_configuration_may_come_from_standard_input(file: File) -> None:
    code, text, _ = file.run("crm_resource", "-l", stdin=CIB.encode(), CIB_file="-")
    assert (code, text) == (0, "a\n")
    assert file.run("cibadmin", "-B", stdin=CIB.encode(), CIB_file="-")[0] == 78


def test_a_number_is_added_to_with_or_without_score(file: File) -> None:
    assert file.run("cibadmin", "-M", "--score", "-X", '<cib admin_epoch="admin_epoch+=2"/>')[0] == 0
    assert etree.fromstring(file.path.read_text()).get("admin_epoch") == "2"
