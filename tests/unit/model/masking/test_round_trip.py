"""What `show` prints has every path and option but no password, and it loads again with its edits."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from quorate.console.actions.changes import target_cib
from quorate.model.cib import Cib
from quorate.model.cib.masks import has_mask
from quorate.model.masking.passwords import is_secret_parameter, mask_passwords, unmask_passwords
from tests.unit.tools.shell.shells import Done, Shell

# PW stands for a password, and EDIT for a part that is changed.
WITH_PASSWORD = (
    "password=PW,vers=EDIT,uid=33",
    "password=PW,ro,uid=EDIT",
    "username=anna,pass=PW,EDIT",
    "name=admin,secret=PW,mds_namespace=EDIT",
    "mysqladmin -pPW --ssl-key=/data/EDIT.pem ping",
    "redis-cli -a 'PW' -n EDIT",
    "curl -H 'Authorization: Bearer PW' http://localhost/EDIT",
    "host=db password=PW sslkey=/data/EDIT",
    "Server=db;Pwd=PW;Database=EDIT",
    "jdbc:sqlserver://db;password=PW;encrypt=EDIT",
    "postgres://anna:PW@db/shop?sslkey=/data/EDIT",
    "https://example.org/EDIT?key=PW&to=ops",
    "-Djavax.net.ssl.keyStore=/data/EDIT -Djavax.net.ssl.keyStorePassword=PW",
    "-e MYSQL_ROOT_PASSWORD=PW -e AWS_SECRET_ACCESS_KEY=PW2 --name EDIT",
    "NO_REPLY_PASSWORD=PW --no-password EDIT",
    "-e DB_PASS_PROD=PW -e API_TOKEN_EU=PW -e JWT_SECRET_VALUE=PW -e API_KEY_OLD=PW -e TOKEN_TTL=EDIT",
    "restic --password-command='echo PW' --repo EDIT",
    "JWT_KEY=PW ROUTING_KEY=EDIT",
    "-e 'DB_PASSWORD=my PW' EDIT",
    "--token PW --initial-cluster-token EDIT",
    "{'password': 'PW', 'user': 'EDIT'}",
)
WITHOUT_PASSWORD = (
    "--ssl-key=/data/tls/EDIT.pem",
    "--keyFile EDIT --clusterAuthMode keyFile",
    "credentials=/data/cifs,vers=EDIT",
    "-e MYSQL_ALLOW_EMPTY_PASSWORD=yes -e DB_PASSWORD_FILE=/data/EDIT",
    "-v /data/passwd:/EDIT -v secrets:/run/secrets",
    "ssh -o StrictHostKeyChecking=no -o PasswordAuthentication=no EDIT",
    "--routing-key EDIT --key-buffer-size=16M",
    "restic --password-command='cat /data/EDIT'",
    "mysql --password=$(cat /data/EDIT)",
)
PASSWORDS = st.text("aZ9!%+=._-", max_size=6).map("Tr0ub{}r".format)
MOUNT = "password=Tr0ub,vers=2.0"


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    return Shell(tmp_path)


def load(shell: Shell, text: str, how: str = "update") -> Done:
    return shell.run("-F", "configure", "load", *how.split(), "-", stdin=text)


def values(done: Done, name: str = "fake") -> list[str | None]:
    assert done.code == 0, done.err
    return [pair.get("value") for pair in done.configuration.iterfind(f".//nvpair[@name='{name}']")]


def dummy(value: str) -> str:
    return f'primitive x Dummy params fake="{value}"\n'


@pytest.mark.parametrize("template", WITH_PASSWORD + WITHOUT_PASSWORD)
def test_only_the_password_is_masked(template: str) -> None:
    value = template.replace("PW", "Tr0ub")
    shown = mask_passwords(value)
    assert "Tr0ub" not in shown and has_mask(shown) == (shown != value) == ("PW" in template)
    assert unmask_passwords(shown.replace("EDIT", "new"), value) == value.replace("EDIT", "new")


@pytest.mark.parametrize(
    "value", ["password=one,two user=a", "user=a,password=one,,two", "--password=one,two=2", "a=1;Pwd={one;two};b=2"]
)
def test_a_password_may_contain_a_separator(value: str) -> None:
    assert "two" not in mask_passwords(value)


def test_the_rest_of_an_endless_list_of_secrets_is_one_mask() -> None:
    assert mask_passwords("password=tiger," * 1000) == "password=******," * 64 + "password=******"


def test_a_parameter_that_only_says_where_a_secret_is_stays_visible() -> None:
    visible = {"keyfile": "k", "passwd_script": "/bin/p", "ssl_key": "/data/k", "passwd": "lrm://"}
    secret = {"passwd": "/data/k", "community": "private", "secret_key": "/aB3/x", "passwd_script": "echo tiger"}
    assert not any(is_secret_parameter(*pair) for pair in visible.items())
    assert all(is_secret_parameter(*pair) for pair in secret.items())


@settings(max_examples=25, deadline=None)
@given(
    st.lists(st.tuples(st.sampled_from(WITH_PASSWORD + WITHOUT_PASSWORD), PASSWORDS), min_size=1, max_size=3),
    st.sampled_from(["", "xml"]),
    st.sampled_from(["update", "replace", "push"]),
)
def test_an_edit_is_stored_and_the_saved_text_undoes_it(drawn: list[tuple[str, str]], form: str, method: str) -> None:
    stored = [template.replace("PW", password) for template, password in drawn]
    sets = [f'params $id=own{n} rule #uname eq n{n} fake="{value}"' for n, value in enumerate(stored)]
    with tempfile.TemporaryDirectory() as directory:
        shell = Shell(Path(directory))
        assert values(load(shell, f"primitive x Dummy {' '.join(sets)}")) == stored
        shown = shell.run("configure", "show", *form.split()).out
        assert "Tr0ub" not in shown
        for word in ("EDIT", "new", "EDIT"):
            done = load(shell, shown.replace("EDIT", word), f"{form} {method}")
            assert values(done) == [value.replace("EDIT", word) for value in stored]
            assert ("x: fake keeps" in done.err) == ("******" in shown) and "Tr0ub" not in done.out + done.err


@pytest.mark.parametrize(
    ("stored", "edited"),
    [
        (MOUNT, "pw=******,vers=2.0"),
        (MOUNT, "password=******x,vers=2.0"),
        (MOUNT, "uid=1,password=******"),
        ("https://anna:Tr0ub@db/", "http://anna:******@db/"),
        ("mysql -pone a && mysql -ptwo b", "mysql -p****** b && mysql -p****** a"),
    ],
)
def test_a_mask_in_doubt_is_refused(shell: Shell, stored: str, edited: str) -> None:
    before = load(shell, dummy(stored)).text
    done = load(shell, dummy(edited))
    assert done.code != 0 and "******" in done.err and done.text == before


@pytest.mark.parametrize(("stored", "saved"), [(MOUNT, "password=******"), ("--ssl-key=/data/k", "--ssl-key=******")])
def test_a_text_of_an_earlier_release_loads_with_a_note(shell: Shell, stored: str, saved: str) -> None:
    load(shell, dummy(stored))
    done = load(shell, dummy(saved))
    assert values(done) == [stored] and "including options that are not passwords" in done.err


def test_each_recipient_keeps_its_own_token(shell: Shell) -> None:
    def alert(**tokens: str) -> str:
        return "alert duty /bin/true " + " ".join(
            f"to {{ {to} attributes token={text} }}" for to, text in tokens.items()
        )

    load(shell, alert(a="one", b="two", c="three"))
    assert values(load(shell, alert(c="******", b="******")), "token") == ["three", "two"]
    assert load(shell, alert(d="******")).code != 0


def test_a_mask_keeps_a_password_that_is_only_staged(shell: Shell) -> None:
    load(shell, dummy("mysql -pold"))
    (shell.directory / "shown").write_text(dummy("mysql -p******"))
    assert values(shell.configure('set x.fake "mysql -pnew"', "load update shown", "commit")) == ["mysql -pnew"]


@pytest.mark.parametrize("rights", ["write cib", "write xpath://resources"])
def test_a_restricted_user_keeps_the_wide_masks(shell: Shell, rights: str) -> None:
    load(
        shell, dummy(f"--key=k {MOUNT}") + f"property enable-acl=true dc-version=1\nrole r {rights}\nacl_target anna r"
    )
    shell.environ["CIB_user"] = "anna"
    assert '"--key=****** password=******"' in shell.run("configure", "show", "x").out
    assert load(shell, dummy("--key=k password=******,ro")).code != 0


def test_the_console_takes_what_the_shell_shows(shell: Shell) -> None:
    current = Cib.parse(load(shell, dummy(MOUNT)).text.encode())
    target, (note,) = target_cib(current, shell.run("configure", "show", "xml").out.encode())
    assert MOUNT.encode() in target.serialize() and note.code == "state.mask-kept"
