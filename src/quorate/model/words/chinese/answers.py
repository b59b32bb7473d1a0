"""What people are told whose answer to an alert, or whose word about a node, is not acted upon."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-token": "这不是答复的令牌；请从告警中完整复制",
    "forged": "此令牌不是由本集群生成的，或已被更改；不执行任何操作",
    "other-version": "此令牌由其他版本生成；不执行任何操作",
    "foreign": "此令牌是给集群 {cluster} 的答复；不执行任何操作",
    "late": "关于 {node} 的答复来得太晚：期限已过；不执行任何操作",
    "none-written": "您写的内容中没有令牌：请只发回一个令牌，不要包含其他内容",
    "several-written": "您写的内容中有多个令牌：请只发回一个令牌，不要包含其他内容",
    "no-key": "此节点没有用于检查答复的密钥；请询问另一个节点",
    "alive-unless-fenced": "{node} 仍在运行：{sign}。未做任何更改。{remedy}。或者先将其断电：stonith_admin --fence {node}",
    "alive-unless-forced": "{node} 仍在运行：{sign}。未做任何更改；请先在该节点上停止集群软件（`quorate stop`），或使用 --force",
}
