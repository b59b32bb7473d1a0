"""keepalived's keywords by section, and what the import does with those that it does not convert.

The tables have the keywords of keepalived 2.2.7, and those that were added up to 2.4.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.sentences import Sentence, say

from .differences import Grade

TOP = ""  # The section of the statements outside all braces.
NOTIFY_KEYWORDS = ("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify")
TRACK_KEYWORDS = ("track_script", "track_process", "track_interface", "track_file")


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


# `notify_priority_changes` concerns only a FIFO, and `notify_deleted` only a reload of keepalived.
_SHARED = _words("track_bfd smtp_alert notify_priority_changes") | {*NOTIFY_KEYWORDS, *TRACK_KEYWORDS}
# global_defs has these with the prefix `vrrp_`, as defaults.
_INHERITED = _words("""
    version down_timer_adverts garp_master_delay garp_master_repeat garp_master_refresh garp_master_refresh_repeat
    garp_lower_prio_delay garp_lower_prio_repeat garp_extra_if vmac_garp_intvl lower_prio_no_advert
    higher_prio_send_advert check_unicast_src skip_check_adv_addr owner_ignore_adverts
""")
_MAIL = _words("""
    notification_email notification_email_from smtp_server smtp_helo_name smtp_connect_timeout smtp_alert
    smtp_alert_vrrp smtp_alert_checker no_email_faults no_checker_emails
""")
_MONITORING = _words("""
    snmp_socket enable_traps enable_snmp_vrrp enable_snmp_keepalived enable_snmp_rfc enable_snmp_rfcv2
    enable_snmp_rfcv3 enable_snmp_checker enable_dbus dbus_service_name dbus_no_interface_name
    snmp_rs_stats_update_interval snmp_vs_stats_update_interval
""")
# These tune keepalived's own processes, files and packets, or only qualify another keyword. None of that remains.
_DAEMON_TUNING = _words("""
    router_id process_names process_name vrrp_process_name bfd_process_name max_auto_priority min_auto_priority_delay
    dynamic_interfaces disable_local_igmp vrrp_mcast_group4 vrrp_mcast_group6 vrrp_iptables vrrp_ipsets nftables
    nftables_priority nftables_ifindex nftables_counters vrrp_priority vrrp_no_swap vrrp_rt_priority vrrp_cpu_affinity
    vrrp_rlimit_rttime vrrp_rlimit_rtime bfd_priority bfd_no_swap bfd_rt_priority bfd_cpu_affinity bfd_rlimit_rttime
    bfd_rlimit_rtime vrrp_netlink_cmd_rcv_bufs vrrp_netlink_cmd_rcv_bufs_force vrrp_netlink_monitor_rcv_bufs
    vrrp_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs process_monitor_rcv_bufs_force vrrp_rx_bufs_policy
    vrrp_rx_bufs_multiplier log_unknown_vrids vmac_prefix vmac_addr_prefix random_seed reload_check_config
    reload_time_file reload_repeat reload_file include_check config_save_dir tmp_config_directory data_use_instance
    fifo_write_vrrp_states_on_reload startup_script_timeout shutdown_script_timeout notify_fifo_script
    vrrp_notify_fifo_script json_dump_file json_version state_dump_file stats_dump_file use_symlink_paths
    v3_checksum_as_v2
""")
_PACKET_TUNING = _words("""
    authentication auth_hmac mcast_dst_ip unicast_ttl old_unicast_checksum v3_checksum_as_v2 kernel_rx_buf_size debug
    vmac_xmit_base unicast_fault_no_peer accept no_virtual_ipaddress thread_timer_expired timer_expired_backup
""")
# These belong to IPVS, for which keepalived goes on running.
_DIRECTOR_TUNING = _words("""
    checker_process_name lvs_process_name checker_log_all_failures lvs_timeouts lvs_flush lvs_flush_on_stop
    lvs_flush_onstop lvs_sync_daemon nftables_ipvs nftables_ipvs_priority nftables_ipvs_start_fwmark lvs_notify_fifo
    lvs_notify_fifo_script checker_priority checker_no_swap checker_rt_priority checker_cpu_affinity
    checker_rlimit_rttime checker_rlimit_rtime lvs_netlink_cmd_rcv_bufs lvs_netlink_cmd_rcv_bufs_force
    lvs_netlink_monitor_rcv_bufs lvs_netlink_monitor_rcv_bufs_force rs_init_notifies
