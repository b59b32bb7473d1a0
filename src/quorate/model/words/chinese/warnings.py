"""What the scheduler warns of: values that mean nothing, constraints that cannot be met, nodes that cannot be fenced."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "cannot-fence": "节点 {node} 状态不明，但无法隔离它",
    "no-integrity": "隔离不起作用时，失联的节点可能仍在运行服务并写入共享数据。请添加隔离设备并试用",
    "no-quorum-fencing": "本分区没有达到法定票数，因此不隔离失联的节点。请恢复更多节点；no-quorum-policy=ignore 会取消这项保护",
    "no-fencing-device": (
        "任何资源都不会启动：隔离已开启，但没有隔离设备。请添加一个。"
        "设置 fencing-enabled=false 也会取消这项检查，但两个节点就可能写入同一份数据"
    ),
    "held": (
        "{resource} 不会在别处启动：{node} 离开集群时它仍在那里运行；请启动该节点的集群软件，"
        "如果该机器已断电，请查看 `crm status`"
    ),
    "node-incomplete": "<node> 必须有 id 和 uname",
    "node-ping": "节点 {node} 的类型是 ping，已不再支持",
    "state-without-id": "忽略没有 id 的 <node_state>",
    "state-unknown": "状态部分中有节点 {node}，但配置中没有",
    "discovery-cluster": "resource-discovery-enabled 只适用于远程节点和客户机节点；在集群节点 {node} 上忽略它",
    "discovery-remote": "隔离已关闭，因此在远程节点 {node} 上忽略 resource-discovery-enabled",
    "shutdown-blocked": "无法关闭 {node}，因为 {resource} 不能停止",
    "no-configuration": "CIB 中没有 <configuration>",
    "option": "集群选项 {problem}",
    "option-default": "集群选项 {problem}；使用 {default}",
    "id-ref": "id-ref='{reference}' 没有对应的 <{element}>",
    "rule": "{problem}；视为不满足",
    "no-date": "'{value}' 不是日期",
    "amount": "{owner} 的 utilization {name}：'{value}' 不是整数；按 0 计算",
    "expression": "表达式 {name}：'{value}' 不是 {type}；按文本比较",
    "span": "{owner} 的 {name}：'{value}' 不是时长（例如 10min）；按 0 计算",
    "operation-time": "{owner} 的操作 {operation}：{name} '{value}' 不是时长（例如 30s）；{effect}",
    "interval-counts": "按 0 计算，因此该操作不会重复执行",
    "timeout-counts": "使用默认值 20s",
    "delay-counts": "按 0 计算",
    "op-twice": "{resource} 的操作 {operation}（间隔 {interval_ms} 毫秒）配置了两次",
    "op-recurring": "{resource} 的 {operation} 不能重复执行；忽略它",
    "operation-role": "操作 {name}：'{role}' 不是角色",
    "on-fail": "'{value}' 不是 on-fail 的有效值（资源 {resource}，{operation}）",
    "on-fail-fence": "{resource} 的 on-fail=fence 需要隔离；改为停止它",
    "on-fail-stop": "on-fail={value} 不适用于 {resource} 的停止操作",
    "on-fail-demote": "on-fail=demote 只适用于 promote 操作和主实例的定期监控（{resource}，{operation}）",
    "without-id": "有一个 <{element}> 没有 id",
    "resource-twice": "资源 {resource} 有多个；忽略后面的",
    "no-template": "{resource} 使用的模板 {template} 不存在",
    "meta-value": "'{value}' 不是 {name} 的有效值（资源 {resource}）",
    "meta-number": "'{value}' 不是数字：{resource} 的 {name} 按 0 计算",
    "threshold": "{resource} 的 migration-threshold 不能为负数",
    "requires": "'{value}' 不是 requires 的有效值（资源 {resource}）；使用 {instead}",
    "requires-fencing": "{resource} 需要隔离，但隔离已关闭",
    "unfencing-of-device": "{resource} 的 requires=unfencing：隔离设备不能使用它；使用 quorum",
    "unfencing-disabled": "{resource} 的 requires=unfencing：隔离已关闭；使用 quorum",
    "clone-empty": "{clone} 中没有可克隆的资源",
    "clone-promotable": "忽略 {clone}：只有 OCF 资源代理可以升为主实例",
    "clone-unique": "{clone} 不能是全局唯一的：只有 OCF 资源代理能区分各个实例",
    "instances-max": "{resource} 有 {most} 个实例，而不是 {wanted} 个：没有集群能运行更多",
    "clone-node-max": "匿名克隆 {clone} 的 clone-node-max 按 1 计算",
    "clone-notify": "{resource} 的 notify 不起作用；如需通知，请在克隆 {clone} 上设置它",
    "bundle-container": "bundle {bundle} 需要一个带镜像的容器",
    "bundle-network": "bundle {bundle}：其中的 primitive 需要 ip-range-start 或 control-port",
    "bundle-address": "bundle {bundle}：'{address}' 不是地址",
    "reference": "约束 {name} 中的资源 {resource} 不存在",
    "constraint-resource": "{kind} 约束 {name} 中的资源 {resource} 不存在",
    "constraint-node": "location 约束 {name} 中的节点 {node} 不存在",
    "constraint-role": "约束 {name}：'{role}' 不是角色",
    "constraint-score": "{kind} 约束 {name}：'{score}' 不是分数",
    "constraint-side": "{kind} 约束 {name} 没有 {side}",
    "constraint-itself": "{kind} 约束 {name} 的两端都是 {resource}，没有意义；请删除它",
    "discovery": "'{value}' 不是 resource-discovery 的有效值",
    "location-pattern": "location 约束 {name}：'{pattern}' 不是有效的模式（{error}）",
    "location-rule-met": "location 约束 {name}，规则 {rule}：{problems:clauses}；该规则视为满足",
    "location-rule-not-met": "location 约束 {name}，规则 {rule}：{problems:clauses}；该规则视为不满足",
    "colocation-collections": "忽略 colocation 约束 {name}：两端都是模板或标签；请使用 colocation 集合",
    "colocation-symmetrical": "colocation 约束 {name}：忽略 symmetrical",
    "colocation-loop": "colocation 约束（{names:row}）在 {resources:row} 之间形成循环：内容重复；请删除其中一个约束",
    "colocation-contradiction": (
        "colocation 约束 {one} 与 {other} 互相矛盾：{dependent} 和 {primary} 既必须又不能在同一节点上；请删除其中一个"
    ),
    "order-loop": "order 约束（{names:row}）在 {resources:row} 之间形成循环：它们都不会启动；请删除或反转其中一个约束",
    "plan-cycle": "操作 {actions:row} 互相等待，因此都不会执行；请检查 order 约束",
    "probe-cycle": (
        "{resource} 在等待远程节点 {node} 上的探测，而该节点的连接又排在它之后；如果它从不在该节点上运行，"
        "请为它添加针对 {node} 的 location 约束，分数为 -INFINITY，并设置 resource-discovery=never"
    ),
    "optional-loop": (
        "可选的 order 约束 {name} 处于循环中：其资源同时启动或停止时，{then} 可能不等待 {first}；"
        "如果只有它的反向部分在循环中，请设置 symmetrical=false，否则请删除一个约束"
    ),
    "order-waived": "未遵守可选的 order 约束 {name}：{then} 不等待 {first}，因为这一等待永远不会结束；请检查 order 约束中是否有循环",
    "order-kind": "order 约束 {name}：'{kind}' 不是有效的 kind；使用 Mandatory",
    "order-instance": "order 约束 {name}：{resource} 不是克隆",
    "order-inverse": "order 约束 {name} 没有反向约束",
    "order-symmetrical": "order 约束 {name} 的 kind 为 Serialize，不能是对称的",
    "guest-ordering": "{resource} 运行在 {guest} 的客户机中：不能为两者设置顺序",
    "no-ticket": "ticket 约束 {name} 没有指定 ticket",
    "loss-policy": "ticket 约束 {name}：'{policy}' 不是以下值之一：{policies:row}",
    "loss-policy-fence": "ticket 约束 {name}：loss-policy=fence 需要隔离；使用 stop",
}
