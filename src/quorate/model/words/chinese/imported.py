"""What the import and the doctor say about scripts that need keepalived to run."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "check-stops": "此检查会停止、重启或重新加载 keepalived，而在 quorate 下这不会转移任何地址",
    "exit": "请把该命令改为 `exit 1`，并让脚本在服务正常时以 0 退出",
    "exit-and-ban": "请把该命令改为 `exit 1`，并让脚本在服务正常时以 0 退出。然后设置为检查失败时禁止使用该节点",
    "script-stops": "此脚本会停止、重启或重新加载 keepalived，而在 quorate 下这不会转移任何地址",
    "use-check": "请删除该命令。如果这种情况下地址必须转移，请添加一个不带权重、届时以 1 退出的检查",
    "asks": "此脚本会查询 keepalived 是否在运行，而在 quorate 下其结果已没有意义",
    "remove-test": "请删除该判断，保留脚本在 keepalived 运行时执行的操作",
    "names": "此行提到了 keepalived，而它在切换后会被屏蔽",
    "unread": "此脚本过长，或当前用户无法读取",
    "read-it": "请确认该脚本在没有 keepalived 时也能工作",
    "only-weight": "此检查原先会停止 keepalived，而它失败时不会禁止使用该节点，因此地址可能留在那里",
    "ban": "请设置为检查失败时禁止使用该节点",
    "accepted": "尽管存在以下差异，导入仍被强制执行：{difference}",
    "delete-note": "修复之后，请删除这条记录",
}
