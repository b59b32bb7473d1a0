"""Mistakes in the parameters of `ocf:quorate:address`, and the reasons why a machine cannot add an address."""

from __future__ import annotations

from collections.abc import Mapping

_USE_STOCK = "请删除该参数，或改用 ocf:heartbeat:IPaddr2"

SENTENCES: Mapping[str, str] = {
    "no-ip": "缺少参数 ip。\n请把它设为虚拟 IP，例如 ip=192.0.2.10",
    "not-an-ip": "ip={value} 不是 IPv4 或 IPv6 地址。\n请只写地址，用 cidr_netmask 指定前缀长度，用 nic 指定网卡",
    "not-unicast": "{ip} 不是机器在网络上可以使用的地址。\n请选择一个空闲的单播地址",
    "link-local": "{ip} 是链路本地地址，适用于每块网卡。\n请用 nic 指定网卡",
    "not-a-nic": "nic={value} 不是网卡名称。\n请使用 `ip link` 显示的名称",
    "bad-label": "标签 {label} 无效。\n标签不能含空格或斜杠，连同网卡名称和冒号最多 15 个字符",
    "bad-netmask": "cidr_netmask={value} 不是该地址的子网掩码。\n请使用 1 到 {maximum} 的数字，IPv4 也可写成 255.255.255.0",
    "bad-broadcast": "broadcast={value} 无效。\n请使用 IPv4 地址、+ 或 -，且只用于 IPv4 虚拟 IP",
    "bad-number": "{name}={value} 无效。\n请使用 0 到 {maximum} 的整数",
    "bad-switch": "{name}={value} 无效。\n请使用 true 或 false",
    "no-lvs": "不支持 lvs_support，因为本资源代理不会把地址移到 lo 上。\n" + _USE_STOCK,
    "no-address-label": "不支持 lvs_ipv6_addrlabel。\n请改设 preferred_lft=0，它同样能避免该地址被选为源地址",
    "no-unique-clone": "不支持 unique_clone_address。\n请为每个地址配置一个资源",
    "no-namespace": "不支持 network_namespace，因为本资源代理只在节点自己的命名空间中工作。\n" + _USE_STOCK,
    "no-refresh": "不支持 arp_count_refresh，因为监控不会发送通告。\n" + _USE_STOCK,
    "no-route-lookup": "不支持 {name}，因为本资源代理按地址而不是按路由查找网卡。\n请用 nic 指定网卡",
    "heartbeat-address": "{ip} 是某个节点的心跳地址，不能迁移。\n请选择一个空闲地址作为虚拟 IP",
    "no-network": "本节点没有网卡位于 {ip} 所在的网络。\n请检查地址，或设置 nic 和 cidr_netmask",
    "no-nic": "本节点没有网卡 {nic}。\n请把 nic 设为 `ip link` 显示的名称",
    "no-netmask": "{nic} 在 {ip} 所在的网络上没有地址，因此无法得知子网掩码。\n请设置 cidr_netmask",
    "kernel-refuses": "内核拒绝更改 {nic} 上的 {ip}：{error}",
    "kernel-unreadable": "无法读取内核中的地址：{error}",
}
