#!/usr/bin/python3 -IS
"""The chassis control program that `ipmi_sim` calls to switch the power of a simulated BMC's server.

`bmc.py SOCKET NODE get power` prints `power:0` or `power:1`, and `bmc.py SOCKET NODE set power 0|1` switches the node.
Both use the lab's fence device. Other requests, such as `get boot`, are ignored.
"""

import sys

sys.path.insert(0, __file__.rpartition("/")[0])
from serial_switch import ask  # type: ignore[import-not-found]  # isolated mode omits this directory

LAN = """\
name "{node}"
set_working_mc 0x20
startlan 1
  addr {address} {port}
  priv_limit admin
  allowed_auths_admin none md2 md5 straight
  guid {guid}
endlan
chassis_control "{program}"
user 2 true "{user}" "{password}" admin 10 none md2 md5 straight
"""
COMMANDS = """\
mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr
mc_enable 0x20
"""


def main() -> int:
    path, node, verb, what, *rest = sys.argv[1:]
    if what != "power":
        return 0
    if verb == "get":
        print(f"power:{int(ask(path, f'status {node}') == 'on')}")
        return 0
    return 0 if ask(path, f"{'on' if rest[0] == '1' else 'off'} {node}") == "ok" else 1


if __name__ == "__main__":
    sys.exit(main())
