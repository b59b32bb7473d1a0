"""What quorate.toml or the configuration allows and is unwise all the same, and what to write instead."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "one-node": "只有一个节点：没有节点可以接管服务",
    "add-nodes": "请在 [[nodes]] 下添加其他节点",
    "one-path": "只有一条心跳路径，因此一根线缆就能使节点分离",
    "add-path": "请在所有节点上添加第二个 [[links]]，使用另一块网卡、另一台交换机或串行线缆",
    "addresses-crossed": "{node} 在 {first} 和 {second} 上的地址分别属于对方链路的网络",
    "swap-addresses": "请检查地址的顺序是否写反；`quorate link change {link} {node}=ADDRESS` 可以改正",
    "no-majority-of-two": "两个节点而没有 two_node：一个失联时，另一个没有多数票，会停止一切",
    "set-two-node": "请在两个节点的 [quorum] 下设置 two_node = true，并配置隔离",
    "no-wait-for-all": "有 two_node 而没有 wait_for_all：单独启动的节点可能隔离正常的另一个节点",
    "leave-wait-for-all": "请在两个节点上去掉 wait_for_all，或将它设为 true",
    "even-votes": "票数是偶数（{votes}）：分裂为相等的两半时，任何一侧都达不到法定票数",
    "odd-votes": "奇数个节点、有投票权的仲裁器，或 [quorum] 下的 auto_tie_breaker = true 可以避免这种情况",
    "last-man-without-wait": "有 last_man_standing 而没有 wait_for_all：其他节点离线时启动的节点可能不知道自己已失去投票资格",
    "set-wait-for-all": "请在 [quorum] 下设置 wait_for_all = true",
    "token-short": "心跳超时较短：约 {token_ms} 毫秒的暂停或网络中断就可能导致健康节点被隔离，或其服务被重启",
    "longer-token": "{token_ms} 毫秒的心跳超时可以承受 5 秒的暂停或中断，但发现节点挂起所需的时间更长",
    "grace-short": "manager_grace_ms（{grace_ms}）小于 token_ms（{token_ms}）：管理进程重新启动可能导致节点被断电",
    "longer-grace": "请使用 {grace_ms} 或更大的值",
    "bound-to-device": "{service} 只能与隔离设备 {device} 一起运行，或在其之后启动：设备没有响应时，{service} 会被停止",
    "unbind": "隔离不需要约束：设备在任何节点上都能工作。请删除该约束",
    "starts-before-disk": "{service} 的 {path} 位于 {disk} 的文件系统上，但没有任何设置使它等待挂载完成：它可能在空目录上启动",
    "start-disk-first": "请先挂载",
    "data-stays": "{service} 是数据库，但它的数据不会随它移动：每个节点有各自的文件，因此接管之后提供的是另一份数据",
    "take-data-along": (
        "请把它的文件放在由集群先行挂载的磁盘上，或让数据库自行把数据复制到其他节点：参见 docs/start/tutorial.zh-CN.md。"
        "如果所有节点本来就使用同一份文件，请接受此项"
    ),
}
