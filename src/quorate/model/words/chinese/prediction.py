"""The messages of predictions: what an action or a fault would do, and what was assumed."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "无法预测：节点 {node} 不存在",
    "no-resource": "无法预测：资源 {resource} 不存在",
    "request-fails": "没有隔离设备能隔离 {node}，该请求会失败",
    "cannot-fence": "没有隔离设备能隔离 {node}，其服务要等到管理员确认它已关机后才能恢复",
    "successor-assumed": "假定 {node} 上的备库能够成为主库",
    "not-stopped": "此操作不会停止 {resource}，因此不存在停止失败的情况",
    "votes-assumed": "票数未知，因此假定每个节点一票，且不计仲裁者",
    "unsettled": "经过 {count} 次状态转换后集群仍在执行操作，因此最终位置未知",
}