""")
_STATIC = _words("static_ipaddress static_routes static_rules")
# Other processes of keepalived read these blocks.
FOREIGN_BLOCKS = _words("virtual_server virtual_server_group SSL bfd_instance")
# These blocks hold values, not keywords.
LISTS = frozenset(TRACK_KEYWORDS).union(
    _STATIC,
    _words("track_bfd group interfaces notification_email linkbeat_interfaces interface_up_down_delays unicast_peer"),
    _words("virtual_ipaddress virtual_ipaddress_excluded virtual_routes virtual_rules"),
)
_TOP_KEYWORDS = _words("""
    global_defs vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process track_file vrrp_track_file track_group
    garp_group linkbeat_use_polling linkbeat_interfaces interface_up_down_delays net_namespace net_namespace_ipvs
    namespace_with_ipsets use_pid_dir instance child_wait_time
""")
_GLOBAL_KEYWORDS = _words("""
    script_user enable_script_security default_interface vrrp_strict vrrp_min_garp vrrp_garp_interval vrrp_gna_interval
    notify_fifo vrrp_notify_fifo vrrp_notify_priority_changes startup_script shutdown_script vrrp_startup_delay
    vrrp_delay_after_boot umask set_supplementary_groups iproute_etc_dir iproute_usr_dir
""") | {f"vrrp_{keyword}" for keyword in _INHERITED}
_INSTANCE_KEYWORDS = _words("""
    interface state priority virtual_router_id advert_int preempt nopreempt preempt_delay strict_mode no_accept
    unicast_peer unicast_src_ip mcast_src_ip track_src_ip native_ipv6 dont_track_primary virtual_ipaddress
    virtual_ipaddress_excluded virtual_routes virtual_rules promote_secondaries linkbeat_use_polling use_vmac
    use_vmac_addr use_ipvlan vrf notify_deleted notify_master_rx_lower_pri lvs_sync_daemon_interface
""")
SECTIONS: Mapping[str, frozenset[str]] = {
    TOP: _TOP_KEYWORDS | _STATIC | FOREIGN_BLOCKS,
    "global_defs": _GLOBAL_KEYWORDS | _MAIL | _MONITORING | _DAEMON_TUNING | _DIRECTOR_TUNING,
    "vrrp_instance": _INSTANCE_KEYWORDS | _SHARED | _INHERITED | _PACKET_TUNING,
    "authentication": _words("auth_type auth_pass"),
    "auth_hmac": _words("key active_key anti_replay mode time_window"),
    "vrrp_sync_group": _words("group global_tracking sync_group_tracking_weight") | _SHARED,
    # `init_fail` has no effect, because keepalived resets it as soon as something tracks the script.
    "vrrp_script": _words("script interval timeout weight rise fall user init_fail"),
    "vrrp_track_process": _words(
        "process param_match weight quorum quorum_max delay terminate_delay fork_delay full_command"
    ),
    "track_file": _words("file weight init_file"),
    "vrrp_track_file": _words("file weight init_file"),
    "track_group": _words("group"),
    "garp_group": _words("garp_interval gna_interval interface interfaces"),
}
_ANNOUNCEMENT_TUNING = _words(
    "garp_group garp_interval gna_interval garp_lower_prio_delay garp_lower_prio_repeat garp_extra_if vmac_garp_intvl"
)
_LEFT_OUT = _words("""
    shutdown_script startup_delay delay_after_boot umask set_supplementary_groups iproute_etc_dir iproute_usr_dir
    promote_secondaries track_src_ip linkbeat_use_polling linkbeat_interfaces
    interface_up_down_delays init_file bfd_instance track_group
""")


def refusal_of(keyword: str) -> Sentence | None:
    """Return why a file with this keyword cannot be imported, or None."""
    if keyword in ("use_vmac", "use_vmac_addr", "use_ipvlan"):
        return say("conversion.virtual-mac", keyword=keyword)
    return (
        say("conversion.unsupported", keyword=keyword)
        if keyword in ("net_namespace", "net_namespace_ipvs", "vrf")
        else None
    )


def consequence_of(keyword: str) -> tuple[Sentence, Grade] | None:
    """Return what differs because a keyword is left out, or None if it is converted or has no effect."""
    name = keyword.removeprefix("vrrp_")
    if keyword in _MAIL:
        return say("conversion.mail"), Grade.BEHAVIOUR
    if keyword in _MONITORING:
        return say("conversion.monitoring"), Grade.BEHAVIOUR
    if name in _ANNOUNCEMENT_TUNING:
        return say("conversion.announcements"), Grade.COSMETIC
    if name in ("strict", "strict_mode", "no_accept"):
        return say("conversion.strict"), Grade.BEHAVIOUR
    if name in _LEFT_OUT:
        return say("conversion.left-out", keyword=keyword), Grade.BEHAVIOUR
    if keyword in ("static_ipaddress", "startup_script"):
        return say("conversion.boot-setup", keyword=keyword), Grade.LOSES_FAILOVER
    if name == "notify_fifo":
        return say("conversion.fifo"), Grade.LOSES_FAILOVER
    if keyword == "track_bfd":
        return say("conversion.bfd"), Grade.LOSES_FAILOVER
    return None
