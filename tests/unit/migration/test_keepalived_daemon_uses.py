"""Scripts that need keepalived to run: how they are recognized, and what the import and the doctor say."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

import pytest

from quorate.cli.init_addresses import _FirstSession
from quorate.migration.core.keepalived.differences import Grade
from quorate.model.cib import Cib
from quorate.model.files.daemon_uses import DaemonUse, ScriptScanner, UseKind
from quorate.tools.doctor.imported_scripts import import_problems

from .keepalived_pairs import instance, plan_of, script

TRACK = "track_script { alive }"
STOPPING = r"""
systemctl stop keepalived
sudo /bin/systemctl --no-block stop keepalived.service >/dev/null 2>&1
systemctl disable --now keepalived
pidof nginx || service keepalived stop # it's over
/etc/rc.d/init.d/keepalived restart
if [ $# -eq 0 ];then killall -9 keepalived;fi
[ ${#pids} = 0 ] && pkill keepalive
pkill keepalived | logger -t keepalived
pkill -f "keepalived -D"
kill $(cat /run/keepalived.pid)
kill -TERM "$(cat "/var/run/keepalived/vrrp.pid")"
kill -9 `pidof keepalived`
kill -HUP $(</run/keepalived.pid)
kill $PPID
ps -ef | grep [k]eepalived | grep -v grep |⏎ awk '{print $2}' | xargs kill
pgrep keepalived | while read pid; do kill $pid; done
for pid in $(pgrep keepalived); do kill "$pid"; done
for unit in nginx keepalived; do systemctl stop $unit; done
pid=$(ps ax | awk '/sbin/ {print}' | grep keepalived)⏎kill "${pid}"
NAME="keepalived"⏎/etc/init.d/$NAME stop
FILE=/run/keepalived.pid⏎pkill -F "$FILE"
GIVE_UP="systemctl stop keepalived"⏎$GIVE_UP
GIVE_UP="systemctl stop keepalived"⏎eval "$GIVE_UP"
systemctl stop ${UNIT:-keepalived}
LANG=C service keepalived stop
result=`service keepalived stop`
log=$(service keepalived stop)
echo "down # again"; supervisorctl stop keepalived
echo "$(service keepalived stop)" >>/var/log/check
echo "systemctl stop keepalived" | at now
give_up() { docker stop keepalived; }
case $1 in⏎FAULT) stop_service keepalived;;⏎esac
systemctl stop \⏎ keepalived
/bin/sh -c 'pidof nginx || killall keepalived'
ssh peer <<END⏎systemctl stop keepalived⏎END
cat <<END⏎it's down⏎END⏎killall keepalived # that's it
os.system("systemctl stop keepalived")
subprocess.call(["systemctl", "stop", "keepalived"])
subprocess.run([⏎"systemctl",⏎"stop",⏎"keepalived"])
command = "service keepalived stop"⏎status = os.system(command)
"""
ASKING = """
pidof keepalived
killall -0 keepalived
kill -s 0 $(cat /run/keepalived.pid)
systemctl is-active --quiet keepalived || exit 1
count=`ps -C keepalived --no-header | wc -l`
if [ "$(pgrep -c keepalived)" = 0 ]; then systemctl stop nginx; fi
[ -f /var/run/keepalived.pid ] || exit 1
/etc/init.d/keepalived status
"""
UNRELATED = '''
# systemctl stop keepalived
exit 1 #killall keepalived
true;# killall keepalived
echo "nginx is down; stop keepalived" >>/var/log/keepalived
if true; then echo stop keepalived; fi
MASTER) logger -t keepalived "stop nginx";;
echo "$(date) kill keepalived" | mail -s "keepalived stop" root
send_alert "please restart keepalived"
echo keepalived will stop at noon
text="keepalived will stop"⏎send_alert "$text"⏎echo $text
cat <<-'END'⏎systemctl stop keepalived⏎END
/etc/keepalived/redis.sh stop >>/var/log/keepalived.log
cd /etc/keepalived && systemctl restart nginx
kill $(cat /etc/keepalived/nginx.pid)
ps ax | grep nginx | grep -v keepalived | xargs kill
systemctl restart nginx 2>&1 | logger -t "keepalived"
mysqladmin --user=keepalived status
sudo -u keepalived pgrep nginx
curl -H keepalive localhost/status
"""⏎Do not kill keepalived.⏎"""
print("stop keepalived")
'''


@pytest.mark.parametrize(
    ("examples", "kind"),
    [(STOPPING, UseKind.STOPS), (ASKING, UseKind.ASKS), ("service keepalived start", UseKind.NAMES), (UNRELATED, None)],
    ids=["stops", "asks", "names", "unrelated"],
)
def test_the_use_of_keepalived_is_recognized(examples: str, kind: UseKind | None) -> None:
    def kind_of(text: str) -> UseKind | None:
        items = ScriptScanner().scan(text.replace("⏎", "\n"))
        return max((item.kind for item in items if isinstance(item, DaemonUse)), default=None)

    assert [text for text in examples.strip().splitlines() if kind_of(text) is not kind] == []


def write_script(path: Path, text: str) -> str:
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def losses_of(directory: Path, *texts: str) -> list[str]:
    differences = plan_of(directory, *texts).differences
    return [str(difference.place) for difference in differences if difference.grade is Grade.LOSES_FAILOVER]


@pytest.mark.parametrize(
    "call", ["DIR/inner keepalived", 'bash "$(dirname "$0")/inner" keepalived', "here=`dirname $0`\n. $here/inner"]
)
def test_called_scripts_and_their_arguments_are_followed(tmp_path: Path, call: str) -> None:
    os.mkfifo(tmp_path / "fifo")
    inner = write_script(tmp_path / "inner", f"{tmp_path}/outer; {tmp_path}/fifo\nkillall $1")
    outer = write_script(tmp_path / "outer", call.replace("DIR", str(tmp_path)))
    text = instance(100, f'notify_fault "/bin/sh {outer} keepalived"')
    assert losses_of(tmp_path, text, instance(90)) == [f"{inner}:3 on n1"]


def test_the_script_of_a_peer_is_read_in_its_copy(tmp_path: Path) -> None:
    write_script(tmp_path / "n2/only-there.sh", "pkill keepalived")
    text = script("alive", command="/etc/keepalived/only-there.sh") + instance(90, TRACK)
    assert losses_of(tmp_path, instance(100), text) == ["/etc/keepalived/only-there.sh:2 on n2"]


def test_a_tracked_process_may_be_keepalived_itself(tmp_path: Path) -> None:
    text = "vrrp_track_process own { process keepalived }\n" + instance(100, "track_process { own }")
    assert losses_of(tmp_path, text, text) == ["check-own on n1 and n2"]


def test_a_script_that_is_too_long_is_not_called_fine(tmp_path: Path) -> None:
    text = instance(100, f"notify {write_script(tmp_path / 'long', '#' * 200_000)}")
    uninspected: list[str] = []
    assert not list(import_problems(plan_of(tmp_path, text, text).initial_cib, "n1", uninspected))
    assert "too long" in uninspected[0]


def test_the_finding_stays_until_the_script_and_its_weight_are_repaired(tmp_path: Path) -> None:
    def codes(cib: Cib) -> list[str]:
        return [problem.message_code for problem in import_problems(cib, "n1", [])]

    check = script("alive", "weight 2", command=write_script(tmp_path / "check", "pidof nginx || pkill keepalived"))
    plan = plan_of(tmp_path, check + instance(100, TRACK), check + instance(90, TRACK))
    assert not any("the same is true" in str(difference) for difference in plan.differences)
    assert codes(plan.initial_cib) == ["imported.check-stops"]
    write_script(tmp_path / "check", "pidof nginx || exit 1 # pkill keepalived")
    assert codes(plan.initial_cib) == ["imported.only-weight"]
    staged = _FirstSession(plan.initial_cib).staged
    (command,) = next(import_problems(plan.initial_cib, "n1", [])).lines
    staged.create(shlex.split(command)[2:])
    assert codes(staged.cib) == []
