"""Why `quorate import --from keepalived` refuses a file, and what will differ after the import."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "template": "这一行含有占位符或未定义的变量；请导入节点实际使用的文件，而不是模板",
    "other-host": "@{name} 既不是 {node} 也不是 {peer}；请用这些行中的名称命名节点（--node、--peer），或删除其他机器的行",
    "no-instance": "没有 vrrp_instance，因此没有可导入的内容；请指定正确的文件",
    "virtual-mac": "{keyword} 需要单独的虚拟 MAC 或 IPVLAN 接口，而 quorate 直接使用网卡；请继续使用 keepalived，或先在其中删除该项",
    "boot-setup": "{keyword} 不会导入，因此下次开机后将缺少它所做的设置；请把它移到系统的网络配置或 systemd 单元中",
    "file-weight": "{keyword} 的文件中除 0 以外的数字都按 1 计算，不再与权重相乘；如果会写入其他数字，请改用 vrrp_script",
    "unsupported": "{keyword} 在 quorate 中没有对应功能，会丢失；请继续使用 keepalived，或先在其中删除该项",
    "no-closing-brace": "{keyword} 之后的左花括号没有闭合；请补上右花括号",
    "no-opening-brace": "{keyword} 缺少左花括号；请补上",
    "extra-opening-brace": "这个左花括号前面没有关键字；请将其删除",
    "extra-closing-brace": "这个右花括号没有对应的左花括号；请将其删除，或补上左花括号",
    "early-closing-brace": "这个右花括号使 {keyword} 在 {lost} 之前结束；请删除此处或上方多余的右花括号",
    "brace-first": "{mistake}。按文件现状，导入会失败：{error}",
    "block-ends-section": "keepalived 在此处无法识别块 {keyword}，并在它的右花括号处结束 {section}；导入时同样处理",
    "twice": "{name} 定义了两次；请删除其中一个",
    "no-member": "成员 {name} 不是 vrrp_instance、已属于某个同步组或位于第二个列表中，keepalived 会忽略它；导入时同样忽略",
    "no-address": "{name} 没有虚拟 IP，这样的实例只有带 notify 脚本且没有路由时才能导入；请为它添加地址，或将其删除",
    "missing-peers": (
        "unicast_peer 列出的机器（{addresses}）多于导入的文件所涵盖的机器，遗漏的机器也会持有该地址；"
        "请为每台机器指定 --peer 和 --peer-conf，或将其从列表中删除"
    ),
    "address-option": "该地址的选项 {option} 不完整或不能导入；请更正或删除",
    "no-interface": "{address} 没有指定接口；请为它加上 `dev 名称`",
    "no-value": "缺少 {keyword}，或它没有值；请补上",
    "bad-command": "命令含有控制字符，或不是 UTF-8；请把它写入脚本",
    "bad-text": "该行含有控制字符；请删除它",
    "bad-name": "该脚本会收到其实例或组的名称，而该名称不是 UTF-8；请在两个文件中为它改名",
    "shell-as-arguments": (
        "该命令中的 shell 语法会作为普通参数传递，与 keepalived 2 相同；如果依赖使用 shell 的 keepalived 1，请写成 /bin/sh -c '...'"
    ),
    "process-left-out": "{name} 匹配命令行或统计进程数，因此不会导入；请改用调用 pgrep 的 vrrp_script",
    "no-counterpart": "{node} 上没有与 {name} 地址相同的实例或同步组；请确认这些文件属于同一组节点，并包含全部 include 文件",
    "too-large": "每个实例或同步组最多导入 {addresses} 个地址和 {checks} 个带权重的检查；请将其拆分",
    "members-disagree": "{name} 的各实例可能选出不同的主节点；请让它们在所有节点上的地址相同，并在每个节点上使用同一个优先级",
    "unknown": "keepalived 在此处无法识别 {keyword}，会忽略它；导入时同样忽略",
    "mail": "配置告警之前不会发送邮件（docs/operate/alerts.md）",
    "announcements": "quorate 自行安排地址通告的节奏；只导入 garp_master_*，且不超过资源代理的上限",
    "monitoring": "keepalived 的 SNMP 和 D-Bus 接口将不再存在；请改为监控 `quorate status`",
    "strict": "使用该选项时 keepalived 可能丢弃发往虚拟 IP 的数据包；quorate 会接收它们，请检查防火墙",
    "interface-weight": "接口 {name} 的权重会立即生效；keepalived 则会等待三次通告",
    "follows-carrier": "接口没有载波而另一个节点有载波时，地址会迁移",
    "nopreempt-ignored": "状态为 MASTER 或优先级为 255 时 keepalived 会忽略 nopreempt，导入时同样忽略",
    "label": "地址下次启动时，标签 {label} 将变为 {new_label}",
    "bad-address": "该地址不能导入：{problem}",
    "weight-dropped": "在优先级为 255 的同步组中 keepalived 会忽略 {name} 的权重，因此它失败时该节点不能持有地址；导入后同样如此",
    "weight-ignored": "{name} 在同步组中或在优先级为 255 时带有权重，keepalived 会忽略它；不会导入",
    "undefined-check": "{name} 未在此行之前定义，keepalived 会忽略它；不会导入。如需使用，请在实例之前定义",
    "unquoted": "{words!r} 在命令的引号之外，keepalived 会忽略它；导入时同样忽略",
    "weight-too-small": "权重太小，不足以改变优先级的高低，因此检查失败不会使地址离开首选节点；在 keepalived 下也是如此",
    "weight-idle": "在 nopreempt 和这些优先级下，带权重的检查失败不会迁移地址；在 keepalived 下也是如此。不带权重时则会迁移",
    "blocked-preemption": "{node} 优先级最高但不抢占时，其他节点也不会抢占；在 keepalived 下，次高的节点会抢占",
    "left-out": "{keyword} 在 quorate 中没有对应功能，不会导入",
    "fifo": "不再有程序写入该 FIFO 或启动它的脚本，读取方将错过每次故障切换；请改用 notify 脚本",
    "bfd": "BFD 不会导入，因此会话中断不再迁移地址；请用 vrrp_script 检查邻居",
    "many-remarks": "超过 {most} 行无法识别或有误；请指定正确的文件，或更正它",
    "many-objects": "这些文件需要超过 {most} 个资源和规则；请把实例分到多个集群中",
    "long-line": "keepalived 每行只读取 {most} 个字符；请缩短这一行",
    "hidden-instance": "该实例位于另一个块中或名称不是恰好一个，keepalived 看不到它；请更正它的名称或前面的花括号",
    "ignored": "此处的 {words!r} 无效或重复，keepalived 会忽略它；导入时同样忽略",
    "fraction": "导入时使用 {seconds} 秒；旧版 keepalived 在此只使用整数秒，且至少为 1",
    "replaced": "keepalived 把 {text!r} 当作 {value}；导入时同样处理",
    "no-program": (
        "第 {line} 行的命令没有指定程序或引号不成对，keepalived 2 从不运行它，因此不会导入；"
        "如需 shell 语法，请写成 /bin/sh -c '...'"
    ),
    "delay-ignored": "状态为 MASTER、设置了 nopreempt 或处于严格模式时 keepalived 会忽略 preempt_delay，导入时同样忽略",
    "weight-partial": "{name} 的权重只作用于该同步组的部分实例，而它们不能单独迁移；不会导入。请改在同步组中跟踪它",
    "alone": "只有 {node} 有该实例，因此它不会故障切换；如果其他机器也有该实例，请一并导入其文件",
    "no-probe": (
        "没有虚拟 IP 时，被隔离或拔掉网线的节点无法探测主节点，恢复时可能短暂成为主节点；"
        "两个节点的脚本都可能因此以 MASTER 被调用"
    ),
    "strangers": "各节点的 virtual_router_id 或 advert_int 不同，在 keepalived 下可能各自成为主节点；quorate 只选择一个",
    "other-silence": (
        "按照 advert_int，keepalived 在主节点静默 {silence_ms} 毫秒后接管；"
        "quorate 则在 {token_ms} 毫秒后接管，这是所有地址共用的令牌超时"
    ),
    "patient-check": "{name} 的 fall 设为 {fall}，rise 设为 {rise}，因为 keepalived 要经过数次通告才会响应优先级的变化",
}
