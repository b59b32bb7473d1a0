"""Self-fencing promises: what a node promises and why, and what keeps it from doing so."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "by-watchdog": "如果失联 {off_ms:seconds} 后仍在运行服务，会被看门狗重启（{why}）",
    "by-feeder": "如果失联 {off_ms:seconds} 后仍在运行服务，会在没有看门狗的情况下自行重启（{why}）",
    "nothing": "不会自我隔离（{why}）",
    "why-unknown": "它没有说明原因",
    "why-auto": "由 failover-time=auto 决定",
    "why-failover-time": "由 failover-time 决定",
    "why-clean-stop": "留有正常停止的时间",
    "why-watchdog-timeout": "由 stonith-watchdog-timeout 决定",
    "why-too-short": "不会重启健康节点的最短时间",
    "limit-token": "{why}，因 token_ms 而延长",
    "limit-watchdog": "{why}，因看门狗的 timeout_ms 而延长",
    "limit-lease": "{why}，因仲裁器的租约而延长",
    "why-slow-watchdog": "它的看门狗无法更快地重启它",
    "why-engine-change": "正在更换引擎",
    "why-others-shut-down": "已关闭的节点太多，无法故障转移",
    "why-assumed": "没有 failover-time 的旧版本所用的时间",
    "why-no-feeder": "集群没有看门狗，也没有仲裁器",
    "why-no-watchdog": "它没有看门狗",
    "why-unarmed": "它的看门狗无法启用",
    "why-two-node": "设置了 two_node，每个节点单独就有法定票数",
    "why-ignore": "设置了 no-quorum-policy=ignore",
    "why-freeze": "设置了 no-quorum-policy=freeze",
    "why-demote": "设置了 no-quorum-policy=demote",
    "why-maintenance": "处于维护状态",
    "why-left-serving": "它离开集群时服务仍在运行",
    "no-feeder": "喂狗进程没有运行，此节点无法履行自我隔离的承诺",
    "not-armed": "喂狗进程还没有开始执行此节点自我隔离的承诺",
    "view-over": "下达启动命令之后，成员关系已经改变",
    "not-renewed": "最近没有多数票应答此节点",
    "unproven": "{node} 失联，等待并不能证明它的服务已经停止：它{promise}。在它恢复之前不会进行故障转移。\n如果确定它已断电：`{command}`",
    "unfenceable": (
        "无法隔离 {nodes:listed}，因此这类节点上的服务不会故障转移：它没有隔离设备，也不会自我隔离（{why}）。"
        "\n请配置隔离设备，或运行 `quorate doctor` 查看其他办法"
    ),
    "too-short": "{name} 太短，可能导致健康节点被重启，因此没有隔离设备时故障转移需要 {failover_ms:seconds}。"
    "\n请增大 {name}，或减小 token_ms、看门狗的 timeout_ms 或仲裁器的 lease_ms",
    "slow-watchdog": (
        "{node} 的看门狗无法及时重启它，因此从它转移服务需要 {failover_ms:seconds}。\n请换用其他看门狗，或用 failover-time 接受这个时间"
    ),
    "no-device": "{node} 的看门狗无法启用，它只能靠软件自我隔离；内核挂起时这没有作用。\n原因见 {node} 的日志",
    "still-bound": "{nodes:listed} 失联时仍会自行重启：多数票还没有记录这项更改",
    "not-met": "{nodes:listed} 还没有以此版本加入集群，因此 failover-time 不起作用。\n请启动或升级 {nodes:listed}",
    "not-released": "更改已完成，但 {nodes:listed} 失联时仍会自行重启：多数票还没有记录它。\n继续之前请查看 `crm status`",
    "refused-short": (
        "failover-time={value} 短于 {token_ms} ms 的令牌和看门狗所允许的时间。\n请设为 {least_ms:seconds} 或更长，或减小 token_ms"
    ),
    "by-watchdog-always": "如果失联 {off_ms:seconds}，即使没有运行服务也会被看门狗重启（{why}）",
    "of-all": "每个节点{promise}",
    "of-nodes": "{nodes:listed} 各自{promise}",
    "of-node": "{node} {promise}",
    "with-pause": "{promises}；任何看门狗都保护不了被暂停的虚拟机",
    "fencing-off": "隔离已关闭（stonith-enabled=false）：只有失联节点自我隔离的承诺到期后，才会进行故障转移",
}
