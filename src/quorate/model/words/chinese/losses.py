"""What an incident and the status say about a lost contact between nodes, and about the downtime that followed."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "cut-off-banner": (
        "本节点已断网：无法通过 {ports:listed} 发送（没有载波、没有地址，或被本机防火墙拦截），"
        "因此无法得知 {nodes:listed} 的情况。请到那里查询"
    ),
    "cut-off-wait": (
        "{problem}。\n{look}本节点已断网，其他节点可能仍在运行：请在本节点检查 {ports:listed} 的网线、交换机端口、地址和防火墙。"
        "如果那是直连网线，也可能是另一端的节点已关机：docs/troubleshoot/incidents.md 说明了此时如何继续"
    ),
    "cut-off-refusal": (
        "{problem}。本节点已断网：请修复本节点的 {ports:listed}，或改用其他节点。"
        "如果那是直连网线，且另一端的节点已关机，docs/troubleshoot/incidents.md 说明了如何继续"
    ),
    "begun": "{text}",
    "two": "{first}。{second}",
    "rebooted": "{node} 未正常关机就重启了{during}，并且在其他节点发现之前就已恢复",
    "silent": "{node} 在所有心跳链路上都不再应答{during}",
    "all-silent": "与 {nodes:row} 的联系在所有心跳链路上同时中断{during}",
    "of-node": "{node}：{detail}",
    "fenced-late": "先前发起的一次隔离关闭了 {node}",
    "found-off": "隔离设备 {device} 发现它已经断电",
    "came-back": "它未经重启就恢复了。原因不明：从这里看，卡死和网络故障没有区别",
    "unknown": "原因不明：从这里看，断电、崩溃、卡死和任一端的网络故障没有区别",
    "missing": "{node} 不在集群中",
    "unheard-there": "{other} 的心跳不再到达 {node}，但 {other} 仍能收到它的心跳{during}",
    "left-out": "{node} 被排除在成员之外，但 {other} 仍能收到它的心跳{during}",
    "path-broke": "{nodes:row} 与 {node} 之间的心跳路径中断",
    "cut-off": "{node} 断网",
    "lost": "{node} 失联",
    "ports-dead": "{node} 断网：它无法通过 {ports:listed} 发送（没有载波、没有地址，或被本机防火墙拦截）",
    "paused": "{node} 停顿了 {seconds} 秒，被暂停或过载的机器会如此",
    "may-run": "它与 {nodes:listed} 失去联系，对方可能仍在运行",
    "cannot-send": "{node} 与 {other} 失去联系，并且无法通过 {ports:listed} 发送",
    "either": (
        "{what}（没有载波、没有地址，或被本机防火墙拦截）。要么是它自己的网络出了故障，{other} 可能仍在运行；"
        "要么那是直连网线，而 {other} 已关机"
    ),
    "kept-running": "{nodes:listed} 一直在运行",
    "split": "集群分裂为 {sides:and}",
    "side": "（{nodes:row}）",
    "both-sides": "{split}：各方都在继续运行，并在所有心跳链路上与{others:对方|其他各方}失去联系。没有节点发现自己的网口有故障",
    "reset": "{node} 失去了多数，因此被它的看门狗复位",
    "also-started": "在此期间，{nodes:listed} 也启动了 {names:several}",
    "left-running": "{node} 在集群不管理其服务期间（例如维护期间）重启，服务因此终止",
    "all-left-running": "{nodes:listed} 在集群不管理服务期间（例如维护期间）重启，服务因此终止",
    "fencing-overtaken": "{node} 本应被隔离，现已重启",
    "fencing-dropped": "{node} 本应被隔离，但隔离没有结果就结束了",
    "step-ports": "请检查 {node} 上 {ports:listed} 的网线、交换机端口、地址和防火墙",
    "step-paused": "请查明 {node} 停顿的原因（查看其宿主机的日志、负载和内核日志）",
    "step-network": "请检查节点之间的网络和防火墙（`quorate links`）",
    "step-earlier": "请查看上一个事件（`quorate explain --incident list`）",
    "step-either": "{own_end}；如果那是直连网线，请检查 {other} 的电源",
    "step-path": "请检查 {node} 与 {nodes:row} 之间的网络和防火墙（`quorate links`）",
    "step-node": "请检查 {node} 的电源、网络和内核日志（重启之后：`journalctl -b -1 -e`）",
    "counted-from-silence": "从 {node} 不再应答时算起；如果客户端仍能访问它，则可能只有 {seconds} 秒",
    "served-on": "{node} 一直在运行：如果客户端能访问它，则以较短的时间为准",
    "never-stopped": "{names:several} 一直在 {node} 上运行；如果客户端无法访问该节点，则持续了 {seconds} 秒",
    "no-sight": "无法得知客户端能否访问 {nodes:listed}",
}
