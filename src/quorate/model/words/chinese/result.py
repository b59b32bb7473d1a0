"""The Chinese messages of `english.result`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "with-standby": "{nodes:and} 进入待机后",
    "with-constraint": "添加此约束后",
    "no-node": "{change}，没有节点能运行 {names:row}",
    "cannot-start": "{node} 无法启动 {names:several}：{why}",
    "not-checked": "未检查 {nodes:several} 能否启动这些服务：{why}",
    "excluded": "在 {node} 上：{why}",
    "not-predicted": "未检查对服务的影响：{why}",
    "unchanged": "集群已处理完毕，各服务的位置没有变化",
    "no-answer": "没有应答",
    "question": "是否继续？{seconds} 秒内未回答视为否 (y/N)",
    "question-or-script": "是否继续？这可能是脚本，因此 {seconds} 秒内未回答将继续 (y/N)",
    "runs": "{names:several} 在 {nodes:several} 上运行",
    "promoted": "{names:several} 在 {nodes:several} 上运行，并已在 {promoted:several} 上提升",
    "stopped": "{names:several} 已停止",
    "unmanaged": "{place}（未托管或处于维护模式：集群不会启动或停止它）",
    "not-there": "{name} 未在 {node} 上运行；`quorate explain {name}` 会说明原因",
    "still-there": "{name} 仍在 {nodes:several} 上；`quorate explain {name}` 会说明原因",
    "hidden": "结果未知，因为您无权读取状态",
    "awaits-fencing": "仍在等待，因为集群必须先隔离 {nodes:several}。`crm status` 会显示进展以及失败时的处理方法；Ctrl-C 只会结束本次等待",
    "awaits-action": "仍在等待 {name} 在 {node} 上的 {action} 操作",
    "unknown": "结果未知：{why}",
}
