"""Messages about what the cluster does not know or cannot do: unknown names, lost nodes and unusable fence devices."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "{node} 不是本集群的节点。本集群的节点有：{nodes}",
    "already-stopped": "{node} 已经停止",
    "stop-lost": "{node} 已失联，无法要求它停止，服务可能仍在该节点上运行。`crm status` 会显示集群在等待什么",
    "stop-left-with-services": "{node} 已离开集群，但服务仍在该节点上运行。要停止这些服务，请先在 {node} 上启动 quorate",
    "not-online": "{node} 不在线",
    "device-disabled": "它的隔离设备 {devices:several} 已被停用。运行 `{command}` 后，集群会再次尝试隔离该节点。{look}",
    "device-banned": (
        "约束禁止隔离设备 {device} 在任何可用节点上运行。删除其中一条约束后，集群会再次尝试隔离该节点："
        "`crm resource constraints {device}` 会列出这些约束。"
    ),
    "device-unfit": "没有可用的隔离设备（{reason}）。",
    "device-for-others": "没有适用于该节点的隔离设备：请用 `crm configure show` 检查 {devices:several} 的主机列表和隔离拓扑。",
}
