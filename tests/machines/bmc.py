#!/usr/bin/python3 -IS
"""What a simulated BMC does with a server's power: the program that `ipmi_sim` calls for its chassis.

`bmc.py SOCKET NODE get power | set power 0|1 | get boot ...` answers `power:0|1` and drives the laboratory's power switch.
"""

import sys

sys.path.insert(0, __file__.rpartition("/")[0])
from serial_switch import ask  # type: ignore[import-not-found]  # noqa: E402 - isolated mode knows no directory of its own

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
