"""The Chinese texts of `english/verdict.py`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "unchecked": "未知；请运行 `quorate doctor`",
    "outdated": "未知，因为集群在上次检查（{age}）之后已发生变化；请运行 `quorate doctor`",
    "line": "{answer}{twice}；检查于 {age}",
    "line-with-gaps": "{answer}{twice}；检查于 {age}；参见 `quorate doctor`",
    "line-ready": "已就绪",
    "line-ready-in": "已就绪，约需 {seconds} 秒或更短",
    "line-not-ready": "{names:several} 未就绪",
    "line-unknown": "{names:several} 的情况未知",
    "line-no-services": "没有需要运行的服务",
    "line-twice": "；{names:several} 可能同时在两处运行",
    "seconds-ago": "{count} 秒前",
    "minutes-ago": "{count} 分钟前",
    "hours-ago": "{count} 小时前",
    "days-ago": "{count} 天前",
}
