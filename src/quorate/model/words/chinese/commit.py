"""The Chinese messages of `english.commit`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "address-of-node": "{resource}：{address} 是 {node} 在心跳链路 {link} 上的地址。将其作为虚拟 IP 停止或迁移会使 {node} 失联",
    "address-of-device": "{resource}：{address} 也是隔离设备 {owner} 的地址，隔离可能因此失败",
    "address-of-arbiter": "{resource}：{address} 也是仲裁器 {owner} 的地址，而仲裁器必须位于集群之外",
    "change-without-stop": "请在不停止该资源的情况下改用未被占用的地址",
    "address-with-prefix": "{resource}：{name}={value} 不是 IP 地址；请将前缀长度写入 cidr_netmask",
    "no-address": "{resource}：{name}={value} 不是 IP 地址",
    "invalid": "{resource}：{why}",
    "unsafe": "{resource}：{problem}。{remedy}",
    "remove-on-fail": "请删除该 `on-fail`；如果它来自 op_defaults，请为此操作单独设置",
    "nfs-init-script": (
        "{resource}：代理会使用 {path}，因此每次停止都会失败，节点会被隔离。"
        "请在每个节点上运行 `dpkg-statoverride --update --add root root 644 {path}`"
    ),
    "dlm-on-links": (
        "{resource}：DLM 只会在第一条链路上使用 TCP，该链路故障时所有锁都会阻塞。"
        "请在每个节点的 /etc/dlm/dlm.conf 中写入 protocol=sctp"
    ),
    "rejected": "{resource}：在 {node} 上的沙箱中（无法访问网络和节点的套接字），validate-all 使用新参数时失败：{why}",
    "rejected-now": "{resource}：按 {node} 的当前状态，在沙箱中（无法访问网络和节点的套接字），validate-all 使用新参数时失败：{why}",
    "not-validated": "{resource}：未在 {node} 上验证新参数：{why}",
    "needs-root": "该用户无权运行代理",
    "older-release": "有节点运行较早的版本",
    "not-running": "该资源未在该节点上运行",
    "fails-alike": "使用当前参数时 validate-all 同样失败（{why}）",
    "too-slow": "validate-all 未在 {seconds} 秒内完成",
    "exit-code": "validate-all 的退出码为 {code}",
    "hidden": "此更改会损害您无权查看的节点或资源",
    "refused-in-console": "{problem}。如仍要更改，请使用 `crm --force configure`",
}
