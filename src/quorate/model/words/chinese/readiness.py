"""Findings of `quorate drill --check` about addresses and data. The placeholders are those of `drill`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "foreign-address": "{by} 让服务监听 {address}，而该地址属于 {owner}：请改用虚拟 IP 或本节点的地址",
    "absent-address": "{by} 让服务监听 {address}，而该地址既不在本节点上，也不是虚拟 IP",
    "older-release": "该节点的版本不检查监听地址、空目录以及所有开机启动的单元；请升级",
    "cannot-start": "{node} 无法启动 {names:several}：{lack}",
    "may-fail": "{names:several} 在 {node} 上可能失败：{lack}",
    "unread-directory": "{path} 无法读取或子目录过多，因此不知道其中是否有文件",
    "inactive-device": "未检查 {device}：只有集群在本节点上激活它之后，它才会出现",
    "socket-listens": "{unit} 正在监听 {node} 的端口 {port}，因此客户端可以在集群之外启动该服务",
    "empty-directory": "{path} 中没有文件，而在 {reference} 上有：请复制这些文件，或将其放到共享存储上",
}
