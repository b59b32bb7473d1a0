"""What is wrong with a key file, and what to do about it."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-file": "没有密钥文件",
    "make-or-fetch": "请用 `quorate keygen` 生成集群的密钥，或用 `quorate join` 获取",
    "copy-first": "请从集群的另一个节点复制，权限为 0600；只有新集群才需要 `quorate keygen`",
    "make-this-remote": "在集群节点上，`quorate remote-key NAME` 可生成这台机器的密钥",
    "unread": "无法读取（{error}）",
    "be-root": "请以 root 身份运行，并更正它的权限",
    "ask-check": "`quorate check` 会说明原因",
    "unreadable": "无法读取：{error}",
    "let-root-read": "root 必须能够读取它",
    "not-regular": "不是普通文件",
    "name-file": "请指定密钥文件本身",
    "make-key": "请用 `quorate keygen` 生成密钥",
    "too-long": "对密钥文件来说太长；这是其他文件",
    "no-key-file": "不是密钥文件",
    "make-or-copy": "请用 `quorate keygen` 生成，或重新复制",
    "open": "其他用户可以读取或写入它（模式 {mode}）",
    "close": "请执行 `chmod 0600 {file}`；如果可能有人读取过，请生成新密钥",
    "mode-open": "模式 {mode} 允许其他用户访问密钥",
    "chmod": "请执行 `chmod 600 {file}`",
    "of-other": "属于用户 {owner}",
    "give-to-root": "请用 chown 将它改为属于 root",
    "chown": "请执行 `chown root:root {file}`",
    "none": "此文件中没有密钥",
    "make": "请用 `quorate keygen` 生成",
    "damaged": "这不是 quorate 的密钥，或者已损坏",
    "copy-again": "请从正常的节点重新复制该文件，或用 `quorate keygen` 为所有节点生成新密钥",
    "epoch-twice": "两个密钥的 epoch 都是 {epoch}",
    "remove-one": "请删除其中一个",
    "too-many": "有 {count} 个密钥，而最多允许 {most} 个",
    "remove-oldest": "请删除最旧的密钥",
    "of-cluster": "这是整个集群的密钥",
    "not-of-remote": "这不是远程节点的密钥，或者已损坏",
    "make-remote-anew": "请在集群节点上用 `quorate remote-key NAME` 重新生成该文件",
    "make-remote": "请在集群节点上用 `quorate remote-key NAME` 生成",
    "several-remotes": "一台机器只能有一个远程节点的密钥",
    "make-one-remote": "请用 `quorate remote-key NAME` 重新生成该文件",
}
