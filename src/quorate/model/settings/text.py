"""Rewrites quorate.toml to match the agreed (cluster-wide) settings, preserving comments, order and node-local keys.

The text is split into blocks: one per table, with the comments directly above it. A block that must change is edited on
its own. A row is one entry of [[nodes]], [[links]] or [[arbiters]]. The block of a removed row is deleted, and a new
block goes after the last one of its kind.

The result is parsed again to verify it. If the layout of the file prevents editing in place (inline tables, for
example), the file is regenerated with its values but without its comments.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

import msgspec

from quorate.model.files.toml import quote_toml_string, values_of
from quorate.model.text.patterns import lazy_pattern

from . import Settings, SettingsError
from .agreed import AgreedSettings
from .options import SETTINGS_KEYS, SHARED_KEY_NAMES
from .raw import RawTable, to_raw

if TYPE_CHECKING:
    from tomlkit import TOMLDocument

_HEADER = lazy_pattern(r"\s*\[(\[?)\s*([A-Za-z0-9_.-]+)\s*\]\]?\s*(?:#.*)?")
# These values need no line. `token_ms` always gets one, because releases differ in its default.
_DEFAULTS = {(option.table, option.name): option.default for option in SETTINGS_KEYS if option.name != "token_ms"}
_ROW_ID_KEYS = {"nodes": "id", "links": "number", "arbiters": "name"}  # the key that identifies a row of each table


def update_settings_text(text: str, agreed: AgreedSettings) -> str:
    """Return the text of quorate.toml, updated to the agreed settings. Raises SettingsError if `text` is not a valid
    configuration.
    """
    current = Settings.parse(text, "")
    if AgreedSettings.from_settings(current).is_equivalent(agreed) and current.node == _own_name(current, agreed):
        return with_named_token(text, agreed.token_ms)
    for writes_all_ids in (False, True):
        edited_text = _edit_in_place(text, current, agreed, writes_all_ids)
        if _parses_as_expected(edited_text, current, agreed):
            return edited_text
    return _regenerate(text, current, agreed)


def with_named_token(text: str, token_ms: int) -> str:
    """Return the text of a valid quorate.toml, with a line for this token timeout if it names none."""
    if "token_ms" in values_of(text):
        return text
    blocks = _split_blocks(text)
    _set_table(blocks, "", {"token_ms": token_ms})
    return "".join(block.text for block in blocks)


def format_shared_part(agreed: AgreedSettings) -> str:
    """Return the part of quorate.toml that is the same on all nodes."""
    raw = to_raw(agreed)
    blocks = [_Block("", False, "")]
    _set_table(blocks, "", {name: raw[name] for name in SHARED_KEY_NAMES})
    _set_table(blocks, "quorum", raw["quorum"])
    writes_all_ids = any(link.number != index for index, link in enumerate(agreed.links))
    rows = "".join(_format_row(name, row, writes_all_ids) for name in _ROW_ID_KEYS for row in raw[name])
    tables = "".join(block.text for block in blocks) if len(blocks) > 1 else f"{blocks[0].text}\n"
    return f"{tables}{rows}".rstrip("\n") + "\n"


def _own_name(current: Settings, agreed: AgreedSettings) -> str:
    """Return this node's name in the agreed settings, found by its id. A removed node keeps its name."""
    return agreed.name_of(current.node_id) or current.node


def _parses_as_expected(text: str, current: Settings, agreed: AgreedSettings) -> bool:
    """Return whether `text` parses to the agreed settings plus the node-local ones of `current`."""
    try:
        parsed = Settings.parse(text, "")
    except SettingsError:
        return False
    expected_settings = msgspec.structs.replace(
        agreed.apply_to(current), node=_own_name(current, agreed), watchdog=parsed.watchdog
    )
    return parsed == expected_settings and AgreedSettings.from_settings(parsed).watchdog_ms in (agreed.watchdog_ms, 0)


class _Block(msgspec.Struct):
    """The text of one table of the file."""

    name: str  # "" for the top level
    is_row: bool  # the header has the form [[name]]
    text: str
    row_index: int = msgspec.field(default=0, name="place")  # the index among the rows of this table, from 0


