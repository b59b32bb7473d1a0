"""What the status, the doctor and `explain` say about harmless services that heal by themselves."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "retry": "{seconds} 秒后它可以再次在 {node} 上启动",
    "overdue": "{node} 会持续探测它，一旦启动有望成功且不影响其他服务，就解除禁止",
    "fix": "请排除故障原因。无需清理：{retry}",
    "runs": "虽然启动失败，但该服务正在运行",
    "service-down": "未发现 {resource} 在 {node} 上运行",
    "service-unstable": "{resource} 曾在 {node} 上失败，此后尚未在那里稳定运行",
    "awaits": "{resource} 运行后它会立即启动",
    "after-fencing": "只有在隔离 {nodes} 之后，它才能在 {node} 上启动",
    "after-action": "只有在 {resource} 的 {operation} 完成之后，它才能在 {node} 上启动",
}
