"""What SELinux, AppArmor and the firewall do to quorate, and what to do about it."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "outside": "{module} 没有限制 {names:listed}：{why}",
    "is-off": "限制已关闭",
    "switch-on": "请开启它",
    "not-loaded": "启动时 quorate 的策略尚未加载",
    "load": "请加载策略，然后重新启动",
    "would-deny": "策略会拒绝访问 {path}",
    "allow": "请允许访问，然后重新启动",
    "allow-folder": "如果此目录中只有 quorate 的文件，请允许访问，然后重新启动",
    "use-systemd": "请用 systemd 启动它",
    "denied": "{module} 拒绝了 {name} 的一次访问：{access}",
    "see-denials": "请查看拒绝记录。如果它们妨碍了工作，`quorate confinement off` 会立即停止拒绝",
    "port-closed": "防火墙会丢弃其他机器发往 {protocol} 端口 {port} 的数据，该端口用于{purpose}",
    "open-port": "请开放它",
    "open-and-keep-port": "请开放它，并把规则写入本机加载规则所用的文件",
    "firewall": "防火墙",
    "for-link": "链路 {name} 的心跳",
    "for-invitations": "通过 `quorate invite` 加入的新节点",
    "for-console": "控制台",
    "for-metrics": "指标",
    "for-answers": "告警的答复",
}
