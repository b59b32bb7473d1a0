"""What `quorate import --from keepalived` says about virtual servers, routes and routing rules."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "stays": (
        "keepalived 继续运行虚拟服务器（不含 VRRP），请不要卸载它；"
        "在每个节点的这个文件中修改虚拟服务器，然后运行 `systemctl reload keepalived-ipvs`"
    ),
    "restarts": (
        "切换时健康检查会重启，因此在第一次检查之前，有故障的真实服务器或 sorry_server 可能收到新连接；"
        "此后 keepalived 若退出会被重启，地址可能不迁移"
    ),
    "not-everywhere": "{nodes:listed} 上没有 virtual_server，因此地址不依赖于负载均衡器；如需改变，请先为所有节点配置相同的虚拟服务器",
    "flush": "切换及其撤销时 IPVS 表会被清空并重建，可能中断连接；请先删除这一行",
    "no-servers": "没有 virtual_server 时 keepalived 不再运行，此设置不会生效；请在开机时用 ipvsadm 设置",
    "sync-option": "跟随实例的同步守护进程无法导入 {option}；请从这一行删除实例并给出 id，让 keepalived 在所有节点上运行它",
    "routes-restored": "被删除的路由或规则会在 2 秒内恢复，不会重新选举",
    "static-routes": "静态路由和规则在节点开始运行服务时才添加，节点停止后仍保留；如果心跳需要其中某一条，请把它移到系统的网络配置中",
    "route-word": "这条路由或规则中的 `{word}` 无法导入；请改正，或把这一行移到 notify 脚本中",
    "no-destination": "这条路由没有目的地址；请添加一个，例如 default",
    "many-routes": "最多 {most} 条路由和规则可以一起迁移；请合并一些，或把它们移到 notify 脚本中",
}
