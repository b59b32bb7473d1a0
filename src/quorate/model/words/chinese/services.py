"""What a node knows of the processes of its services."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "held": "{resource} 在 {node} 上已停止。它可能正在重启，因此集群会稍作等待，最迟到下一次常规监控",
    "left-running": "在 {node} 上停止 {resource} 后，以下进程仍在运行，它们可能还在为其他服务工作：{processes:row}",
    "check-left-running": "请在 {node} 上检查这些进程。共用的辅助进程可以保留。如果其中有服务本身，请结束它并修正资源代理",
    "polled": "{resource} 终止时，{node} 不会立即得到通知：要到下一次监控才会发现，因此请保持较短的监控间隔",
}
