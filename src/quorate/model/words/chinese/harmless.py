"""What the status and the doctor say about harmless services and virtual IPs."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "exception": "{problem}。设置了 overlap=harmless 的服务不需要等待，除非它们与有数据的服务相关联",
    "exception-and-remedy": (
        "{problem}。设置了 overlap=harmless 的服务不需要等待，除非它们与有数据的服务相关联。\n{step}"
    ),
    "consequences": "{moved}{pending}{frozen}",
    "moved": "。以下服务已完成故障转移：{services}",
    "pending": "。以下服务无需等待隔离即可故障转移：{services}",
    "frozen": "。在该节点恢复或被确认断电之前，不能修改配置",
    "node-lost": ("{node} 失联{effects}。\n{look}请恢复 {node}；如果确定它已断电，请确认：`{command}`"),
    "unseen": (
        "{node} 不在集群中。服务不等待它即可启动{effects}。\n请启动 {node}；如果确定它已断电，请确认：`{command}`"
    ),
    "alive": "{node} 仍在运行，但不在集群中：{sign}。它可能仍持有原先的资源，例如虚拟 IP{effects}。\n{remedy}",
    "fencing-delayed": "{node} 失联。对它的隔离（{devices:row}）正在等待隔离延迟，还剩 {seconds} 秒。没有服务需要等待隔离",
    "being-fenced": "{node} 失联，正在被隔离（{devices:row}）。没有服务需要等待隔离",
    "unfenced-idle": (
        "{node} 失联且未被隔离。在此之前，只有设置了 overlap=harmless 的服务可以故障转移。"
        "\n{look}仅当确定机器 {node} 本身已断电时：`{command}`"
    ),
    "waiting-for-nodes": (
        "正在等待 {nodes:row}：本节点启动后还没有见到它，它可能正在单独提供服务，"
        "所以这里只启动设置了 overlap=harmless 的服务。\n请启动它；如果确定它已断电，请确认："
        "`{command}`"
    ),
    "keep-running": "设置了 overlap=harmless 的服务继续运行，除非它们与有数据的服务相关联",
    "no-carrier": "{node} 的网卡 {nic} 没有载波",
    "no-interface": "{node} 没有网卡位于 {ip} 所在的网络",
    "cannot-ask": "{why}，因此无法探测缺席的节点是否仍持有 {ip}",
    "node-answers": ("节点 {holder} 仍在应答 {ip}，该地址由它提供服务；它停止应答后 {node} 会接管"),
    "foreign-answers": ("集群之外的一台机器（{mac}）已在使用 {ip}；请在那台机器上删除该地址，或改用其他地址"),
    "restore-heartbeats": "该地址无需处理。请恢复节点之间的心跳（`quorate links`）",
    "stock-stays": (
        "如果承载 {ip}（{name}）的网卡失去载波，心跳会经由另一条链路继续。IPaddr2 不会察觉，"
        "地址会留在客户端无法访问的节点上"
    ),
    "change-agent": (
        "请把它的资源代理改为 ocf:quorate:address，该资源代理会离开没有载波的网卡。这会重启该地址及依赖它的服务"
    ),
    "keep-stock": ("如果需要 IPaddr2 的这些参数，则无需处理；否则请改用 ocf:quorate:address"),
    "stock-no-probe": (
        "{ip}（{name}）使用 IPaddr2，它没有探测，也不跟随载波。与 VRRP 一样，"
        "心跳中断即故障转移，因此网络分裂后两个节点都会持有该地址"
    ),
    "probe-off": (
        "{ip}（{name}）设置了 probe=false。与 VRRP 一样，心跳中断即故障转移，因此网络分裂后两个节点都会持有该地址"
    ),
    "allow-probe": "如果该网络没有 ARP 或 NDP，则无需处理；否则请删除该参数",
    "probe-untested": ("尚不清楚在该网络上探测能否找到 {ip}（{name}）的持有者。如果不能，网络分裂后会有两个持有者"),
    "await-test": ("测试需要两个在线且有载波的节点，耗时几秒。之后请再次运行 `quorate doctor`"),
    "undecided": (
        "该网络无法判定谁持有 {ip}（{name}）：{why}。与 VRRP 一样，心跳中断即故障转移，因此网络分裂后会有两个持有者"
    ),
    "blind": "持有者对探测的应答到不了备用节点",
    "proxied": "有设备（例如交换机）以持有者的名义应答探测，持有者故障后也会如此",
    "unavailable": "它的网卡没有 ARP 或 NDP",
    "open-ports": ("请允许 ARP 和 NDP 在节点之间通过：关闭它们所连交换机端口的端口隔离。测试会自动重复"),
    "stop-proxy": ("请关闭该网络的代理 ARP 或 ARP 抑制。然后把地址从 {holder} 迁走再迁回，以重新测试"),
    "add-link": "请增加第二条心跳链路，以降低网络分裂的可能。如果接受没有探测，请明确设置",
    "no-fencing": (
        "没有配置隔离设备。无响应的节点无法被断电，可能仍在写入；因此 {names:several} 不会启动，"
        "也不会故障转移。只有设置了 overlap=harmless 的服务不需要隔离设备"
    ),
    "only-concerns": ("{problem}。这只涉及 {names:several}，不涉及设置了 overlap=harmless 的服务"),
    "or-without-device": (
        "{remedy}。没有隔离设备时有两种办法。"
        "不保存数据的服务（例如负载均衡器前的虚拟 IP）只需设置 overlap=harmless（docs/recipes/keepalived.md）。"
        "保存数据的服务请使用看门狗；两个节点时还需在第三台机器上运行锁服务（docs/recipes/no-fence-device.md）"
    ),
    "no-such-interface": "{node} 上不存在网卡 {nic}",
}
