"""The Chinese messages of `english.timing`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-settings": "无法读取 quorate.toml，因此未估算中断时长；请以 root 身份运行该命令",
    "not-idle": "模拟集群未能进入空闲状态，因此未估算中断时长",
    "failed": "用于计算中断时长的模拟失败：{why}",
    "already-down": "中断在 {node} 失联时已经开始，因此未估算中断时长",
    "misplaced": "模拟无法重现 {names:several} 的当前状态，因此未估算中断时长",
    "differs": "模拟未能重现 {names:several} 的中断，因此未估算其时长",
    "estimated": "无法模拟此次中断，其时长是根据以往启动和停止耗时粗略估算的",
    "varies": "{name} 的 {operation} 曾耗时 {shortest_ms:seconds}至 {longest_ms:seconds}，因此中断时长会有变化",
    "assumed": "{names:several} 的 {operation} 从未测量过，其耗时为假定值",
    "fencing-assumed": "{names:several} 的隔离耗时从未测量过，采用假定值",
    "election-assumed": "假定 leader 键释放 {ms:seconds}后新的主实例开始提供服务",
    "lease-assumed": "假定存储停止 {ms:seconds}后 leader 键过期",
    "remedy-interrupts": "此操作会使 {names:several} 中断一次，请选择合适的时间",
    "switch-over-first": "在设为待机之前，请先切换主实例（Patroni：`patronictl switchover`）",
    "offline": "{nodes:listed} 处于离线状态，在所有故障中均保持离线",
    "proof-misplaced": "模拟无法重现 {names:several} 的当前状态；故障从配置所决定的位置开始模拟",
    "election": "{attribute} 位于 {node}；假定在确认 {node} 已关机 {ms:seconds}后，它出现在存储的另一个节点上",
}
