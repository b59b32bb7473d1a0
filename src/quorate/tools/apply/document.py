"""Parse the document of `quorate apply`, a file that declares the desired state of a cluster.

It has the keys of quorate.toml except `node`, plus a table `[resources]` with text in the crm shell's language.

The document is TOML, or JSON with the same keys. Its settings are validated by the reader of quorate.toml, so both
follow the same rules. The crm text is not checked here: the module `resources` decides whether it fits a cluster.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from typing import Any

import msgspec

from quorate.model.files.problems import KeyPath
from quorate.model.files.toml import TomlSyntaxError, TomlTooDeepError, values_of
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import SETTINGS_KEYS, TABLES, Mistake, Settings, SettingsError, decode_file
from quorate.model.settings.parser import SettingsReader
from quorate.model.settings.raw import RawTable

from ..shell.language.parse import keyword_of

RESOURCES = "resources"
_LIST_KEYS = ("started", "stopped", "absent")
_RESOURCE_KEYS = ("crm", *_LIST_KEYS, "prune")
_YAML_START = re.compile(r"---\s*$|[\w-]+:(\s|$)")


class ResourcesTable(msgspec.Struct, frozen=True, kw_only=True):
    """The table `[resources]` of a document."""

    crm: str = ""  # the configuration, in the crm shell's language
    started: tuple[str, ...] = ()  # resources whose target role must be Started
    stopped: tuple[str, ...] = ()  # resources whose target role must be Stopped
    absent: tuple[str, ...] = ()  # objects that must be removed
    prune: bool = False  # whether objects that `crm` does not define are removed
    # the number of lines in the file before the text of `crm`; None: unknown
    crm_line_offset: int | None = msgspec.field(default=None, name="lines_above")


class Document(msgspec.Struct, frozen=True, kw_only=True):
    """A parsed document for `quorate apply`."""

    source: str
    cluster: str = ""  # "" if the document names no cluster
    # None if the document has no nodes. `Settings.node` is always the first node, whichever machine this is.
    settings: Settings | None = None
    values: RawTable = {}  # the keys of the settings as they were written
    resources: ResourcesTable = ResourcesTable()


def parse_document(data: bytes, source: str) -> Document:
    """Parse a document. Raises SettingsError with all errors."""
    return _DocumentReader(decode_file(data, source), source).read_document()


class _DocumentReader(SettingsReader):
    def __init__(self, text: str, source: str) -> None:
        super().__init__(text, source)
        self._values: RawTable = {}

    def read_document(self) -> Document:
        values = self._parse()
        if not values:
            raise self._document_error(
                "it is empty", "`quorate apply --export` prints the document of a running cluster"
            )
        resources = self._read_resources_table(self._subtable(values, RESOURCES))
        values.pop(RESOURCES, None)
        if "node" in values:
            del values["node"]
            self._add_error(("node",), "the document is the same for all nodes", "remove this line")
        self._values = values
        self._check_unknown_keys(values)
        if self.errors:  # stop here, or a misspelled key would also be reported as missing
            raise SettingsError(sorted(self.errors, key=lambda error: error.line))
        if set(values) <= {"cluster"}:
            cluster = values.get("cluster", "")
            if not isinstance(cluster, str):
                self._add_error(("cluster",), say("mistakes.no-text", value=repr(cluster)), say("mistakes.write-text"))
                raise SettingsError(self.errors)
            return Document(source=self.source, cluster=cluster, resources=resources)
        if "nodes" not in values:
            key = next(key for key in values if key != "cluster")
            self._add_error(
                (key,),
                "a document has all settings or none",
                "add [[nodes]] and the rest, as `quorate settings` prints them",
            )
            raise SettingsError(self.errors)
        try:
            settings = self.settings(Settings)
        except SettingsError as error:  # the user did not write `node`, so errors about it are dropped
            raise SettingsError(
                [problem for problem in error.problems if problem.key != "node"] or error.problems
            ) from None
        return Document(
            source=self.source, cluster=settings.cluster, settings=settings, values=values, resources=resources
        )

    def _load(self) -> RawTable:
        """Return the values for the reader of quorate.toml, as if this were the file of the first node."""
        rows = self._values["nodes"]
        first_node = rows[0] if isinstance(rows, list) and rows and isinstance(rows[0], dict) else {}
        return {**self._values, "node": first_node.get("name")}

    def _check_unknown_keys(self, raw: RawTable) -> None:
        known_keys = [*(option.name for option in SETTINGS_KEYS if not option.table), *TABLES]
        misplaced_keys = [key for key in raw if key in _RESOURCE_KEYS]
        for key in misplaced_keys:
            self._add_error((key,), say("mistakes.unknown-key"), say("mistakes.of-table", table=RESOURCES))
        self._check_keys_in((), {key: None for key in raw if key not in misplaced_keys}, [*known_keys, RESOURCES])
        super()._check_unknown_keys({key: value for key, value in raw.items() if key in known_keys})

    def _parse(self) -> RawTable:
        first_line = next(
            (line.strip() for line in self.text.splitlines() if line.strip() and not line.lstrip().startswith("#")), ""
        )
        try:
            return self._parse_json() if first_line.startswith("{") else values_of(self.text, self.source)
        except (RecursionError, TomlTooDeepError):
            raise self._document_error(say("mistakes.too-deep"), say("mistakes.name-file")) from None
        except TomlSyntaxError as error:
            if first_line and keyword_of(first_line.split()[0]) is not None and first_line.split()[1:2] != ["="]:
                raise self._document_error(
                    "it has only crm text", "put it below [resources], between crm = ''' and '''"
                ) from None
            if (
                first_line.startswith("<")
                or _YAML_START.match(first_line)
                or os.path.splitext(self.source)[1] in (".yml", ".yaml")
            ):
                format_name = "XML" if first_line.startswith("<") else "YAML"
                raise self._document_error(
                    f"it looks like {format_name}", "write TOML or JSON; `quorate apply --export` prints an example"
                ) from None
            raise SettingsError([error.problem]) from None

    def _parse_json(self) -> RawTable:
        try:
            values: RawTable = json.loads(self.text, object_pairs_hook=self._build_json_object)
            json.dumps(values, ensure_ascii=False).encode()  # reject unpaired surrogates
        except json.JSONDecodeError as error:
            raise self._document_error(
                f"it is not valid JSON ({error.msg})", say("mistakes.correct-line"), error.lineno
            ) from None
        except (ValueError, RecursionError) as error:
            raise self._document_error(f"it is not valid JSON ({error})", say("mistakes.correct-text")) from None
        return values

    def _build_json_object(self, pairs: list[tuple[str, Any]]) -> RawTable:
        """Build a JSON object by TOML's rules: refuse duplicate keys, and drop null values."""
        values: RawTable = {}
        for key, value in pairs:
            if key in values:
                raise self._document_error(f"the key {key} appears twice in one object", "remove one")
            values[key] = value
        return {key: value for key, value in values.items() if value is not None}

    def _document_error(self, problem: LocalizedText, remedy: LocalizedText, line: int = 0) -> SettingsError:
        return SettingsError([Mistake(source=self.source, line=line, key="", what=problem, remedy=remedy)])

    def _read_resources_table(self, table: RawTable) -> ResourcesTable:
        self._check_keys_in((RESOURCES,), table, _RESOURCE_KEYS)
        if errors := list(_resource_errors(table)):
            for error in errors:
                self._add_error(*error)
            return ResourcesTable()
        crm = table.get("crm", "")
        return ResourcesTable(
            crm=crm,
            started=tuple(table.get("started", ())),
            stopped=tuple(table.get("stopped", ())),
            absent=tuple(table.get("absent", ())),
            prune=table.get("prune", False),
            crm_line_offset=self._crm_line_offset(crm),
        )

    def _crm_line_offset(self, crm: str) -> int | None:
        """Return the number of lines before the crm text, or None if that text does not appear verbatim in the file."""
        key_line = self.key_lines.get((RESOURCES, "crm"))
        if key_line is None or not crm:
            return None
        rest = "\n".join(self.text.splitlines()[key_line - 1 :])
        offset = rest.find(crm)
        return None if offset < 0 else key_line - 1 + rest.count("\n", 0, offset)


def _resource_errors(table: RawTable) -> Iterator[tuple[KeyPath, LocalizedText, LocalizedText]]:
    crm, prune = table.get("crm", ""), table.get("prune", False)
    if not isinstance(crm, str):
        yield (RESOURCES, "crm"), "it is not text", "write the lines between ''' and '''"
    if not isinstance(prune, bool):
        yield (RESOURCES, "prune"), say("mistakes.no-switch", value=repr(prune)), say("mistakes.write-switch")
    elif prune and "crm" not in table:
        yield (
            (RESOURCES, "prune"),
            "without the key crm, it would remove everything",
            "add crm with everything that should stay",
        )
    list_by_name: dict[str, str] = {}
    for key in _LIST_KEYS:
        names = table.get(key, [])
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            yield (RESOURCES, key), "it is not a list of names", f'write it like {key} = ["web"]'
            continue
        for name in names:
            if list_by_name.setdefault(name, key) != key:
                yield (RESOURCES, key), f"{name} is also in {list_by_name[name]}", "remove it from one of them"
