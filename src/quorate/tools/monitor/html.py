"""Renders the cluster status for crm_mon as one HTML page, with the sections of the text output as nested lists."""

from __future__ import annotations

from quorate.model.text.escaping import escape_markup

from .status import ClusterStatus
from .text import render as render_text

_STYLE = "body{font-family:sans-serif} .banner{color:#fff;background:#b00;padding:.3em} .bad{color:#b00} pre{margin:0}"
_PROBLEM_WORDS = ("FAILED", "OFFLINE", "UNCLEAN", "Failed", "WITHOUT")


def render(
    status: ClusterStatus,
    *,
    title: str = "Cluster Status",
    stylesheet: str | None = None,
    cgi: bool = False,
    refresh_s: int = 0,
) -> str:
    lines = ["<!DOCTYPE html>", "<html>", "<head>", '<meta charset="utf-8"/>', f"<title>{escape_markup(title)}</title>"]
    if refresh_s:
        lines.append(f'<meta http-equiv="refresh" content="{refresh_s}"/>')
    lines.append(f"<style>{_STYLE}</style>")
    if stylesheet:
        lines.append(f'<link rel="stylesheet" href="{escape_markup(stylesheet)}"/>')
    lines += ["</head>", "<body>", f"<h1>{escape_markup(title)}</h1>"]
    depth = 0
    for line in render_text(status).splitlines():
        item = line.lstrip(" ")
        if item.startswith("* "):
            level = (len(line) - len(item)) // 2
            depth = _change_list_depth(lines, depth, max(level, 1))
            item_text = item[2:].expandtabs(2)
            class_attribute = ' class="bad"' if any(word in item_text for word in _PROBLEM_WORDS) else ""
            lines.append(f"<li{class_attribute}>{escape_markup(item_text)}</li>")
            continue
        depth = _change_list_depth(lines, depth, 0)
        if line.startswith("!! "):
            lines.append(f'<p class="banner">{escape_markup(line[3:])}</p>')
        elif line:
            lines.append(f"<h2>{escape_markup(line.rstrip(':').strip())}</h2>")
    _change_list_depth(lines, depth, 0)
    lines += ["</body>", "</html>"]
    cgi_header = "Content-Type: text/html\n\n" if cgi else ""
    return cgi_header + "\n".join(lines) + "\n"


def _change_list_depth(lines: list[str], depth: int, new_depth: int) -> int:
    """Append the list tags that lead from `depth` to `new_depth`, and return `new_depth`."""
    lines += ["<ul>"] * (new_depth - depth) + ["</ul>"] * (depth - new_depth)
    return new_depth
