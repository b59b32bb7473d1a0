"""What Corosync cannot do, and what is wrong in its file or its key."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-serial": 'Corosync 没有串行链路：请删除 {links:row}，或使用 engine = "heartbeat"',
    "no-udp": "Corosync 至少需要一条 udp 链路：请在 [[links]] 下添加",
    "no-first-link": "Corosync 没有链路 0 就无法启动：请保留编号为 0 的链路，必要时更改它的地址",
    "link-number": "Corosync 的链路编号为 0 到 {most}：请给链路 {link} 一个其中未使用的编号",
    "votes-of-two": "two_node 要求每个节点有一票：请更正 votes",
    "link-moved": (
        "没有其他链路承载集群时，Corosync 不能更改链路 {links:row} 的地址或端口；请先添加一条链路，或在所有节点上重新启动 Corosync"
    ),
    "nameless-section": "有一个没有名称的段",
    "too-deep": "段嵌套过深；缺少一个右花括号",
    "lone-brace": "这个右花括号没有对应的左花括号",
    "no-entry": "{line!r} 既不是 KEY: VALUE 也不是段",
    "open-section": "段 {section} 没有结束",
    "no-utf8": "这是 UTF-16，Corosync 无法读取",
    "unseen": "该行含有 {characters:row}，Corosync 会将其当作字母",
    "marked": "它前面有字节顺序标记，因此 Corosync 不识别该行",
    "other-cluster": "是 {name!r}，而 quorate.toml 中是 {wanted!r}",
    "other-transport": "{transport} 既没有加密，也不支持多条链路",
    "no-encryption": "没有加密：能访问该网络的任何人都可以冒充节点",
    "no-authentication": "消息没有认证",
    "weak-hash": "{hash} 不够安全",
    "no-times": "token、token_coefficient 和 consensus 应为毫秒数",
    "token-short": (
        "短于管理进程能保证的时间：{together_ms} 毫秒后节点即视为丢失（token {token}，consensus {consensus}），"
        "而 quorate.toml 中 token_ms = {token_ms}"
    ),
    "token-long": (
        "{together_ms} 毫秒后节点才视为丢失（token {token}，consensus {consensus}），而 quorate.toml 中 token_ms = {token_ms}"
    ),
    "token-refused": (
        "token 为 {token} 毫秒时 Corosync 无法启动：它会在 {retransmit_ms} 毫秒后重发令牌，而至少需要 {least} 毫秒"
    ),
    "link-shaky": "丢失一个数据包就足以使链路 {link} 断开：Corosync 等待应答 {timeout_ms} 毫秒，而每 {interval_ms} 毫秒才询问一次",
    "takeover-late": (
        "如果一条链路发生故障，即使另一条链路正常，健康的节点也可能丢失：Corosync 最多需要 {needed_ms} 毫秒才改用另一条，"
        "而 {together_ms} 毫秒后节点即视为丢失"
    ),
    "switched-off": (
        "如果一条链路的网络接口被关闭，即使另一条链路正常，健康的节点也可能丢失：Corosync 最多需要 {needed_ms} 毫秒才只用另一条，"
        "而 {together_ms} 毫秒后节点即视为丢失"
    ),
    "nameless-node": "没有 name 或没有 nodeid",
    "node-missing": "缺少 quorate.toml 中的节点 {node}",
    "other-id": "节点 {node} 的 nodeid 是 {id}，而 quorate.toml 中是 {wanted}",
    "unknown-node": "节点 {node} 不在 quorate.toml 中",
    "serial-there": "Corosync 没有串行链路",
    "number-there": "Corosync 的链路编号为 0 到 {most}，而 quorate.toml 中有一条编号为 {number}",
    "other-port": "链路 {link} 在 quorate.toml 中的端口是 {port}，此处是 {here}",
    "other-address": "ring{number}_addr 是 {here}，而 quorate.toml 的链路 {link} 上是 {address}",
    "address-missing": "缺少 ring{number}_addr，而 quorate.toml 的链路 {link} 上是 {address}",
    "no-provider": "没有它，Corosync 不报告环的成员",
    "two-node-here": "是 1，而 quorate.toml 中是 false：Corosync 的意见只能否决",
    "two-node-there": "是 0，而 quorate.toml 中是 true：Corosync 的意见只能否决",
    "two-node-decided": "不是 1：一个节点丢失后，votequorum 也会停止另一个节点，无论仲裁器或平局决定者怎么说",
    "runs-open": "它在没有加密的情况下运行（totem.crypto_cipher）：能访问该网络的任何人都可以冒充节点",
    "runs-short": (
        "它在 {together_ms} 毫秒后即将节点视为丢失（token {token}，consensus {consensus}），短于管理进程能保证的时间："
        "token_ms = {token_ms}"
    ),
    "key-open": "其他用户可以读取或写入它（模式 {mode}）",
    "key-of-other": "属于用户 {owner}",
    "key-length": "长度为 {size} 字节，而 Corosync 要求 {least} 到 {most} 字节",
    "write-name": "请写 NAME {{",
    "remove-brace": "请删除它",
    "add-brace": "请添加右花括号",
    "correct-it": "请更正",
    "correct-them": "请更正",
    "save-as-utf8": "请将文件保存为 UTF-8",
    "type-again": "请重新输入该行",
    "save-without-mark": "请将文件保存为不带标记的 UTF-8",
    "make-equal": "请使两者相同",
    "use-knet": "请使用 knet",
    "encrypt": "请设置 crypto_cipher: aes256 和 crypto_hash: sha256，并用 corosync-keygen 为所有节点生成密钥",
    "authenticate": "请设置 crypto_hash: sha256",
    "use-sha256": "请在所有节点上使用 sha256",
    "write-times": (
        "请写 token: {token}、token_coefficient: 0、consensus: {consensus}，或在所有节点上更改 quorate.toml 中的 token_ms"
    ),
    "write-retransmits": "请写 token_retransmits_before_loss_const: {retransmits}",
    "write-pings": (
        "请在所有节点上写 knet_ping_interval: {interval}、knet_ping_timeout: {timeout} 和 knet_pong_count: 2，"
        "然后运行 `corosync-cfgtool -R`"
    ),
    "longer-token": "请将 token_ms 设为 {token_ms} 或更大（`quorate set token_ms={token_ms}`）",
    "write-both": "请写明两者",
    "add-node": "请添加它，并写 nodeid: {id}",
    "add-or-remove-node": "请在那里的 [[nodes]] 下添加，或在此处删除",
    "remove-links": "请从 quorate.toml 中删除 {links:row}",
    "write-port": "请写 mcastport: {port}",
    "write-provider": "请写 corosync_votequorum",
    "close-key": "请对它执行 chmod 0400，并生成新密钥",
    "own-key": "请用 chown 将它改为属于 root",
    "make-key": "请使用 corosync-keygen",
}
