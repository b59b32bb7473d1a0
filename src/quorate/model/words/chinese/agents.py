"""What is wrong with the metadata that an agent prints."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "too-long": "资源代理输出的元数据有 {size} 字节，超过 {most} 字节",
    "none": "资源代理没有输出元数据",
    "not-xml": "资源代理输出的元数据不是格式正确的 XML：{error}",
    "other-xml": "资源代理输出的是 <{element}>，而不是 <resource-agent>",
    "run-it": "请手动运行它：meta-data，隔离代理用 -o metadata",
}
