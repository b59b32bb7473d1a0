"""Each page that the program prints is a page for users.

test_package_content.py finds the same pages in the packages.
"""

import ast
import re

import pytest

from tests import REPO_ROOT

DOCS = REPO_ROOT / "docs"
PRODUCT_DIRECTORIES = ("src", "agents", "scripts", "share", "systemd")
DEVELOPER_PARTS = ("dev/", "decisions/")
PAGE_PATTERN = re.compile(r"(?:docs|doc/quorate)/([\w/.-]+\.md|decisions/\d+)")


def find_printable_texts(source):
    """Return the strings of a Python module, without the docstrings that are not the help of a command."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    helps = {
        node.body[0].value
        for node in nodes
        if isinstance(node, ast.FunctionDef)
        and isinstance(node.body[0], ast.Expr)
        and any(re.search(r"command|group", ast.unparse(decorator)) for decorator in node.decorator_list)
    }
    return [
        str(node.value)
        for node in nodes
        if isinstance(node, ast.Constant) and (node not in docstrings or node in helps)
    ]


def find_missing_pages(files):
    """Return the pages that these files can print and that the packages lack, each with the name of its file."""
    pages = (str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md"))
    shipped_pages = {page for page in pages if not page.startswith(DEVELOPER_PARTS)}
    missing = []
    for name, content in files:
        text = content.decode(errors="replace").replace("\\-", "-")  # Man pages escape hyphens.
        if name.endswith(".py") and set(PAGE_PATTERN.findall(text)) - shipped_pages:
            text = "\n".join(find_printable_texts(content))
        missing += [(name, page) for page in PAGE_PATTERN.findall(text) if page not in shipped_pages]
    return missing


@pytest.mark.parametrize(
    ("source", "is_printed"),
    [
        ('"""See docs/dev/engine.md."""  # docs/dev/engine.md', False),
        ('print(f"{error}: see docs/dev/engine.md")', True),
        ('@click.command()\ndef run():\n    """See docs/decisions/0970."""', True),
    ],
)
def test_messages_and_help_count_as_printed_but_comments_do_not(source, is_printed):
    assert bool(find_missing_pages([("module.py", source.encode())])) == is_printed


def test_each_page_that_the_program_prints_is_shipped():
    paths = [path for directory in PRODUCT_DIRECTORIES for path in (REPO_ROOT / directory).rglob("*")]
    files = [(str(path), path.read_bytes()) for path in paths if path.is_file() and "__pycache__" not in path.parts]
    assert find_missing_pages(files) == []
