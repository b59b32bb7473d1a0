"""What the console says at its door: to who has no session, follows the link of an alert, or sends what it cannot take."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "console": "集群控制台",
    "open": "打开控制台",
    "opens": "尚未打开。按下按钮即可打开控制台，有效期 {hours} 小时。",
    "left": "您已退出控制台。",
    "open-again": "要再次打开，请在节点上输入：",
    "to-do": "处理方法：",
    "no-page": "没有此页面。",
    "no-session": "此浏览器在该节点上没有会话。",
    "session-ended": "您的会话已结束。",
    "used-link": "此链接已被使用：每个链接只能使用一次。",
    "void-link": "此链接无效，或已超过 5 分钟的有效期。",
    "old-link": "此链接已超过一天。",
    "forged-link": "此链接不是集群发出的，或不完整。",
    "no-keys": "此节点尚不知道谁可以进入。请稍后重试。",
    "no-socket": "控制台尚未开始监听。请稍后重试。",
    "no-user": "此节点没有用户 {user}，因此这里没有人拥有 {user} 的权限。请创建该用户，或使用其他用户。",
    "no-groups": "此节点无法查明 {user} 是谁：其目录服务没有响应",
    "busy": "该用户有太多请求正在处理。请稍后重试。",
    "no-incident": "集群已不记得此事件，或尚不知道此事件。",
    "nothing-yet": "尚未执行任何操作。按下按钮即发送答复。",
    "taken": "已收到您的答复：它已记入集群日志，并将据此执行。",
    "no-answer-token": "这不是答复令牌。请使用告警中的完整链接。",
    "no-manager": "此节点的管理进程没有响应。请使用其他节点的链接，或 `quorate answer`。",
    "many-answers": "正在检查的答复太多。请稍后重试。",
    "foreign-origin": "此请求来自其他网站的页面，因此未执行任何操作。",
    "old-form": "此表单不属于您当前的会话，因此未执行任何操作。请重新加载页面。",
    "too-many": "每秒请求超过 10 个。请稍候。",
    "body-not-json": "请求体不是 JSON。",
    "fields-malformed": "请求的字段格式错误。",
    "body-too-long": "请求体过长。",
    "head-too-long": "请求头过长。",
    "not-understood": "无法理解此请求：{error}",
    "two-lengths": "请求中给出了两个长度。",
    "address-malformed": "地址格式错误。",
    "only-answers": "此处只接收对告警的答复。",
    "get-or-post": "请打开链接，或用 POST 发送答复。",
}
