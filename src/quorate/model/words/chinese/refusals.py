"""What the manager answers when it does not do what was asked for, or not yet. Without a full stop at the end."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "character": "{field} 含有字符 {character}，配置中不能使用它",
    "long-id": "请求的 ID 最多 {most} 个字符，不能有 {count} 个",
    "restricted": "{user} 受访问控制列表（ACL）限制，不能提出此请求",
    "remote-own": "{node} 是远程节点，只能更改自己的属性，以及在其上运行的服务的属性；请在集群节点上操作。"
    "若要让 {node} 的 root 更改一切，请在集群节点上为 {resource} 设置元属性 {option}=true",
    "remote-full": "该节点的属性合计最多 {most} KiB，已没有空间",
    "not-in-cluster": "本节点不在集群中，无法知道访问控制列表限制了谁；请在它加入集群后重试",
    "not-joined": "本节点尚未加入集群",
    "too-many-open": "待处理的请求过多，请重试",
    "asked-again": "同一请求编号再次提出：答复已发往新的请求",
    "not-confirmed": "未能及时确认；请用同一请求编号重试",
    "disk-needed": "未做任何更改，因为 {nodes:listed} 无法保存该更改（{cause}）",
    "disk-lacks-change": "结果未知：更改可能已生效，但重启可能使它丢失，因为 {nodes:listed} 无法保存它（{cause}）",
    "disk-keeps-promise": "更改已保存，但在 {nodes:listed} 能再次写入状态磁盘之前，自我隔离仍然有效",
    "not-idle": "集群仍在执行操作",
    "no-node": "{node} 不是本集群的节点",
    "no-alert": "不能发出类型为 {kind} 的告警；可用类型：{kinds:row}",
    "reads-nothing": "{user} 无权读取 CIB 的任何内容（ACL）",
    "no-section": "CIB 中没有这样的部分或元素",
    "slow-search": "搜索 {search} 可能耗时过长，集群管理进程不执行它：请读取该部分，然后在其中搜索",
    "no-quorum": "集群的这一侧没有达到法定票数，不能更改配置",
    "node-not-back": "在 {node} 恢复或确认已关机之前，集群的这一侧不能更改配置。\n请启动它或恢复连接。"
    "仅当确定它已断电时：stonith_admin --confirm {node}",
    "node-not-off": (
        "在 {node} 恢复或被隔离之前，本分区只能更改隔离设备和隔离级别。请恢复 {node}，或用一次单独的更改修复隔离配置："
        "`crm status` 会说明问题所在。\n仅当确定 {node} 已断电时：stonith_admin --confirm {node}"
    ),
    "shortens-wait": "此更改会缩短留给 {node} 自我隔离的时间；在 {node} 恢复或被隔离之前，请保持该设备的 `{setting}` 不变",
    "no-right": "集群的这一侧不能更改配置（{why}）；{remedy}",
    "force-forks": "`cibadmin --force` 会写入一个带名称的分叉配置",
    "force-is-no-help": "{user} 受访问控制列表（ACL）限制，--force 不起作用",
    "stored-by-force": "{problem}；`cibadmin --force` 仍会保存它",
    "rests-by-force": "{problem}；`cibadmin --force` 仍会保存它，但它不起作用",
    "denied": "权限不足：{reason}",
    "writes-nothing": "权限不足：用户 {user} 无权写入 CIB 的任何内容（ACL）",
    "clears-nothing": "权限不足：用户 {user} 无权更改{where} {resource} 的历史和失败计数（ACL）",
    "every-resource": "所有资源",
    "history-by-hand": "受 ACL 限制的用户只能删除资源的完整历史；`crm resource cleanup ID` 会删除历史及其失败记录",
    "node-state-by-hand": "受 ACL 限制的用户不能添加或删除节点的状态",
    "attribute-by-hand": "受 ACL 限制的用户不能手动写入节点属性 {name}",
    "attribute-unnamed": "对节点所有属性的权限只允许删除失败记录；要允许 {name}，请把权限授予 nvpair[@name='{name}']",
    "failure-elsewhere": "受 ACL 限制的用户不能写入名称中含有 # 的选项和参数",
    "on-node": " {node} 上的",
    "too-many-elements": "共 {count} 个元素，受 ACL 限制的用户一次最多只能更改 {most} 个；请分多次更改",
    "too-deep": "配置中的元素嵌套将超过 {most} 层；任何规则都不需要这么多层",
    "configuration-full": "配置已超过 {most} MiB，受 ACL 限制的用户不能使其继续增大；请删除不需要的内容，或联系不受限制的管理员",
    "too-many-found": "有 {count} 个元素匹配，受 ACL 限制的用户一次最多只能删除 {most} 个",
    "takes-no-xpath": "{kind} 不能使用 XPath；可以使用的是 {kinds:row}",
    "no-patch-path": "{path} 不是补丁集中的有效路径；请用 `crm_diff` 生成补丁",
    "nothing-matches": "没有与 {xpath} 匹配的元素",
    "no-expression": "{name} 不是正则表达式：{error}",
    "is-remote": "{node} 是远程节点；请先删除连接它的资源",
    "is-member": "{node} 是集群成员；请先停止它",
    "may-be-on": "无法确定 {node} 已断电\n；请先隔离它，或确认它已断电（`stonith_admin --confirm {node}`）",
    "no-history": "{resource} 在 {node} 上没有历史记录",
    "just-fenced": "{node} 刚刚已被隔离，不再重复执行",
    "no-node-no-device": "{node} 不是本集群的节点，也没有设备可以隔离它",
    "fencing-dropped": "{node} 未被隔离：集群成员发生变化时该请求被取消；请重试",
    "booted-since": "提出请求之后 {node} 已重新启动",
    "booted-unfenced": "提出请求之后 {node} 已重新启动，未被隔离；如仍需隔离，请再次提出请求",
    "fencing-goes-on": "隔离尚无结果，仍在进行（用 `stonith_admin --history TARGET` 查看结果）",
    "ticket-without-quorum": "未授予票证 {ticket}：集群的这一侧没有法定票数，授权可能会丢失；请重试",
    "ticket-unknown": (
        "未作任何更改：{resource} 正在不受管理地运行并需要票证 {ticket}，而集群启动后尚不知道该票证的状态，"
        "因此会执行 loss-policy；请等到 `crm_ticket -L` 显示该票证，或者授予或收回它"
    ),
    "ticket-taken-in-half": (
        "票证 {ticket} 仅在这一侧被收回，{node} 可能仍在使用它；"
        "在 {node} 恢复或被隔离且此命令成功之前，请勿将其授予其他站点"
    ),
    "ticket-taken-here": "票证 {ticket} 仅在这一侧被收回，而这一侧没有法定票数；恢复法定票数后会通知其他节点",
    "fencing-not-begun": "{node} 未被隔离：没有节点能及时开始隔离，此请求已取消；如仍需隔离，请再次提出请求",
    "is-back": "{node} 已重新成为集群成员并正常工作；未作任何更改",
    "no-word": "{word} 不是对接管的有效答复；请回答 now 或 no",
    "answer-used": "关于 {node} 的这个答复已使用过；不再执行任何操作",
    "answer-used-so": "关于 {node} 的这个答复已使用过：{outcome}；不再执行任何操作",
    "is-alive": "{node} 是集群成员并正常工作；没有需要接管的服务",
    "is-off": "{node} 已确定断电；不需要任何答复",
    "left-serving": (
        "{node} 离开集群时仍有服务在运行；请隔离它（`stonith_admin --fence {node}`），"
        "或确认它已断电（`stonith_admin --confirm {node}`）"
    ),
    "booted-look": "{node} 已重新启动；请重新查看后再决定",
    "lost-again": "{node} 曾经恢复，现在再次失联；请答复较新的告警",
    "answered": "关于 {node} 已有答复（{word}）；不再执行任何操作。如需更改，请使用 `quorate takeover`",
    "too-many-changes": "待处理的更改过多，请重试",
    "not-joined-wait": "本节点尚未加入集群，请稍后重试",
    "settings-no-quorum": (
        "集群的这一侧不能单独更改设置。\n请恢复缺席的节点；"
        "或逐个确认确已断电的节点（`stonith_admin --confirm NODE`），"
        "若仍不够，再将其移除（`quorate node remove NODE --force`）"
    ),
    "removal-unconfirmed": (
        "集群的这一侧没有达到法定票数，而且最近无人确认这些节点已断电：{nodes:row}。\n如果它们不会再恢复，"
        "请逐个确认（`stonith_admin --confirm {node}`），然后加上 --force 重新执行命令"
    ),
    "removal-needs-force": "集群的这一侧没有达到法定票数；如果离线的节点会一直保持断电，请加上 --force 重新执行命令",
    "overlap-remains": (
        "{node} 离线，可能仍在运行设置了 overlap=harmless 或 requires=nothing 的服务，而此更改会限制或删除该服务；"
        "未做任何更改。\n请恢复 {node}，或将它断电后执行 `stonith_admin --confirm {node}`"
    ),
    "overlap-missed": "更改已保存，但 {node} 在此期间失联，可能仍在运行该服务的另一份。请先恢复 {node} 或将它断电，才能确保服务只运行一份",
    "settings-none": "各节点尚未就设置达成一致，请稍后重试",
    "settings-too-early": "各节点尚未就设置达成一致，因此还不能更改",
    "settings-foreign": "这是另一个集群的设置",
    "settings-old": "期间已采用其他设置（第 {epoch} 版）；请查看后重试",
    "settings-under-way": "上一次设置更改尚未完成，请重试",
    "settings-undone": "更改已撤销，因为期间有节点恢复，或者又有其他更改；请查看当前设置",
    "settings-unfinished": "更改已被接受但尚未完成{problem}；在此之前，原设置仍然有效",
    "because": "：{problem}",
    "old-release": "{nodes:row} 运行的版本不能保存集群设置；请先升级",
    "files-differ": "{nodes:row} 的 quorate.toml 与本节点的不同；请使它们一致，然后重新启动这些节点",
    "name-for-life": "集群名称不能更改，本集群名为 {name}",
    "costs-quorum": "在线节点将只有 {total} 票中的 {votes} 票，而需要 {needed} 票：所有服务都会停止；请先启动其他节点",
    "node-runs": "{node} 是集群成员；请先停止它（在 {node} 上运行 `quorate stop`）",
    "node-left-serving": "{node} 离开集群时仍有服务在运行；移除它之前，请停止这些服务或隔离该节点",
    "node-joins": "{node} 已启动但尚未加入集群；请稍后重试",
    "node-may-act": (
        "{node} 离线，但无法确定它已断电，它可能仍按原设置运行；请启动它、隔离它，或确认它已断电（`stonith_admin --confirm {node}`）"
    ),
    "still-in-ring": "Corosync 仍在 {nodes:row} 上运行；请先在那里停止它：`systemctl stop corosync`",
    "engine-alone": "集群引擎必须单独更改：`quorate engine {engine}`；然后再更改其他设置",
    "engine-under-way": "正在更换集群引擎；请稍后查看 `quorate settings`",
    "engine-needs-all": (
        "{nodes:row} 不在集群中，它会以原引擎启动而无法与其他节点通信；请先启动它，或将它移除：`quorate node remove {first}`"
    ),
    "engine-not-begun": "{nodes:row} 在更换引擎之前离开了集群；继续使用 {former}",
    "engine-not-met": "各节点未能在 {meet_ms:seconds}内通过 {engine} 组成集群；已恢复使用 {former}，详情见日志",
    "engine-missed": "{nodes:row} 未能在 {meet_ms:seconds}内通过 {engine} 加入集群；已恢复使用 {former}，详情见日志",
    "name-taken": "{node} 是集群成员；远程节点需要自己的名称",
    "no-settings": "这不是有效的设置：{error}",
    "unset": "没有设置属性 {name!r}",
    "unset-on": "{node} 上没有设置属性 {name!r}",
    "or-not-readable": "{problem}，或 {user} 无权读取它（ACL）",
    "alive-not-off": (
        "{node} 仍在运行：{sign}。如果把它当作已关闭，它的服务可能同时在两个节点上运行，所以没有执行任何操作。{remedy}。"
        "\n只有确定 {node} 没有运行任何服务时，才可以使用：`stonith_admin --confirm {node} --force`"
    ),
    "alive-no-takeover": (
        "{node} 仍在运行：{sign}。它可能正在正常提供服务，所以没有执行任何操作。{remedy}。"
        "如果仍要接管：`quorate takeover now {node} --force`"
    ),
    "alive-fence-first": "{node} 仍在运行：{sign}。没有移除它。{remedy}。也可以先关闭它的电源：`stonith_admin --fence {node}`",
    "alive-no-removal": "{node} 仍在运行：{sign}。没有移除它；请先在那里停止 quorate：`quorate stop`，或使用 --force",
    "alive-fence-it": "{node} 是集群成员并正常工作；请改为隔离它（`stonith_admin --fence {node}`）",
    "remote-has-name": "{node} 是本集群的远程节点；成员需要自己的名称",
    "not-of-core": "管理进程的核心不答复此请求",
    "fault": "无法执行该请求（{kind}：{error}）",
    "epoch-young": "该 epoch 尚未在多数节点上写入磁盘",
    "no-member": "{node} 不是成员",
    "same-request": "重复的请求",
    "booted": "{node} 此后重新启动过",
    "booted-late": "{node} 此后重新启动过；这不能说明它现在的状态",
    "no-request": "没有这个请求",
    "settled": "此前已处理",
    "no-grace": "{node} 不在宽限期内",
    "not-absent": "{node} 已不再缺席",
    "not-here": "{node} 不在这里",
}
