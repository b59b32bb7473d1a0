"""What of a rule in the configuration cannot be understood."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-condition": "<{element} id='{id}'> 不是规则的条件",
    "incomplete": "expression '{id}' 必须有 attribute 和 operation",
    "unknown-operation": "expression '{id}'：未知的 operation '{operation}'",
    "date": "date_expression '{id}'：{problem}",
    "date-operation": "未知的 operation '{operation}'",
    "no-spec": "operation 是 date_spec，但没有 date_spec 元素",
    "no-start": "operation gt 必须有 start",
    "no-end": "operation lt 必须有 end",
    "no-limits": "operation in_range 必须有 start 或 end",
    "no-number": "{unit} 的值 '{text}' 不是数字",
    "no-range": "'{text}' 不是范围",
    "no-field": "date_spec 没有字段 '{name}'",
}
