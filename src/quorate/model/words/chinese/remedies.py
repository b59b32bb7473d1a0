"""The Chinese texts of `quorate.model.words.english.remedies`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "devices-disabled": "{devices:several} 已被停用",
    "all-devices-disabled": "无法隔离任何失联节点：隔离设备 {devices:several} 已被停用",
    "enable-devices": "请启用 {devices:several}。之后集群会再次尝试隔离失联的节点",
    "enable-devices-and-fencing": "请先启用隔离设备 {devices:several}，再启用隔离",
    "let-join": "{nodes:several} 仍在运行。请检查 quorate 是否在那里运行，以及心跳是否畅通",
    "add-node": "请再添加一个节点",
    "add-link": "请通过另一块网卡和另一台交换机，或用串口线，添加第二条链路",
    "set-two-node": "请先配置隔离，再允许一个节点单独继续运行",
    "two-node-then-policy": "请先设置 two_node，再修改该策略",
    "set-wait-for-all": "请让刚启动的节点等待其他节点",
    "break-ties": "请添加一个节点或有投票权的仲裁者，或让其中一半在平票时获胜",
    "other-node": "文件中写的是 {node}，但这台机器的地址属于 {other}（{address}）",
    "correct-node": "如果这台机器不是 {other}，请更正地址。如果是，请移走克隆来的 {directory}（如有），并写入",
}
