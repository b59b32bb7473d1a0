"""The command `quorate dot`, which draws a transition graph as Graphviz text or as SVG.

The SVG is laid out here and needs no other program. Actions are arranged in rows, each below all of its prerequisites.
Within a row they are sorted by the mean horizontal position of their prerequisites. Edges that another path implies are
left out.
"""

from __future__ import annotations

import os
import sys
from html import escape

import click

from quorate.core.scheduler import schedule
from quorate.model.graph import Action, ActionKind, Graph
from quorate.tools.command_line.staging import print_document
from quorate.tools.explain.command import evaluation_time, read_cib_from_file_or_cluster
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import invocation_from_process
from quorate.tools.simulate.dot import format_dot

ACTIONS_MAX = 2000  # a larger graph is unreadable as a picture
_CHAR_WIDTH, _BOX_HEIGHT, _GAP, _ROW_HEIGHT = 7, 26, 16, 70
_FILL_COLOURS = {ActionKind.RESOURCE: "#dff0d8", ActionKind.PSEUDO: "#f5f5f5", ActionKind.CLUSTER: "#f2dede"}


def action_label(action: Action) -> str:
    return f"{action.key} {action.node}" if action.node else action.key


def direct_prerequisites(graph: Graph) -> dict[int, tuple[int, ...]]:
    """Map each action id to the ids that it waits for, without implied edges (the transitive reduction).

    This relies on a transition graph having no cycles.
    """
    prerequisites_by_action: dict[int, tuple[int, ...]] = {}
    known_ids = {action.id for synapse in graph.synapses for action in synapse.actions}
    for synapse in graph.synapses:
        for action in synapse.actions:
            prerequisites_by_action[action.id] = tuple(
                sorted({action_id for action_id in synapse.inputs if action_id in known_ids})
            )
    order = _topological_order(prerequisites_by_action)
    all_prerequisites: dict[int, set[int]] = {}
    direct_by_action: dict[int, tuple[int, ...]] = {}
    for action_id in order:
        indirect_prerequisites: set[int] = set()
        for prerequisite in prerequisites_by_action[action_id]:
            indirect_prerequisites |= all_prerequisites[prerequisite]
        direct_by_action[action_id] = tuple(
            prerequisite
            for prerequisite in prerequisites_by_action[action_id]
            if prerequisite not in indirect_prerequisites
        )
        all_prerequisites[action_id] = indirect_prerequisites | set(prerequisites_by_action[action_id])
    return direct_by_action


def _topological_order(prerequisites_by_action: dict[int, tuple[int, ...]]) -> list[int]:
    """Return the action ids so that each comes after all of its prerequisites."""
    unmet_counts = {action_id: len(prerequisites) for action_id, prerequisites in prerequisites_by_action.items()}
    dependents: dict[int, list[int]] = {}
    for action_id, prerequisites in prerequisites_by_action.items():
        for prerequisite in prerequisites:
            dependents.setdefault(prerequisite, []).append(action_id)
    ready_ids = sorted(action_id for action_id, count in unmet_counts.items() if not count)
    order: list[int] = []
    while ready_ids:
        action_id = ready_ids.pop(0)
        order.append(action_id)
        for dependent in dependents.get(action_id, ()):
            unmet_counts[dependent] -= 1
            if not unmet_counts[dependent]:
                ready_ids.append(dependent)
    return order


