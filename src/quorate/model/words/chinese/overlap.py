"""The scheduler's messages about `overlap=harmless`."""

from __future__ import annotations

from collections.abc import Mapping

_REMEDY = "请删除该属性，只在不保存数据的服务上设置它（docs/recipes/keepalived.md）"

SENTENCES: Mapping[str, str] = {
    "holds-data": "overlap=harmless 不适用于 {resource}：{agent} 保存数据，同时运行两份会损坏数据。\n" + _REMEDY,
    "promotable": "overlap=harmless 不适用于 {resource}：可提升的克隆绝不能有两个主实例。\n" + _REMEDY,
    "guest": "overlap=harmless 不适用于 {resource}：它是客户机节点，或在 bundle 中运行。\n" + _REMEDY,
    "needs-device": (
        "没有隔离设备，因此 {resources:listed} 无法启动；只有设置了 overlap=harmless 的服务不需要隔离设备。\n"
        "请配置隔离（docs/setup/fencing.md），或使用看门狗实现故障转移（docs/recipes/no-fence-device.md）"
    ),
    "fence-device": "overlap=harmless 不适用于 {resource}：它是隔离设备。\n请删除该属性",
    "has-rule": "{resource} 的 overlap 不能依赖规则。\n请把它移到不带规则的元属性中",
    "uncommitted": "overlap=harmless 暂不适用于 {resource}：其他节点可能没有这项更改。\n请恢复离线的节点，并修复每个已降级节点的磁盘",
    "in-defaults": "overlap=harmless 在 rsc_defaults 中无效，因为它也会作用于以后添加的服务。\n请在每个不保存数据的资源或组上分别设置",
}
