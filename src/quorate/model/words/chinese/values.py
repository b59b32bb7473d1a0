"""为什么一段文字不是选项的有效值，以及改用什么值。"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "truth": "{name}={value!r}：必须是 true 或 false",
    "whole": "{name}={value!r}：必须是整数",
    "score": "{name}={value!r}：必须是整数、INFINITY 或 -INFINITY",
    "time-or-listed": "{name}={value!r}：必须是时间（例如 15s），或以下之一：{values}",
    "time": "{name}={value!r}：必须是时间，例如 30、30s、5min、100ms 或 PT5M",
    "percentage": "{name}={value!r}：必须是百分比，例如 80%",
    "listed": "{name}={value!r}：必须是以下之一：{values:row}",
    "minimum": "{name}={value!r}：不能小于 {minimum}",
    "correct-it": "请更正或删除",
    "default-holds": "更正之前使用默认值 {default}",
    "of-resource": "资源 {owner}：{problem}",
    "counts-as": "资源 {owner}：{problem}；按 {instead} 处理",
    "half-read": "{name}={value!r} 按 {counts} 计：开头数字之后的内容不读取",
    "no-date": "'{text}' 不是日期；请写成 {instead}",
    "month-or-day": "{text} 在此是 {first}，而在 Pacemaker 中是年初的某一天；请写完整日期",
    "beyond-calendar": "日期超过了 9999 年",
    "empty-date": "日期为空",
    "no-day": "'{text}'：该年没有第 {day} 天",
    "no-time": "'{text}' 不是时间",
    "no-zone": "'{text}' 不是时区",
    "no-duration": "'{text}' 不是时长",
    "unknown": "没有集群选项 {name!r}",
    "perhaps": "集群选项 {name!r} 未知；是否指 {near!r}？",
    "misspelt": "{name!r} 未知；是否指 {near!r}？",
    "correct-name": "请删除它，或更正其名称",
    "overruled": "{name}={value} 不起作用：已设置 {winner}={counts}，以较新的名称为准",
    "set-one": "请设置 {winner}，并删除 {name}",
    "without-effect": "集群选项 {name} 在此不起作用：{answer}",
}
