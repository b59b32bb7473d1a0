"""What a watchdog's driver cannot do."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "time-short": "至少等待 {least_s} 秒，不能是 {wanted_s} 秒",
    "time-long": "最多等待 {most_s} 秒，不能是 {wanted_s} 秒",
    "write-timeout": "请在所有节点的 [watchdog] 下写 timeout_ms = {timeout_ms}，因为其他节点依赖它",
    "not-disarmed": "不能解除（nowayout），因此在此节点上停止 quorate {end_s} 秒后该节点会关闭，升级时也一样",
    "alarm-only": "只会发出警报，永远不会重启节点",
    "use-another": "请在 [watchdog] 下指定另一个设备，或为 ipmi_watchdog 设置选项 action=reset",
    "never-resets": "是设置了 soft_noboot 的 softdog，它永远不会重启节点",
    "let-reset": "请从 /etc/modprobe.d 和内核命令行中去掉 soft_noboot，然后重新加载 softdog",
    "let-disarm": "请用 nowayout=0 加载驱动程序，或者先移走服务，再重新启动节点",
}
