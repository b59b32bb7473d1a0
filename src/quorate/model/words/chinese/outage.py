"""The Chinese texts of `quorate.model.words.english.outage`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "sentences": "{first}。{second}",
    "down-for": "{names:several} 已中断 {age}",
    "unreachable-for": "{names:several} 已中断或无法访问 {age}",
    "failed-for": "{names:several} 已中断或异常 {age}",
    "without-member": "{downtime}：{part} 没有在任何节点上运行",
    "unpromoted": "{downtime}：没有任何实例被提升",
    "seconds": "{count} 秒",
    "minutes": "{count} 分钟",
    "hours": "{count} 小时",
    "days": "{count} 天",
    "detail": "：{text}",
    "action": "{name} 在 {node} 上的 {operation} 操作",
    "failed": "{name} 在 {node} 上发生故障{detail}",
    "action-failed": "{action}失败{detail}",
    "daemons-exited": "{node} 上的集群软件已退出",
    "fencing-requested": "已请求隔离 {node}{detail}",
    "quorum-lost": "{nodes:several} 失去了法定票数",
    "restarted": "所有节点都曾在未正常关闭的情况下停机",
    "shutdown": "{node} 收到了关闭请求",
    "attribute": "{node} 的属性发生了变化{detail}",
    "property": "集群属性发生了变化{detail}",
    "start-requested": "此前 {by} 请求启动 {names:several}",
    "changed": "此前 {by} 做了修改{detail}",
    "and-device-disabled": "，而且隔离设备 {devices:several} 已被停用",
    "in-progress": "{action}正在进行，超时时间为 {timeout_ms:seconds}{detail}",
    "has-used": "{action}已用 {used} 秒，超时时间为 {timeout_ms:seconds}{detail}",
    "let-recover": "如果故障原因仍然存在，请将其排除，但不要手动启动服务：集群仍在尝试恢复",
    "fix-and-clean-up": "请排除故障原因，然后运行 `crm resource cleanup {name}`",
}
