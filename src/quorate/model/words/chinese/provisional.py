"""What the cluster says about changes while nodes are absent, in Chinese."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "accepted": "此更改是暂定的，因为更改时 {nodes:listed} 不在集群中。它已生效；只要那一侧没有同时更改配置，它就会保留",
    "banner": "暂定配置：配置在有节点缺席时被更改。如果这些节点恢复时带有自己的更改，其中一个版本会保存为分叉（`quorate history`）",
    "possible": "。目前对服务的更改是暂定的",
    "was-confirmed": (
        "{node} 在集群重启前已被确认断电，此后未再出现。服务不等待它即可运行，对服务做暂定更改也无需再次确认。"
        "\n请启动 {node}，或更换该机器"
    ),
    "out-of-scope": "此更改不只涉及带有 overlap=harmless 的服务，因此不能作为暂定更改；未做任何更改",
    "confirm": "{problem}。请恢复 {nodes:listed}。仅当确定 {node} 已断电时：stonith_admin --confirm {node}",
    "regain-votes": (
        "{problem}。请恢复 {nodes:listed}。如果它们不会再恢复，请逐个确认（`stonith_admin --confirm {node}`），"
        "然后逐个移除（`quorate node remove {node} --force`）"
    ),
    "upgrade-in-place": (
        "{problem}。滚动更新会让每个节点依次停止服务，因此请先恢复 {nodes:listed}。也可以直接安装软件包："
        "quorate 自己的软件包会重新加载节点，不会停止服务"
    ),
}