def render_svg(graph: Graph) -> str:
    actions = {action.id: action for synapse in graph.synapses for action in synapse.actions}
    prerequisites_by_action = direct_prerequisites(graph)
    row_by_action: dict[int, int] = {}
    for action_id in prerequisites_by_action:
        row_by_action[action_id] = max(
            (row_by_action[prerequisite] + 1 for prerequisite in prerequisites_by_action[action_id]), default=0
        )
    rows: list[list[int]] = [[] for _ in range(max(row_by_action.values(), default=-1) + 1)]
    for action_id in prerequisites_by_action:
        rows[row_by_action[action_id]].append(action_id)
    centre_x: dict[int, float] = {}
    boxes: dict[int, tuple[float, float, float]] = {}  # x, y, width
    total_width = 200.0
    for depth, row in enumerate(rows):
        row.sort(
            key=lambda action_id: (
                sum(centre_x[prerequisite] for prerequisite in prerequisites_by_action[action_id])
                / len(prerequisites_by_action[action_id])
                if prerequisites_by_action[action_id]
                else 0.0,
                action_label(actions[action_id]),
            )
        )
        x = float(_GAP)
        for action_id in row:
            width = float(_CHAR_WIDTH * len(action_label(actions[action_id])) + 14)
            boxes[action_id] = (x, depth * _ROW_HEIGHT + _GAP, width)
            centre_x[action_id] = x + width / 2
            x += width + _GAP
        total_width = max(total_width, x)
    height = max(len(rows), 1) * _ROW_HEIGHT + _GAP
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{total_width:.0f}" height="{height}" font-family="monospace" font-size="11">',
        '<defs><marker id="a" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7" orient="auto">'
        '<path d="M0,0 L8,4 L0,8 z" fill="#777"/></marker></defs>',
    ]
    for action_id, prerequisites in prerequisites_by_action.items():
        to_x, to_y, to_width = boxes[action_id]
        for prerequisite in prerequisites:
            from_x, from_y, from_width = boxes[prerequisite]
            parts.append(
                f'<path d="M{from_x + from_width / 2:.1f},{from_y + _BOX_HEIGHT:.1f} L{to_x + to_width / 2:.1f},{to_y:.1f}" '
                'stroke="#777" fill="none" marker-end="url(#a)"/>'
            )
    for action_id, (x, y, width) in boxes.items():
        action = actions[action_id]
        dash_attribute = ' stroke-dasharray="4"' if action.kind is ActionKind.PSEUDO else ""
        parts.append(
            f'<g><title>{escape(action_label(action))}</title><rect x="{x:.1f}" y="{y:.1f}" width="{width}" height="{_BOX_HEIGHT}" '
            f'rx="5" fill="{_FILL_COLOURS[action.kind]}" stroke="#555"{dash_attribute}/>'
            f'<text x="{x + 7:.1f}" y="{y + 17:.1f}">{escape(action_label(action))}</text></g>'
        )
    return "\n".join([*parts, "</svg>"]) + "\n"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--svg", "as_svg", is_flag=True, help="Print an SVG picture. This needs no other program.")
@click.option(
    "-x", "--xml-file", "file", help="Use the CIB in this file instead of the cluster's ('-': standard input)."
)
@click.option("-o", "--output", help="Write to this file instead of standard output.")
def dot(as_svg: bool, file: str | None, output: str | None) -> None:
    """Draw the actions that the cluster would run now, as Graphviz text or as SVG."""
    invocation = invocation_from_process("quorate", [])
    try:
        root = read_cib_from_file_or_cluster(invocation, file)
    except CommandFailed as failure:
        click.echo(f"quorate: {failure.message}", err=True)
        sys.exit(failure.code)
    result = schedule(root, evaluation_time(invocation, root, file))
    if as_svg and len(result.graph.synapses) > ACTIONS_MAX:
        click.echo(
            f"quorate: {len(result.graph.synapses)} actions are too many for a picture (at most {ACTIONS_MAX}); without --svg the "
            "graph comes as text",
            err=True,
        )
        sys.exit(1)
    text = render_svg(result.graph) if as_svg else format_dot(result.plan)
    try:
        if output is None:
            print_document(text.encode())
        else:
            with open(invocation.resolve_path(output), "w", encoding="utf-8") as stream:
                stream.write(text)
    except BrokenPipeError:
        os._exit(141)  # 128 + SIGPIPE
    except OSError as error:
        click.echo(f"quorate: {output}: {error.strerror}", err=True)
        sys.exit(73)  # EX_CANTCREAT
