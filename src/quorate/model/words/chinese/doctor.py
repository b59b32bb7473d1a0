"""What `quorate doctor` finds, and what to do about it. Ends without a full stop; who shows it adds one, or a colon
before commands.
"""

from __future__ import annotations

from collections.abc import Mapping

_OFF = "隔离已关闭（stonith-enabled=false）：没有响应的节点会被当作已停止，而它可能仍在写入数据，"
_KINDS = "为每个节点配置一个设备。`crm ra list stonith` 列出种类，`crm ra info stonith:KIND` 列出其参数{instead}"
_IGNORED = "no-quorum-policy=ignore：集群分裂后，每一部分都像完整的集群一样继续运行"
_ONE_MACHINE = "{device}（{agent}）只能关闭一台机器，"
_ANOTHER = "：它可能被用于另一个节点，而那个节点会被误认为已关闭"
_UNTESTED = "从未有人见过 {nodes:listed} 被隔离：错误的密码或主机名要到为时已晚才会暴露"
_LEAD = "两个节点失去联系时可能互相隔离。其中一个有 {lead_ms:seconds} 的先机，而关机"
_CLOCK = "：日志的时间对不上，带日期的规则和 failure-timeout 会随 DC 而变"

SENTENCES: Mapping[str, str] = {
    "correct": "请更正",
    "leave-to-root": "只允许 root 写入",
    "install-it": "请安装它",
    "as-told": "{text:begun}",
    "configuration": "配置（CIB）",
    "all-nodes": "节点",
    "network": "网络",
    "link": "链路 {link}",
    "arbiter": "{file}：仲裁器 {arbiter}",
    "place-on-node": "{node}，{place}",
    "nodes": "{nodes:listed}",
    "no-fencing": "没有配置隔离设备。没有响应的节点无法被关闭，因此没有人知道它是否仍在写入；所以不会启动任何服务，也不会接管任何服务",
    "no-fencing-by-watchdog": "没有配置隔离设备；虽然 have-watchdog 为 true，看门狗在此集群中也无法隔离节点。"
    "服务会启动，但需要隔离的服务不会故障转移",
    "configure-devices": _KINDS,
    "configure-devices-later": "集群运行之后，" + _KINDS,
    "watchdog-not-fencing": "看门狗可以防止脑裂，但隔离已关闭。停止失败的服务在您处理之前不会恢复",
    "fence-by-watchdog": "所有节点都运行此版本后，请启用隔离。看门狗随即成为每个节点的隔离设备",
    "say-have-watchdog": "已设置 stonith-watchdog-timeout：只有 have-watchdog 表明每个节点都有看门狗时才生效",
    "name-and-say-have-watchdog": "已设置 stonith-watchdog-timeout：只有 have-watchdog 表明每个节点都有看门狗，并且每个节点的 "
    "quorate.toml 都写明它时才生效",
    "no-watchdog": "隔离已关闭（stonith-enabled=false），而且节点没有看门狗。仲裁器让一侧继续运行，另一侧停止；"
    "但是挂起后又恢复的机器会在发现之前短暂地写入数据",
    "give-watchdogs": "为每个节点配备看门狗（没有硬件看门狗时使用 `modprobe softdog`）",
    "fencing-disabled": _OFF + "它的服务却会在别处再次启动",
    "fencing-disabled-refused": _OFF
    + "而这些节点没有其他保护。因此不能同时运行两份的服务不会进行故障转移，其启动也可能被拒绝",
    "quorum-only": (
        "隔离已禁用（stonith-enabled=false），而且 {nodes:listed} 没有看门狗。仅靠法定票数无法保护它们："
        "多数一侧会立即启动失联节点的服务，而该节点可能仍在写入"
    ),
    "switch-on": "设备已经具备：请启用隔离{accept}",
    "configure-and-switch-on": "为每个节点配置一个设备，然后启用隔离{accept}",
    "or-accept": "（或者接受服务可能同时运行两份：`crm configure property {option}={value}`）",
    "node-without-device": "没有设备可以关闭 {node}：{why}。它失联之后，其上的服务会一直停止，直到有人确认它已关闭",
    "device-for-several": _ONE_MACHINE + "却被分配给 {nodes:listed}" + _ANOTHER,
    "same-machine": (
        "{devices:several} 为 {first} 和 {second} 控制的是同一台机器："
        "隔离其中一个节点会关闭另一个节点，而目标节点会被误认为已关机"
    ),
    "correct-address-or-plug": "请更正地址或插口",
    "data-without-fencing": (
        "{service} 保存数据，却设置了 requires={value}：它不等失联节点被隔离就会启动，可能同时在两个节点上运行并损坏数据"
    ),
    "remove-requires": "请从 {service} 或设置该值的模板、组、克隆或 rsc_defaults 中删除 requires",
    "device-for-anybody": _ONE_MACHINE + "却没有说明是哪一台" + _ANOTHER,
    "name-its-node": "写明它控制哪个节点的电源",
    "name-its-node-and-others": "写明它控制哪个节点的电源，并为其他每个节点各配一个设备",
    "reboot-resumes-guest": "{devices:listed} 可能把已挂起或已保存的节点当作已关闭。"
    "重启会让该节点连同其服务恢复运行，而这些服务同时在切换。",
    "leave-guests-off": "让被隔离的节点保持关闭，并在启动节点之前丢弃它保存的状态。如果节点从不挂起、保存或休眠，也可以接受此项。",
    "guest-on-several-hosts": (
        "多台主机都可以隔离 {nodes:listed}，而第一次成功即算数。只定义了该虚拟机的主机会报告它已关闭，"
        "或启动第二个副本，而它仍在别处运行。"
    ),
    "define-guests-once": "只在虚拟机运行的主机上定义它，然后接受此项。"
    "使用 libvirt 时，请在其他主机上执行 `virsh undefine GUEST`，并始终这样迁移：",
    "shared-power": "{nodes:listed} 只能由自身的管理控制器隔离，而控制器使用同一电源：电源中断时隔离会失败，"
    "在有人确认之前不会接管任何服务",
    "add-second-way": "也可以增加一个使用其他电源的隔离设备（例如 PDU），作为 fencing_topology 的下一级。第一种方式需要以下内容",
    "add-watchdog": "为每个节点配备看门狗：这样失联节点自我隔离的承诺到期后就会进行故障转移。{other}",
    "add-watchdog-and-arbiter": "为每个节点配备看门狗，并用参与投票的仲裁器代替 two_node，例如锁服务（在第三台机器上运行 "
    "`quorate-arbiter init`）：这样失联节点自我隔离的承诺到期后就会进行故障转移。{other}",
    "node-only-self-fences": "没有隔离设备能关闭 {node}：{why}。它失联时，只有它自我隔离的承诺到期后才会进行故障转移",
    "device-stopped": "隔离设备 {device} 没有在任何节点上启动：通常是因为它没有响应，那么它也无法执行隔离",
    "see-why-stopped": "查明原因。系统每 30 秒重试启动一次（如果设置了 failure-timeout，则在该时间之后重试），清除失败记录后会立即重试",
    "fencing-failed": "上一次隔离 {node} 失败",
    "fencing-failed-why": "上一次隔离 {node} 失败（{why}）",
    "mend-device": "设备修复后，在空闲时从另一个节点测试：`crm node standby {node}` 移走服务，"
    "`stonith_admin --reboot {node}` 关闭并重新启动 {node}，`crm node online {node}` 使它重新提供服务。请立即查询设备（不会关闭任何节点）",
    "fencing-unknown": "不知道是否测试过对 {nodes:listed} 的隔离，因为未读取 {others:listed} 的记录",
    "ask-all-nodes": "请在所有节点都在线时以 root 身份运行 `quorate doctor`。如果仍没有测试记录，请在空闲时测试",
    "fencing-untested": _UNTESTED,
    "fencing-untested-race": _UNTESTED + "；而且两个节点可能互相隔离时，只有测试才能表明隔离延迟对该设备是否足够长",
    "try-fencing-later": "等所有节点重新在线后，在空闲时试一次：节点会被关闭并重新启动",
    "mend-device-later": "请立即修复设备，等所有节点重新在线后再测试隔离。查询设备（不会关闭任何节点）",
    "try-fencing": "在空闲时逐个节点试一次，并从另一个节点发出命令：它的服务会移走，节点会被关闭并重新启动",
    "fencing-test-old": "上一次成功隔离 {nodes:listed} 是在 {days} 天前；密码和线缆可能已经改变",
    "try-fencing-again": "在空闲时再试一次",
    "head-start-short": _LEAD + "最多需要 {needed_s} 秒：两者可能都被关闭",
    "head-start-unknown": _LEAD + "需要时间：两者可能都被关闭",
    "fencing-delay-long": "如果一个节点挂起，对方最多等待 {lead_ms:seconds} 才隔离它。测试中设备最多用了 {took_ms:seconds}",
    "shorten-delay": "如果设备总是这么快，请设置更短的隔离延迟",
    "lengthen-lead": "使先机长于设备所需的时间",
    "policy-overrides-arbiter": "no-quorum-policy={policy} 让仲裁器已拒绝的一侧继续运行，而且没有任何机制将其关闭",
    "stop-side": "让没有达到法定票数的一侧停止",
    "policy-ignore-unfenced": _IGNORED + "，而且没有隔离来终止其他部分：服务会同时运行两份",
    "policy-ignore-two": _IGNORED + "。对于两个节点，应使用 two_node，它在启动后还会等待对方",
    "policy-ignore-many": _IGNORED + "：一个网线脱落的节点可能会关闭所有其他节点",
    "stop-part": "让没有达到法定票数的部分停止",
    "write-two-node": "在两个节点的 quorate.toml 中写入此项，并依次重新启动它们；然后更改策略",
    "arbiter-objects-only": "{names:listed} 无法在两个节点之间做出决定：两个节点都可能到达它，于是两者都提供服务",
    "arbiter-delays-only": "{names:listed} 无法在两个节点之间做出决定：延迟不能保证安全，最终两者都会提供服务",
    "store-node-never-off": "没有能关闭或重置 {node} 的隔离设备。所以该节点失联期间，存储不接受更改",
    "store-level-not-off": "通过 {devices:row} 隔离后，{node} 可能仍在运行。在该节点恢复或您确认它已关机之前，存储不接受更改",
    "add-power-to-level": "请在同一隔离级别中加入能切断电源的设备，或删除这种隔离方式",
    "add-defence": "配置隔离，或者配置一次只授权一侧的仲裁器来代替 two_node：两个节点之外的锁服务（`quorate-arbiter`）、仲裁盘或见证服务",
    "shared-path": "心跳链路 {one} 和 {other} 会同时中断：{why}",
    "same-network": "两者都在网络 {network} 中，因此内核通过同一块网卡发送，并经过同一台交换机",
    "same-card": "两者都经过网卡 {card}，因此使用同一根网线",
    "part-links": "为 {other} 使用单独网络中的地址，经过另一块网卡和另一台交换机，或者使用串口线",
    "arbiter-shares-path": "仲裁器 {arbiter}（{hosts:row}）与所有心跳在同一网络中：一台交换机故障会使两者同时中断，"
    "于是每个节点都会停止服务",
    "part-arbiter": "增加一条经过其他网络或串口线的心跳链路，或者通过其他网络到达仲裁器",
    "arbiter-on-each-node": "每个节点在 {host} 询问的都是自己，因此仲裁器 {arbiter} 会同意两侧",
    "arbiter-is-node": "仲裁器 {arbiter}（{host}）就是 {node} 本身：{node} 失联时，仲裁器也随之失去，其他节点会停止",
    "use-gateway": "使用第三台机器，例如网关",
    "use-third-machine": "使用集群之外的第三台机器",
    "watchdog-wait-unused": "stonith-watchdog-timeout 不起作用：两个节点都可以单独继续运行（two_node 或 no-quorum-policy=ignore），"
    "因此谁也不能指望对方已停止",
    "add-device-or-arbiter": "配置隔离设备，或者配置参与投票的仲裁器来代替 two_node",
    "watchdog-wait-unnamed": "have-watchdog 和 stonith-watchdog-timeout 不起作用，因为 quorate.toml 没有写明看门狗："
    "无论等待多久，失联的节点都不会被视为已关闭",
    "write-watchdog": "在每个节点的 quorate.toml 中写明看门狗",
    "time-too-short": "{name}（{given_ms:seconds}）短于 {token_ms} ms 的令牌、看门狗和租约所允许的时间。"
    "各节点改为承诺在 {off_ms:seconds} 内自我隔离，其他节点按此等待",
    "lengthen-wait": "设置一个能够做到的时间，或减小 token_ms",
    "lease-over-takeover": "仲裁器 {arbiter} 的租约为 {lease_ms:seconds}，长于接管时间（{takeover_ms:seconds}，仲裁器 {delay}）："
    "无法保证该接管时间",
    "lease-long": "仲裁器 {arbiter} 的租约为 {lease_ms:seconds}，持有者停止之后，接管要等到租约到期",
    "shorten-token": "缩短 token_ms，或 {arbiter} 的 interval_ms 和 timeout_ms：租约必须持续到可以续租为止",
    "shorten-lease": "在所有节点上缩短 {arbiter} 的 lease_ms",
    "check-again": "请修复后再检查一次",
    "drill-old": "自 {day} 以来没有人实际演练过 {service} 的接管",
    "drill-again": "请在允许短暂中断时演练一次",
    "zones-differ": "各节点的时区不同（{zones}）：带日期的规则按 DC 的时区计算，更换 DC 后切换时间会改变",
    "one-zone": "为所有节点设置同一时区；运行中的节点会自动采用",
    "services": "{names:several}",
    "mend-service": "先排除原因，再清除失败记录。节点的日志中有资源代理的全部输出",
    "wait-for-start": "请等待一分钟。如果届时仍未启动，请查看集群的计划",
    "see-reasons": "查看是什么使它无法运行",
    "mend-blocked": "查看那里仍在运行什么并手动结束它，然后清除失败记录",
    "starts-with-quorum": "这一侧重新获得法定票数后会启动它，请先处理这一点",
    "look-at-data": "`{command}` 说明发生的时间和起因。请检查数据，然后清除本条",
    "mend-there": "`{command}` 说明那里的失败。先排除原因，再清除失败记录；服务随后可能立即迁移",
    "see-replicas": "查看其他实例为何落后：由它们的资源代理决定哪个实例可以提升",
    "see-health": "查看那里出了什么问题：`quorate explain SERVICE` 显示以 #health 开头的属性",
    "allow-another": "如果其他节点也能运行它，请修改约束",
    "bring-nodes-back": "如果工作已经结束，请让这些节点重新接受服务",
    "see-ticket": "请在另一个站点上确认它持有该票据",
    "after-fencing": "请等待隔离结束。如果节点之后仍然关闭，请将它开机",
    "manage-again": "如果工作已经结束，请让集群重新管理这些服务",
    "address-twice": "{names:listed} 使用同一个地址 {address}：它们可能在两个节点上运行，两个节点都会响应该地址；"
    "其中一个停止时，另一个也会失去地址",
    "remove-second-address": "为其中一个换用别的地址，或将其删除",
    "no-monitor-promoted": "{names:several} 没有针对已提升实例的 monitor 操作：该实例停止而节点仍正常时，没有人会发现",
    "no-monitor": "{names:several} 没有 monitor 操作：服务停止而节点仍正常时，没有人会发现",
    "add-monitor": "为它配置监控",
    "lock-guards-nothing": "没有任何资源排在锁 {lock} 之后，因此它不能防止任何服务同时运行两份",
    "put-lock-first": "把它放在只能运行一份的资源组的首位，或者让该资源排在它之后并与它在同一节点运行",
    "lock-easily-lost": "锁 {lock} 容易丢失：{why}",
    "lock-refused": "锁 {lock} 被拒绝，排在它之后的资源都不会启动：{why}",
    "lock-outrun": "排在锁 {lock} 之后的资源可能需要 {needed_ms:seconds} 才能停止（按其 stop 超时），而锁只给 "
    "{stop_ms:seconds}（stop_ms）："
    "另一个节点获得锁时，它可能仍在运行",
    "lock-without-reboot": "锁 {lock} 没有设置 on_loss=reboot：如果停止操作失败或挂起，另一个节点得到锁时服务仍在运行",
    "set-on-loss": "如果租约到期时服务仍未停止，就让节点重启",
    "reboot-on-loss": "如果到时仍未停止，就让节点关机；或者缩短 stop 超时，或者增大 stop_ms 和 lease_ms",
    "a-node": "某个节点",
    "move-left": "先前对 {resource} 执行的 `crm resource move` 仍然有效：只要 {node} 在线，{constraint} 就会把它带回那里",
    "ban-left": "先前对 {resource} 执行的 `crm resource ban` 仍然有效：{constraint} 使它远离 {node}，即使没有其他节点可用",
    "take-out": "如果不再需要，请将其删除。服务随后可能立即迁移",
    "not-interleaved": "{names:listed} 排在另一个克隆之后，但没有设置 interleave=true："
    "那个克隆在一个节点上的变化会使后者在所有节点上重新启动",
    "interleave": "让每个实例只等待同一节点上的相邻实例",
    "no-stickiness": "{names:several} 没有设置 resource-stickiness：节点恢复后它们可能会移到那里，而每次移动都会造成中断",
    "let-stay": "让服务留在当前运行的位置",
    "disk-full": "{directory} 所在的磁盘已使用 {percent} %，剩余 {megabytes} MB。磁盘写满后，配置更改会在一段时间后被拒绝，"
    "在那里写入的服务会失败",
    "run-directory-full": "运行目录 {directory} 所在的文件系统已满或即将写满：剩余 {kilobytes} KiB 和 {inodes} 个 inode。"
    "服务继续运行，但需要在那里写入的资源代理可能失败",
    "free-room": "请释放一些空间",
    "see-arbiter-file": "请更正 quorate.toml 中该文件的位置，或更正它的访问权限；`quorate arbiters --try` 会再次询问仲裁器",
    "with-risk": "{what}{risk}",
    "see-arbiter": "确认它正在运行，并且可以从该节点到达；`quorate arbiters --try` 会再次询问它",
    "wait": "不需要处理，除非一直持续",
    "look-again": "请等它结束后再运行 `quorate doctor`：它可能失败",
    "node-unhealthy": "{node} 的健康状态不佳（{names:row}），但由于 node-health-strategy 为 none，其服务仍留在那里",
    "node-unhealthy-left": "{node} 的健康状态不佳（{names:row}）",
    "mend-node": "请在该节点的日志中查找原因并修复",
    "mend-or-leave": "请在该节点的日志中查找原因并修复。若要让服务离开这样的节点",
    "stop-timeout-short": "{names:several} 的停止超时低于资源代理的建议值：{resource} 为 {may_ms:seconds}，建议值为 {advised_ms:seconds}。"
    "停止一旦超时即告失败，节点会被隔离，或服务被阻塞",
    "raise-stop-timeout": "请调高它；如果服务需要更长时间，请设得更高。这不会重启任何服务",
    "timeout-short": "{names:several} 的超时时间太短：{resource} 的 {operation} 最长用了 {took_ms:seconds}，而限制是 {may_ms:seconds}。"
    "磁盘繁忙时它会失败",
    "timeout-never": "{names:several} 的超时时间太短：{resource} 的 {operation} 从未在 {may_ms:seconds} 内结束",
    "timeout-long": "{names:several} 的超时时间过长：{resource} 的 {operation} 最长用了 {took_ms:seconds}，而限制是 {may_ms:seconds}。"
    "如果它挂起，集群会等待这么久",
    "fit-timeout": "请设置合适的超时时间",
    "make-room": "请增加内存，减少某个服务的内存需求，或不让可以等待的服务在那里启动：请查看每个服务的需求",
    "add-room": "如果这是有意的，无需处理。否则请增加节点，或允许它们在同一节点上运行（使用大于 -INFINITY 的负分数）",
    "clean-up-later": "请查明并排除原因，然后清除失败记录，否则它会继续对该节点不利",
    "stop-part-later": "等其他节点恢复后，再让没有法定票数的一侧停止；现在这样做会停止这里的服务",
    "switch-on-later": "`{command}` 显示失败记录。请先清除它们，否则集群会立即隔离该节点。然后启用隔离",
    "own-cables": "{node} 无法在 {links:listed} 上发送，也听不到其他节点。其他节点可能正常并在提供服务",
    "mend-own-cables": "检查本节点的网线和网卡",
    "cables-first": "先修复本节点的网线；在此之前无法断定其他节点已关闭",
    "wait-to-join": "该节点取得集群状态后即会加入，通常只需几秒。如果持续如此，请查看它的日志",
    "decide": "正在等待人工决定，请现在决定",
    "changes-lost": "集群继续运行时没有采用 {node} 上的配置更改",
    "look-at-changes": "如果有人需要它们，`quorate history restore {fork}` 会恢复它们，服务届时可能停止或迁移。请先查看这些更改",
    "node-absent": "{nodes:listed} 不在集群中，因此无法在那里接管服务",
    "nodes-unseen": "{node} 看不到 {nodes:listed}{held}",
    "perhaps-held": "。这里无法确定 {names:several} 是否仍在那里运行",
    "look-there": "请先到那里查看（`crm status`）：被隔开的也许是 {node}，而其他节点仍在提供服务。如果是这样，请修复 {node} 的网络。"
    "请将已关机的节点开机",
    "network-first": "请先确认 {node} 的网络正常：启动后看不到 {node} 的节点可能会隔离它。然后将 {nodes:several} 开机。如果 quorate "
    "没有自动启动，请在{nodes:该节点|每个节点}上运行",
    "start-node": "如果那里的工作已经结束，请在{nodes:该节点|每个节点}上运行",
    "power-node": "如果 {nodes:several} 已关闭，请打开电源。如果 quorate 没有自动启动，它的日志说明缺少什么。要启动它，"
    "请在{nodes:该节点|每个节点}上运行",
    "power-nodes": "如果 {nodes:several} 已关闭，请打开电源。如果 quorate 没有自动启动，请启动它；它的日志说明缺少什么",
    "look-at-path": "检查那里的网线、网卡、交换机和地址",
    "last-exit": "quorate 的上次启动没能让本节点留在集群中：{reason}",
    "after-last-exit": "请排除原因。然后重新启动 quorate，除非它正在等待链路",
    "path-down": "在链路 {link} 上收不到 {peer} 的信号：少了一条路径，下一次故障可能会使节点分离",
    "look-at-cable": "检查网线、网卡和交换机；链路中断几秒之后，日志中会有原因",
    "versions-differ": "各节点运行不同的版本（{versions}）；它们按其中最旧的版本协同工作",
    "finish-upgrade": "逐个节点完成升级",
    "clock-ahead": "{peer} 的时钟比 {node} 快 {seconds:.0f} 秒" + _CLOCK,
    "clock-behind": "{peer} 的时钟比 {node} 慢 {seconds:.0f} 秒" + _CLOCK,
    "set-clocks": "让两者使用相同的时间服务器（chrony、systemd-timesyncd）",
    "settings-differ": "{peer} 的 quorate.toml 与 {node} 不同，而这些设置必须在所有节点上相同",
    "compare-settings": "比较两个文件，并重新启动设置错误的节点",
    "accepted-unknown": "{name!r} 被标记为已接受，但不存在这样的检查结果",
    "correct-accepted": "在 [doctor] 下更正或删除它；`quorate doctor --codes` 会列出名称",
    "set-without-home": "存储集 {name} 没有归属控制器，因此发生接管时不会有通知，也无法归还",
    "give-home": "指定它的归属控制器",
    "no-claim": "{node} 停止响应时，没有资源收回它的磁盘：如果它恢复运行，仍可能写入尚未在别处启动的存储集",
    "add-claim": "添加一个归属于它的资源",
    "claim-stays": "{claim} 留在原处（resource-stickiness {stays}），不会回到 {node}（分数 {home}）："
    "{node} 恢复后再次停止响应时，它已在运行，因此不会再次收回磁盘",
    "let-claim-go-home": "让它自动返回；这不会中断任何服务",
    "order-restarts-set": "{name} 是 Mandatory：每当 {first} 返回时，{then} 都会重启，客户端必须等待",
    "make-optional": "将它改为 Optional",
    "front-without-notify": "{name} 没有设置 notify=true：它的实例收不到接管通知，客户端会出错",
    "set-notify": "启用通知",
    "hold-long": "{name} 最长会将客户端的写入保留 {limit_ms:seconds}，而客户端默认在 {client_ms:seconds} 后就放弃该路径",
    "shorten-hold": "缩短 hold_limit；或者在每个客户端上延长超时时间（/sys/block/DISK/device/timeout），并接受此检查结果",
    "port-slow": "{monitor} 要经过 {patience_ms:seconds} 才判定 {port} 已失效，在此期间存储集仍使用失效的端口",
    "look-twice": "让它在一秒内检查两次",
    "cost": "{left}：{losses}",
    "members-left": "此后 {nodes} 个节点中还剩 {members} 个",
    "nobody-left": "此后没有剩余节点",
    "both-lost": "{quorum}；{services}",
    "quorum-lost": "没有法定票数",
    "services-stop": "{services:listed} 将停止",
    "more": "其他 {count} 个",
    "just-coming": "{nodes:row} 正在加入集群",
    "reload-costs-quorum": "没有 {node}，集群会暂时没有法定票数，服务可能停止；请启动离线的节点",
    "self-fencing": "没有隔离设备响应时，故障转移大约需要 {seconds} 秒。代价是：{promises:clauses}",
    "mind-resets": "如果可以接受，无需处理。如果数据库必须正常停止、宿主机负载很高，或者一台交换机重启就会中断所有心跳链路，"
    "请设置更长的 failover-time",
    "failover-slow": "没有隔离设备时故障转移大约需要 {seconds} 秒，因为失联的节点留有正常停止的时间",
    "quicken-failover": "此命令可将它缩短到 {seconds} 秒。代价是：失联 {off_s} 秒后仍在运行服务的节点会被重启",
    "failover-time-database": "失联的节点在 {off_ms:seconds} 后会被重启，即使 {names:several} 仍在停止中。之后数据库必须进行崩溃恢复",
    "allow-clean-stop": "自行设置时间（例如用 failover-time=10s 表示接受），或者允许正常停止",
    "failover-time-unused": "failover-time 不起作用，因为 {nodes:listed} 还没有以此版本加入集群。各节点沿用旧版本较长的时间",
    "upgrade-nodes": "升级并启动 {nodes:listed}",
    "renewal-late": "{node} 在运行服务期间曾有 {gap_ms:seconds} 没有得到多数票的应答。达到 {off_ms:seconds} 它就会被重启",
    "find-gap": "查找原因：宿主机负载过高、网络问题或仲裁器太慢。如果可能再次发生，请留出更多时间",
    "watchdog-slow": "{node} 的看门狗无法按选项要求的时间重启它，因此从它转移服务大约需要 {seconds} 秒",
    "accept-slow-watchdog": "换用其他看门狗，或者接受这个时间",
    "unarmed-software": "{node} 的看门狗无法启用。该节点只能靠软件自我隔离，内核挂起时这没有作用",
    "unarmed-nothing": "{node} 的看门狗无法启用，因此它不作任何承诺。如果它失联且没有隔离设备响应，它的服务不会转移",
    "see-why-unarmed": "原因见 {node} 的日志：设备可能不存在，或被 systemd 等其他程序占用",
    "is-virtual": "{nodes:listed} 是虚拟机。暂停时看门狗也会停止，因此故障转移后恢复运行的节点会与新的所有者同时运行服务数秒",
    "has-softdog": "{nodes:listed} 的看门狗是内核定时器 softdog。它无法重启挂起的内核或被暂停的虚拟机，"
    "后者恢复时会与新的所有者同时运行服务",
    "add-hypervisor-device": "虚拟机请通过虚拟化平台隔离（fence_virsh、fence_vmware_rest、fence_pve 或云平台的代理）。"
    "物理机请配备硬件看门狗",
}
