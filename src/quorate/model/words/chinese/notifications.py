"""The import's messages about keepalived's notify scripts."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-rival-call": "notify_master_rx_lower_pri 不会被调用。如果它用于撤销另一个主节点所做的操作，请在网络分区后手动运行它",
    "group-fault": "如果启动时检查失败，同步组的每个实例都会以 FAULT 调用其脚本；在 keepalived 下只有跟踪该检查的实例会调用",
}
