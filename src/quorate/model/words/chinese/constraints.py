"""The Chinese texts of `english/constraints.py`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "promoted": "{name}（主实例）",
    "location-always": "只要可能，{subject} 就运行在 {place} 上",
    "location-never": "{subject} 绝不在 {place} 上运行",
    "location-prefers": "{subject} 优先在 {place} 上运行（分数 {score}）",
    "location-avoids": "{subject} 尽量不在 {place} 上运行（分数 {score}）",
    "node-with-all": "满足“{conditions:and}”的节点",
    "node-with-any": "满足“{conditions:or}”的节点",
    "is-defined": "{attribute} 已设置",
    "is-not-defined": "{attribute} 未设置",
    "is-eq": "{attribute} 等于 {value}",
    "is-ne": "{attribute} 不等于 {value}",
    "is-lt": "{attribute} 小于 {value}",
    "is-lte": "{attribute} 不大于 {value}",
    "is-gt": "{attribute} 大于 {value}",
    "is-gte": "{attribute} 不小于 {value}",
    "colocation-always": "{subject} 只在 {other} 所在的节点上运行",
    "colocation-never": "{subject} 绝不在 {other} 所在的节点上运行",
    "colocation-prefers": "{subject} 优先在 {other} 所在的节点上运行（分数 {score}）",
    "colocation-avoids": "{subject} 尽量不在 {other} 所在的节点上运行（分数 {score}）",
    "order-mandatory": "{first} {first_action}之后，{then} 才能{then_action}{reverse}",
    "order-optional": "如果两个操作同时需要执行，先{first_action} {first}，再{then_action} {then}{reverse}",
    "order-chain": "{names:listed} 按此顺序启动，每一个都依赖前一个{reverse}",
    "and-reverse": "；停止时顺序相反",
    "action-start": "启动",
    "action-stop": "停止",
    "action-promote": "提升",
    "action-demote": "降级",
    "ticket": "{subject} 只在本集群持有票据 {ticket} 时运行",
}
