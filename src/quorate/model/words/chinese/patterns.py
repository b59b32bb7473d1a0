"""Why a text is no regular expression, or none that may be used."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "at": "第 {place} 个字符：{problem}",
    "too-long": "它的长度超过 {most} 个字符",
    "too-large": "它过大：它代表的字符超过 {most} 个",
    "not-open": "这个 ) 没有对应的 (",
    "group-open": "这个 ( 没有闭合",
    "of-perl": "(? 属于 Perl 正则表达式；这里只支持 POSIX 正则表达式",
    "too-deep": "括号嵌套超过 {most} 层",
    "backslash-last": "最后一个反斜杠之后没有内容",
    "group-again": "不支持 \\{number}（再次匹配某个组的内容）",
    "anchor-repeated": "它之前没有可重复的内容",
    "nothing-repeated": "这个 {mark} 之前没有可重复的内容",
    "repeated-often": "对同一内容的重复超过 {most} 次",
    "times-turned": "{{{least},{most}}} 的上限小于下限",
    "bracket-open": "这个 [ 没有闭合",
    "no-class": "[:{name}:] 不是字符类；可用的有 {classes:row}",
    "no-character": "[{mark}{name}{mark}] 不是单个字符",
    "no-mark": "缺少与它对应的 {mark}",
    "range-turned": "范围 {first}-{last} 的终点在起点之前",
}
