"""What `quorate detect` finds in the keepalived.conf files of nodes, and what to do about it."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "file-of": "{node} 的 {file}",
    "correct-it": "请更正",
    "no-utf8": "这是 UTF-16，keepalived 无法读取：请将文件保存为 UTF-8",
    "unseen": "该行含有 {characters:row}，keepalived 会将其当作字母：请重新输入该行",
    "no-sequence": "{text!r} 无法读取：~SEQ 需要 (NAME, START, STEP, END)，~LST 需要 (NAME, VALUE, ...)",
    "marked": "它前面有字节顺序标记，因此 keepalived 不识别该行：请将文件保存为不带标记的 UTF-8",
    "too-long": "加上定义和包含的内容，它超过 {most} 字节：其余部分没有读取",
    "includes-itself": "{file} 嵌套过深：是否有文件包含自身？",
    "not-here": "这里没有 {file}：请复制它，或将其内容放在 include 的位置",
    "lone-quote": '有一个不成对的 "',
    "lone-end": "有 }} 而没有对应的 {{",
    "lone-begin": "有 {{ 而没有对应的 }}",
    "nameless-block": "有一个没有名称的块",
    "too-deep": "块嵌套过深：其余部分没有读取",
    "many-instances": "超过 {most} 个实例：其余部分没有查看",
    "instance-twice": "vrrp_instance {instance} 重复",
    "nameless-instance": "vrrp_instance 没有名称或块",
    "no-router-id": "vrrp_instance {instance} 没有 virtual_router_id",
    "two-states": "state MASTER 之后的 state BACKUP 不起作用：请删除其中一个",
    "no-state": "state {value}：它应为大写的 MASTER 或 BACKUP；keepalived 按 BACKUP 处理",
    "out-of-range": "{name} {value}：它应为 {least} 到 {most} 的数",
    "no-seconds": "{name} {value}：它应为秒数",
    "no-address": "{value} 不是地址",
    "no-instance": "{node} 的 keepalived.conf 中没有 vrrp_instance：它不会持有任何地址",
    "add-instance": "请写明正确的文件，或添加该实例",
    "router-id-twice": "{node} 上的实例 {one} 和 {other} 在 {interface} 上使用相同的 virtual_router_id {id}",
    "own-router-id": "请给同一网络中的每个实例不同的值",
    "router-id-clash": "{one_node} 上的 {one} 与 {other_node} 上的 {other} 在 {interface} 上的 virtual_router_id 都是 {id}，但地址不同",
    "other-router-id": "请给其中一个使用其他 id",
    "router-id-mismatch": (
        "{instance}：virtual_router_id 在 {one} 上是 {id}，在 {other} 上是 {other_id}：两者收不到彼此的消息，都会成为 MASTER "
        "并持有该地址"
    ),
    "not-given": "未写明",
    "same-router-id": "请使两者的 virtual_router_id 相同",
    "version-mismatch": "{instance}：VRRP 版本在 {one} 上是 {version}，在 {other} 上是 {other_version}：两者不能互相理解",
    "same-version": "请使两者的版本相同",
    "authentication-mismatch": "{instance}：{one} 与 {other} 的认证不同：各自丢弃对方发送的内容",
    "same-authentication": "请使两者的 auth_type 和 auth_pass 相同（只计前八个字符）",
    "interval-mismatch": "{instance}：advert_int 在 {one} 上是 {seconds:g} 秒，在 {other} 上是 {other_seconds:g} 秒",
    "same-interval": "请使两者的 advert_int 相同",
    "addresses-mismatch": "{instance}：{addresses:row} 只在 {one} 和 {other} 之一上配置",
    "same-addresses": "请在两者上列出相同的 virtual_ipaddress",
    "both-master": "{instance}：{one} 和 {other} 都是 MASTER，优先级都是 {priority}",
    "make-one-backup": "请将其中一个设为 BACKUP，并降低优先级",
    "method-mismatch": "{instance}：{one} 和 {other} 中一个使用多播，另一个发送给 unicast_peer：两者收不到彼此的消息",
    "same-method": "请在两者上都使用 unicast_peer，或都不使用",
}
