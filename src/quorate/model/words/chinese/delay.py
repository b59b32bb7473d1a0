"""What the doctor and the import say about a fencing delay of more than a minute."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "long": "如果一个节点挂起，对方可能等待 {wait_ms:seconds}{random}才隔离它：{causes:clauses}",
    "at-random": "（另加最多 {random_ms:seconds}的随机延迟）",
    "by-option": "priority-fencing-delay 为 {delay_ms:seconds}",
    "by-observation": "{device} 曾用 {took_ms:seconds}才完成断电",
    "by-agent": "{device} 使用 {agent}，假定它需要 {time_ms:seconds}",
    "by-timeout": "power_timeout 加上登录时间允许 {device} 用时 {time_ms:seconds}",
    "by-levels": "隔离 {node} 时，{devices:several} 的时间会累加",
    "by-parameters": "{device} 设置了 {names:listed}",
    "by-kdump": "{devices:several} 会等待崩溃转储 {wait_ms:seconds}",
    "by-token": "令牌超时使其增加 {added_ms:seconds}",
    "measure": (
        "请测试每个设备的用时（`stonith_admin --reboot NODE`），"
        "并将 priority-fencing-delay 设为最长用时的 {factor} 倍再加 {margin_ms:seconds}。"
        "如果更短，网络分区时两个节点可能都被关闭"
    ),
    "set": "如果设备总是像测试时那样快，priority-fencing-delay 设为 {seconds} 秒即可",
    "remove-parameters": "然后删除设备自身的延迟并重新测试；此后网络分区时由活动节点获胜",
    "needed": "设备的实际用时太长，大幅缩短 priority-fencing-delay 并不安全",
    "shorten-kdump": "请缩短 fence_kdump 的 timeout，但要给捕获内核留出启动时间，否则转储会丢失",
    "shorten-token": "如果节点和网络从不停顿这么久，请缩短令牌超时",
    "third-vote": "有了第三票（例如仲裁器），节点就不需要隔离延迟",
}
