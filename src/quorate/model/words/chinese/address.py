"""The results of the actions of `ocf:quorate:address`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "obstacle-node": "{node} 仍在 {nic} 上应答 {ip}；等它不再应答后才会启动",
    "obstacle-foreign": (
        "一台不属于集群的机器（{mac}）已在 {nic} 上应答 {ip}；请在那台机器上删除该地址或改用其他地址；"
        "如果网络对所有地址都会应答，请设置 probe=false"
    ),
    "obstacle-no-carrier": "{nic} 没有载波，因此无法得知离线节点是否仍持有 {ip}",
    "nic-gone": "没有网卡位于 {ip} 所在的网络；等网卡恢复后才会启动",
    "no-answer": "{node} 的网卡 {nic} 有载波，但另一个节点已联系上的邻居对它没有应答",
    "check-fails": "{check} 在 {node} 上失败（{result}）",
    "flapping": "{node} 的网卡 {nic} 反复丢失载波",
    "degraded": "{reasons}",
    "settling": "{node} 刚刚启动或恢复，几秒之后才会接管正在提供服务的地址",
    "repair-check": "请在 {node} 上修复该检查或它所检查的对象",
    "refused-by-kernel": "{error}",
    "expired": "{ip} 已过期，因为本节点的集群软件停顿了 {seconds} 秒",
    "removed": "{ip} 被集群以外的程序从网卡上删除了",
    "yielded": "已放弃 {ip}，因为 {node} 通告了该地址",
}
