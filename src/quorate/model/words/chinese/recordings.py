"""Why a recording cannot be read, played or given away: each the end of a sentence."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-recording": "它不是记录文件",
    "other-format": "它的格式是 {number}，而本版本最高只能读取格式 {known}：请使用写入它的版本",
    "no-checkpoint": "它在第一个检查点之前就结束了",
    "bad-checkpoint": "它不是以检查点开头：{error}",
    "cut-off": "它不完整",
    "damaged": "它已损坏",
    "part-long": "其中一部分超过 {most} 字节",
    "too-long": "它超过 {most} 字节",
    "other-release": "它已损坏，或来自可以播放它的其他版本（{why}）",
    "no-end": "它没有结尾",
    "no-value": "缺少一个值",
    "instruction": "它含有指令 {name}",
    "pickle-version": "它使用 pickle 版本 {number}",
    "wrong-object": "它以错误的方式创建对象",
    "no-class": "它调用的不是类",
    "changes-value": "它更改 {kind} 的值",
    "sets": "它设置 {name!r}",
    "nameless-class": "有一个类没有名称",
    "unknown-class": "它写明 {name}，而本版本没有这种值",
    "no-configuration": "它不含配置：{error}",
    "method": "它写明方法 {name!r}",
    "no-document": "它写明一个它不包含的配置",
    "no-manager": "它包含的不是管理进程，而是 {kind}",
    "not-whole": "其中的管理进程不完整：{why}",
    "no-events": "它不含事件：{error}",
    "unknown-event": "它含有本版本不认识的事件：{kind}",
    "bad-event": "其中的一个 {kind} 无法读取：{error}",
    "packed-message": "其中的一条消息无法解压：{error}",
    "message-long": "其中的一条消息过大",
    "secret-left": "在意外的位置有一个机密值",
}
