"""Why the witness has a node's power cut, or does not."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-contest": "当前没有竞争：请重新提出请求",
    "preferred": "优先选择 {holder} 所在的一侧",
    "goes-on-without": "{holder} 所在的一侧（{members:row}）继续运行，不包括 {node}；{said}",
    "silent": "它没有消息",
    "is-with": "它报告自己与 {nodes:row} 在一起",
    "is-alone": "它报告没有其他节点与它在一起",
    "own-power": "节点不能在这里切断自己的电源",
    "cut-already": "{node} 的电源已被切断，此后没有消息",
    "being-fenced": "{node} 正在被隔离或刚被隔离，或者一次失败的隔离仍可能生效",
    "not-of-side": "授权由 {holder} 所在的一侧持有，而 {node} 不属于该侧",
    "by-holder": "由 {node} 请求，它所在的一侧持有授权",
    "just-started": "见证服务刚刚启动：可能存在它已不知道的授权",
    "side-unknown": "{node} 最近没有写入，因此不知道它属于哪一侧",
    "of-its-side": "由 {node} 请求，{target} 属于它所在的一侧",
    "by-majority": "由 {node} 请求，它所在的一侧超过集群的一半",
    "no-grant": "没有任何一侧持有授权：{node} 所在的一侧必须先取得授权",
}
