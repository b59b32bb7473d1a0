"""What the import does with those keywords of keepalived that it does not convert.

A keyword that is in none of these sets is reported as unknown, or refused if it has a block.
"""

from __future__ import annotations

from quorate.model.sentences import Sentence, say

_VIRTUAL_MAC = ("use_vmac", "use_vmac_addr", "use_ipvlan")
_ROUTING = ("virtual_routes", "virtual_rules", "static_routes", "static_rules", "static_ipaddress", "track_group")
_OTHER_FEATURES = (
    *("track_bfd", "bfd_instance", "net_namespace", "vrf", "no_accept", "sync_group_tracking_weight"),
    *("notify_fifo", "notify_fifo_script", "vrrp_notify_fifo", "vrrp_notify_fifo_script"),
    *("startup_script", "shutdown_script"),
    *("param_match", "full_command", "quorum_max"),
)
# They tune VRRP on the wire, keepalived's own process, or IPVS. None of these exists after the import.
_WITHOUT_MEANING = frozenset(
    (
        *("virtual_router_id", "advert_int", "authentication", "version", "vrrp_version", "router_id", "native_ipv6"),
        *("mcast_dst_ip", "vrrp_mcast_group4", "vrrp_mcast_group6", "unicast_ttl", "track_src_ip", "debug", "accept"),
        *("skip_check_adv_addr", "vrrp_skip_check_adv_addr", "check_unicast_src", "vrrp_check_unicast_src"),
        *("lower_prio_no_advert", "higher_prio_send_advert", "down_timer_adverts", "old_unicast_checksum"),
        *("vrrp_lower_prio_no_advert", "vrrp_higher_prio_send_advert", "vrrp_down_timer_adverts", "vmac_xmit_base"),
        *("max_auto_priority", "min_auto_priority_delay", "vrrp_priority", "vrrp_no_swap", "vrrp_rt_priority"),
        *("checker_priority", "checker_no_swap", "process_names", "dynamic_interfaces", "kernel_rx_buf_size"),
        *("lvs_id", "lvs_sync_daemon", "lvs_sync_daemon_interface", "lvs_flush", "vrrp_iptables"),
    )
)


def refusal_of(keyword: str) -> Sentence | None:
    """Return why a file with this keyword cannot be imported, or None."""
    if keyword in ("virtual_server", "virtual_server_group"):
        return say("conversion.ipvs", keyword=keyword)
    if keyword in _VIRTUAL_MAC:
        return say("conversion.virtual-mac", keyword=keyword)
    if keyword in _ROUTING:
        return say("conversion.routing", keyword=keyword)
    if keyword in ("track_file", "vrrp_track_file"):
        return say("conversion.track-file", keyword=keyword)
    return say("conversion.unsupported", keyword=keyword) if keyword in _OTHER_FEATURES else None


def has_no_meaning(keyword: str) -> bool:
    return keyword in _WITHOUT_MEANING


def consequence_of(keyword: str) -> Sentence | None:
    """Return what differs because a known keyword is left out, or None if the keyword is not one of those."""
    if keyword.startswith(("smtp_", "notification_email", "no_email_faults")):
        return say("conversion.mail")
    if keyword.startswith(("garp_", "gna_", "vrrp_garp_", "vrrp_gna_", "vrrp_min_garp")):
        return say("conversion.announcements")
    if keyword.startswith(("enable_snmp", "enable_traps", "snmp_socket", "enable_dbus")):
        return say("conversion.monitoring")
    if keyword in ("vrrp_strict", "strict_mode"):
        return say("conversion.strict")
    if keyword in ("preempt_delay", "vrrp_startup_delay", "delay", "fork_delay", "terminate_delay", "init_fail"):
        return say("conversion.no-delay")
    return None