def _split_blocks(text: str) -> list[_Block]:
    blocks = [_Block("", False, "")]
    pending_comments: list[str] = []  # comments that may belong to the next header
    for line in text.splitlines(keepends=True):
        header = _HEADER.fullmatch(line.rstrip("\r\n"))
        if header and not _is_subtable(header[2], blocks[-1]):
            row_index = sum(block.name == header[2] for block in blocks)
            blocks.append(_Block(header[2], bool(header[1]), "".join([*pending_comments, line]), row_index))
            pending_comments = []
        elif line.lstrip().startswith("#"):
            pending_comments.append(line)
        else:
            blocks[-1].text += "".join([*pending_comments, line])
            pending_comments = []
    blocks[-1].text += "".join(pending_comments)
    return blocks


def _is_subtable(name: str, block: _Block) -> bool:
    """Return whether a header such as [arbiters.options] belongs to the row above it."""
    return block.is_row and name.startswith(f"{block.name}.")


def _trailing_comments(text: str) -> str:
    """Return the comments to keep when a table is removed: those that follow it after an empty line."""
    lines = text.splitlines(keepends=True)
    last = max(
        (index for index, line in enumerate(lines) if line.strip() and not line.lstrip().startswith("#")), default=-1
    )
    trailing_lines = lines[last + 1 :]
    first_empty = next((index for index, line in enumerate(trailing_lines) if not line.strip()), len(trailing_lines))
    rest = trailing_lines[first_empty + 1 :]
    return "".join(rest) if any(line.strip() for line in rest) else ""


def _edit_in_place(text: str, current: Settings, agreed: AgreedSettings, writes_all_ids: bool) -> str:
    """Return the text with the agreed values filled in.

    If `writes_all_ids` is set, node ids and link numbers are written out even where the file leaves them implicit.
    """
    new_raw, old_raw = to_raw(agreed), to_raw(AgreedSettings.from_settings(current))
    blocks = _split_blocks(text)
    tables = {
        "": {**{name: new_raw[name] for name in SHARED_KEY_NAMES}, "node": _own_name(current, agreed)},
        "quorum": new_raw["quorum"],
        "watchdog": {"timeout_ms": agreed.watchdog_ms} if agreed.watchdog_ms and current.watchdog.device else {},
    }
    for name, values in tables.items():
        _set_table(blocks, name, values)
    raw = values_of(text)
    for name, key in _ROW_ID_KEYS.items():
        order = [row[key] for row in _rows_in_file_order(name, raw, old_raw)]
        _set_rows(blocks, name, order, {row[key]: row for row in new_raw[name]}, key, writes_all_ids)
    return "".join(block.text for block in blocks).rstrip("\n") + "\n"


def _rows_in_file_order(table_name: str, raw: RawTable, old_raw: RawTable) -> Sequence[RawTable]:
    """Return the rows of a table in file order. The parser sorts nodes, but keeps the order of links and arbiters."""
    if table_name != "nodes":
        return list(old_raw[table_name])
    by_name = {row["name"]: row for row in old_raw[table_name]}
    return [by_name[row["name"]] for row in raw[table_name]]


def _set_table(blocks: list[_Block], table_name: str, values: RawTable) -> None:
    block = next((candidate for candidate in blocks if candidate.name == table_name), None)
    if block is None:
        non_default = {key: value for key, value in values.items() if value != _default_value(table_name, key, values)}
        if non_default:
            text = "".join(f"{key} = {_format_value(value)}\n" for key, value in non_default.items())
            blocks.insert(1, _Block(table_name, False, f"{_separator(blocks[0].text)}[{table_name}]\n{text}\n"))
        return
    _set_values(block, lambda document: document if not table_name else document[table_name], table_name, values)


