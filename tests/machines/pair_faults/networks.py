"""The networks of the pair, and its keepalived.conf.

The bond's slaves are on two connected bridges. The machine `client` routes into the VLAN, which the host's kernel may
lack, and is both real servers of a NAT director.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterable

from tests.machines.vms.lab import MACHINES
from tests.machines.vms.site import Site, address_of, order_after_lab

IPS = {"bond": "10.77.1.100", "vlan": "10.78.0.100", "director": "10.77.0.101"}
DIRECTOR_PORT = 8080  # Nothing listens there on the nodes, so only IPVS can answer.
REAL_SERVERS = ("10.77.5.11", "10.77.5.12")
ROUTED_NETWORK = "10.79.0.0/24"
_NICS = {"bond": "bond0", "vlan": "vlan10", "director": "adm"}
_HOST = f"""link add trunk1 type veth peer name trunk2
link set trunk1 master hb1 up
link set trunk2 master hb2 up
address add 10.77.1.254/24 dev hb1
route add 10.78.0.0/24 via {address_of("client")}
"""
_VLAN = """sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=2
ip link add vlan10 link san1 address 52:54:00:10:00:0{number} type vlan id 10
ip address add 10.78.0.{number}/24 dev vlan10
ip link set vlan10 up
"""
# A cut cable keeps its carrier in these machines, so the bond watches its slaves by ARP.
_BOND = """modprobe bonding max_bonds=0
ip link add bond0 address 52:54:00:11:00:0{number} type bond mode active-backup arp_interval 300 arp_ip_target 10.77.1.254
for slave in hb1 hb2; do ip address flush dev $slave; ip link set $slave down; ip link set $slave master bond0; done
ip address add 10.77.1.{number}/24 dev bond0
ip link set bond0 up
"""
# By default, a node that has just booted learns of a connection only at every 50th packet.
_FREQUENT_SYNC = "modprobe ip_vs; echo 3 4 >/proc/sys/net/ipv4/vs/sync_threshold\n"
_NODE = f"""set -e
cat >/usr/local/sbin/pair-networks
rm /etc/systemd/network/10-[12]-*.network
systemctl restart systemd-networkd
sh -e /usr/local/sbin/pair-networks
mkdir -p /etc/systemd/system/laboratory.service.d
printf '[Service]\\nExecStartPost=/bin/sh -e /usr/local/sbin/pair-networks\\n' >/etc/systemd/system/laboratory.service.d/pair.conf
{order_after_lab("quorate", "keepalived")}systemctl enable -q --now nginx
"""
_REAL_SERVERS = f"""for ip in {" ".join(REAL_SERVERS)}; do ip address add $ip/24 dev san2; done
ip route add default via 10.77.5.100 table 5
ip rule add from 10.77.5.0/24 to 10.77.0.0/24 table 5
echo 'server {{ listen {DIRECTOR_PORT}; keepalive_requests 1000000; return 200 "$server_addr "; }}' >/etc/nginx/conf.d/real.conf
systemctl restart nginx
"""
_INSTANCE = """vrrp_instance {case} {{
    interface {nic}
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        {ip}/24
    }}
{rest}}}
"""
_GATEWAY = f"""    virtual_ipaddress_excluded {{
        10.77.5.100/24 dev san2
    }}
    virtual_routes {{
        {ROUTED_NETWORK} via 10.77.5.4 dev san2 src 10.77.5.100
    }}
"""
_REAL_SERVER = """    real_server {ip} {port} {{
        weight 1
        TCP_CHECK {{
            connect_timeout 5
        }}
    }}
"""
_VIRTUAL_SERVER = f"""global_defs {{
    lvs_sync_daemon bus director
}}
virtual_server {IPS["director"]} {DIRECTOR_PORT} {{
    delay_loop 2
    lb_algo rr
    lb_kind NAT
    protocol TCP
{"".join(_REAL_SERVER.format(ip=ip, port=DIRECTOR_PORT) for ip in REAL_SERVERS)}}}
"""


def connect_host(site: Site) -> None:
    subprocess.run(["ip", "-n", site.name, "-batch", "-"], input=_HOST, text=True, check=True)
    # Otherwise the host answers the bond's requests on the cut cable's own tap device.
    subprocess.run(["ip", "netns", "exec", site.name, "sysctl", "-q", "net.ipv4.conf.all.arp_ignore=1"], check=True)


def connect_machine(site: Site, machine: str) -> None:
    """Configure a machine's interfaces. A node does so again at each boot."""
    number = MACHINES[machine].number
    if machine in site.nodes:
        site.machines.run(machine, _NODE, data=(_VLAN + _BOND + _FREQUENT_SYNC).format(number=number).encode())
    else:
        site.run(machine, f"set -e\n{_VLAN.format(number=number)}{_REAL_SERVERS}")


def format_conf(cases: Iterable[str], priority: int) -> str:
    """Return a keepalived.conf with one instance for each case."""
    text = ""
    for case in cases:
        head, rest = (_VIRTUAL_SERVER, _GATEWAY) if case == "director" else ("", "")
        text = head + text + _INSTANCE.format(case=case, nic=_NICS[case], priority=priority, ip=IPS[case], rest=rest)
    return text
