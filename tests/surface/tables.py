"""Lists the names that are declared in tables: codes, settings and metrics."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from .documents import struct_keys
from .source import find_calls, find_object, import_submodules, parse_file, string_literals


def list_codes() -> Iterator[str]:
    for module in import_submodules(find_object("model.words.english")):
        component = module.__name__.rpartition(".")[2]
        yield from (f"message {component}.{name}" for name in module.SENTENCES)
    codes = find_object("diagnosis.doctor:ACCEPTABLE_CODES")
    yield from (f"finding {code}" for code in codes)


def list_settings() -> Iterator[str]:
    for key in find_object("model.settings:SETTINGS_KEYS"):
        name = f"setting quorate.toml {key.table}{'.' if key.table else ''}{key.name}"
        yield name
        yield from (f"{name}={value}" for value in key.allowed_values)
    for kind, options in find_object("model.arbiters:KIND_OPTIONS").items():
        yield from (f"setting quorate.toml arbiters[{kind}].{option.name}" for option in options)
    for scope in ("cluster", "resource", "operation", "fencing"):
        module = "cluster" if scope == "cluster" else "resource"
        for option in find_object(f"model.options.{module}:{scope.upper()}_OPTIONS"):
            for name in option.names:
                yield f"setting {scope} {name}"
                yield from (f"setting {scope} {name}={value}" for value in (*option.values, *dict(option.synonyms)))
    for program, location in (
        ("lock-service", "arbiter_servers.lock_service.config:ArbiterConfig"),
        ("witness", "arbiter_servers.witness.config:WitnessConfig"),
        ("detector", "detector.core.config:DetectorFile"),
    ):
        yield from (f"setting {program} {key}" for key in struct_keys(find_object(location)))


def list_metrics() -> Iterator[str]:
    for name, labels in _metrics_with_labels():
        yield f"metric {name}"
        yield from (f"metric {name}{{{label}}}" for label in labels)


def _metrics_with_labels() -> Iterator[tuple[str, list[str]]]:
    family = find_object("console.metrics.samples:MetricFamily")
    modules = import_submodules(find_object("console.metrics"))
    values = [value for module in modules for name, value in vars(module).items() if name.isupper()]
    for value in values:
        if isinstance(value, family):
            yield value.name, value.labels
        elif isinstance(value, dict | tuple | list):
            values += value.items() if isinstance(value, dict) else value
    service = parse_file(find_object("arbiter_servers.lock_service.service").__file__)
    for call in find_calls(service, "Counter", "Gauge", "Histogram"):
        if literals := string_literals(call):
            yield literals[0], literals[2:]
    for call in find_calls(parse_file(find_object("detector.report").__file__), "add_metric"):
        labels = [key.value for node in ast.walk(call) if isinstance(node, ast.Dict) for key in node.keys]
        yield f"quorate_detect_{call.args[0].value}", labels
