"""Why a value that is kept out of the CIB cannot be read or kept on a node."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "missing": "此节点上没有 {resource} 的机密参数 {parameter}（缺少 {file}）",
    "set-or-bring": "请用 `cibsecret set` 设置，或在有该值的节点上用 `cibsecret sync` 传送到这里",
    "awaited": "其他节点的机密参数尚未到达此节点",
    "unread": "无法读取 {resource} 的机密参数 {parameter}：{error}",
    "altered": "此节点上 {resource} 的机密参数 {parameter} 不是所设置的值（摘要不同）",
    "set-again": "请重新设置，或在有该值的节点上运行 `cibsecret sync`",
    "superseded": "对 {resource} 的 {parameter} 的更改未生效，因为该节点上有更新的更改；请重新运行该命令",
    "too-many": "已有 {most} 个机密参数",
    "delete-some": "请删除 {directory} 中的一部分",
    "unkept": "无法保存 {resource} 的机密参数 {parameter}：{error}",
    "no-place": "没有存放机密参数的位置，而 {resource} 的 {parameter} 是机密参数",
}
