"""The messages of predictions: what an action or a fault would do, and what was assumed."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "无法预测：节点 {node} 不存在",
    "no-resource": "无法预测：资源 {resource} 不存在",
    "request-fails": "没有隔离设备能隔离 {node}，该请求会失败",
    "cannot-fence": "没有隔离设备能隔离 {node}，其服务要等到管理员确认它已关机后才能恢复",
    "successor-assumed": "假定 {node} 上的备库能够成为主库",
    "locked": "{names:listed} 等待 {node} 恢复（shutdown-lock）",
    "locked-until": "{names:listed} 等待 {node} 恢复，最多等待 {seconds} 秒（shutdown-lock-limit）",
    "not-stopped": "此操作不会停止 {resource}，因此不存在停止失败的情况",
    "votes-assumed": "票数未知，因此假定每个节点一票，且不计仲裁器",
    "loop": "{names:several} 的约束形成循环：{links:row}",
    "loop-order": "{then} 在 {first} 之后（{name}）",
    "loop-group": "{name} 的成员顺序",
    "loop-apart": "{one} 与 {other} 分开（{name}）",
    "unsettled": "经过 {count} 次状态转换后集群仍在执行操作，因此最终位置未知",
    "successor-unknown": "不知道存储的另一个节点是哪个，因此无法确定是否有备库接替 {node}",
    "moves": "{names:listed} 从 {origins:listed} 切换到 {targets:listed}（{outage}）",
    "restarts": "{names:listed} 在 {targets:listed} 上重启（{outage}）",
    "migrates": "{names:listed} 从 {origins:listed} 在线迁移到 {targets:listed}，服务不中断",
    "starts": "{names:listed} 在 {targets:listed} 上启动",
    "unpromoted": "{names:listed} 在 {origins:listed} 上降级，且没有其他节点可以提升",
    "blocked": "{names:listed} 将在 {origins:listed} 上被阻塞，直到管理员处理",
    "failed": "预测失败（{why}），无法确定此操作对服务的影响",
    "not-timed": "中断时长未估算",
    "outage": "中断约 {seconds} 秒",
    "primary-stays": (
        "{node} 上有通过存储选出的主库。主库会留在该节点，{node} 待机期间跟随主库的服务无法运行。"
        "请先迁走主库（Patroni：`patronictl switchover`）"
    ),
    "primary-lost": "{node} 上有通过存储选出的主库。在选出新主库之前无法写入。请先迁走主库（Patroni：`patronictl switchover`）",
    "and-also": "{first}。{second}",
    "advice-interrupts": "`{command}` 会中断 {names:several}，请选择合适的时间执行",
    "advice-has-primary": "{primary}，之后再执行 `{command}`",
    "advice-unchecked": "未检查 `{command}` 是否会中断服务",
    "keep-leader-rule": "它的位置取决于通过存储选出的主库。请保留该规则，并用 `quorate store status` 检查另一个节点",
    "stop-lost": "{node} 未正常停止：它已失联或被隔离。`quorate explain --incident` 会说明经过",
    "stop-unanswered": "集群没有应答，无法确定 {node} 是否会停止；可用 `crm status` 查看",
}
