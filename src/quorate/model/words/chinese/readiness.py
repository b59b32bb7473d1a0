"""Findings of `quorate drill --check` about addresses and data. The placeholders are those of `drill`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "foreign-address": "{by} 让服务监听 {address}，而该地址属于 {owner}：请改用虚拟 IP 或本节点的地址",
    "absent-address": "{by} 让服务监听 {address}，而该地址既不在本节点上，也不是虚拟 IP",
    "no-fence-agent": "本节点无法用该设备隔离，因为没有安装它的代理 {agent}",
    "fence-agent-fails": "本节点可能无法用该设备隔离，因为它的代理 {agent} 运行失败：{cause}",
    "no-device-file": "本节点无法用该设备隔离，因为 {path}（{parameter}）{cause}",
    "no-device-secret": "本节点无法用 {device} 隔离，因为缺少 {parameter} 的机密值",
    "no-alert-agent": "本节点无法发送该告警，因为 {path} {cause}",
    "file-missing": "不存在",
    "file-is-directory": "是一个目录",
    "file-not-executable": "不可执行",
    "supply-it": "请在本节点上安装或复制缺少的内容",
    "name-needs-dns": "没有域名服务器能解析 {host} 时，故障转移会失败",
    "name-server-on-node": "故障转移需要解析 {host}，但域名服务器 {server} 可能随丢失的节点一起失效",
    "add-to-hosts": "请在每个节点的 /etc/hosts 中添加该名称，或改用 IP 地址",
    "cannot-start": "{node} 无法启动 {names:several}：{lack}",
    "may-fail": "{names:several} 在 {node} 上可能失败：{lack}",
    "unread-directory": "{path} 无法读取或子目录过多，因此不知道其中是否有文件",
    "inactive-device": "未检查 {device}：只有集群在本节点上激活它之后，它才会出现",
    "stuck-program": "未检查 {name}，因为之前的 `{program}` 仍然卡住；可能有磁盘没有响应",
    "unread-volume-group": "`vgs` 执行失败，因此无法确定 LVM 能否找到卷组 {name}",
    "mounted-at-boot": "{node} 的 /etc/fstab 在开机时于集群之外挂载 {name}，因此两个节点可能同时挂载它",
    "use-noauto": "请在 {node} 上从 /etc/fstab 删除该行，或在其选项中加上 `noauto`",
    "socket-listens": "{unit} 正在监听 {node} 的端口 {port}，因此客户端可以在集群之外启动该服务",
    "empty-directory": "{path} 中没有文件，而在 {reference} 上有：请复制这些文件，或将其放到共享存储上",
}