def _set_rows(
    blocks: list[_Block],
    table_name: str,
    order: Sequence[Any],
    rows: dict[Any, RawTable],
    id_key: str,
    writes_all_ids: bool,
) -> None:
    """Change, remove and add the rows of a table. `order` has the keys of the existing rows, in file order."""
    for block in [candidate for candidate in blocks if candidate.name == table_name]:
        row = rows.pop(order[block.row_index], None)
        if row is None:
            block.text = _trailing_comments(block.text)
            continue
        optional_keys = () if writes_all_ids else ("id", "number")
        _set_values(block, lambda document: document[table_name][0], table_name, row, optional_keys)
    last = max((index for index, block in enumerate(blocks) if block.name == table_name), default=len(blocks) - 1)
    for row in reversed(rows.values()):
        blocks.insert(
            last + 1,
            _Block(table_name, True, _separator(blocks[last].text) + _format_row(table_name, row, writes_all_ids)),
        )


def _separator(text: str) -> str:
    """Return the newlines needed to separate a new block from the text above it."""
    return "" if not text or text.endswith("\n\n") else "\n" if text.endswith("\n") else "\n\n"


def _set_values(
    block: _Block,
    select_table: Callable[[TOMLDocument], Any],
    table_name: str,
    values: RawTable,
    optional_keys: Sequence[str] = (),
) -> None:
    """Set values in a block, touching only those that differ.

    Keys in `optional_keys` are not added if they are absent.
    """
    import tomlkit

    document = tomlkit.parse(block.text)
    table = select_table(document)
    is_changed = False
    for key, value in values.items():
        current = table.get(key)
        current_value = current.unwrap() if hasattr(current, "unwrap") else current
        if current_value == value or (
            current_value is None and (key in optional_keys or value == _default_value(table_name, key, values))
        ):
            continue
        if isinstance(value, dict) and _as_texts(current_value) == value:
            continue
        table[key] = tomlkit.value(_format_value(value))
        is_changed = True
    for key in [existing for existing in table if table_name in _ROW_ID_KEYS and existing not in values]:
        del table[key]  # the row's `kind` has changed, and the new kind has no such key
        is_changed = True
    if is_changed:
        block.text = tomlkit.dumps(document)


def _as_texts(options: Any) -> Any:
    """Return an arbiter's options with each value as a string. They may be written as numbers, booleans or lists, but
    are read as strings.
    """
    if not isinstance(options, dict):
        return options

    def to_text(value: Any) -> Any:
        if isinstance(value, bool):
            return str(value).lower()
        return " ".join(value) if isinstance(value, list) else str(value)

    return {key: to_text(value) for key, value in options.items()}


def _default_value(table: str, key: str, values: RawTable) -> Any:
    if (table, key) == ("quorum", "wait_for_all"):
        return values["two_node"]
    if (table, key) == ("arbiters", "options"):
        return {}
    return _DEFAULTS.get((table, key))


def _format_row(table_name: str, row: RawTable, writes_all_ids: bool) -> str:
    """Return the text of a new row as `quorate init` writes it. A node always gets its id."""
    written_values = {
        key: value
        for key, value in row.items()
        if key == "id"
        or (key == "number" and writes_all_ids)
        or (key != "number" and value != _default_value(table_name, key, row))
    }
    return "".join(
        [f"[[{table_name}]]\n", *(f"{key} = {_format_value(value)}\n" for key, value in written_values.items()), "\n"]
    )


def _format_value(value: Any) -> str:
    match value:
        case bool():
            return "true" if value else "false"
        case int():
            return str(value)
        case dict():
            return "{ " + ", ".join(f"{_format_key(key)} = {_format_value(item)}" for key, item in value.items()) + " }"
        case _:
            return quote_toml_string(str(value))


def _format_key(name: str) -> str:
    return name if name.replace("-", "").replace("_", "").isalnum() and name.isascii() else quote_toml_string(name)


def _regenerate(text: str, current: Settings, agreed: AgreedSettings) -> str:
    """Return a newly generated file with the updated values, without the comments and layout of the old one."""
    import tomlkit

    raw, new_raw = values_of(text), to_raw(agreed)
    raw |= {**new_raw, "node": _own_name(current, agreed)}
    if agreed.watchdog_ms and current.watchdog.device:
        raw["watchdog"] = {**raw["watchdog"], "timeout_ms": agreed.watchdog_ms}
    return tomlkit.dumps({key: value for key, value in raw.items() if value != []})
