"""Each page that this or a released program prints is a page for users, or forwards to one.

test_package_content.py finds the same pages in the packages.
"""

import ast
import io
import re
import subprocess
import tarfile

import pytest
from mkdocs.config import load_config
from mkdocs.structure.files import get_files

from packages.forwarding_pages import MOVED_PAGES, format_pages
from tests import REPO_ROOT

DOCS = REPO_ROOT / "docs"
RELEASES = ("b1b848a", "8512d10f", "f90bde2e", "cea87e147", "25be449b0", "c1dfdbae3")
PRODUCT_DIRECTORIES = ("src", "agents", "scripts", "share", "systemd")
DEVELOPER_PARTS = ("dev/", "decisions/")
PAGE_PATTERN = re.compile(r"(?:docs|doc/quorate)/([\w/.-]+\.md|decisions/\d+)")
# Messages, help texts, unit files and changelogs of released builds name these pages.
RELEASED_PAGES = """
    SECURITY access alerts apply bundles commands compatibility configuration corosync doctor fencing gfs2 group-api
    install keepalived keepalived-import lock-service migration operations patroni quorum-disk remote split-brain store
    update upgrade operate/upgrade-0.1
""".split()


@pytest.fixture(scope="module")
def site_files():
    config = load_config(str(REPO_ROOT / "mkdocs.yml"))
    return config.plugins.on_files(get_files(config), config=config).src_uris


def test_the_site_has_the_forwarding_pages_and_the_checkout_has_none(site_files):
    assert {f"{name}.md": site_files[f"{name}.md"].content_string for name in RELEASED_PAGES} == format_pages()
    assert [page.name for page in DOCS.glob("*.md")] == ["README.md"]


def test_each_former_page_forwards_to_pages_for_users():
    assert all(MOVED_PAGES.values())
    paths = [path for targets in MOVED_PAGES.values() for path in targets]
    assert [path for path in paths if not (DOCS / path).is_file() or path.startswith(DEVELOPER_PARTS)] == []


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


def find_missing_pages(files, site_files):
    """Return the pages that these files can print and that the packages lack, each with the name of its file."""
    shipped_pages = {page for page in site_files if not page.startswith(DEVELOPER_PARTS)}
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
def test_messages_and_help_count_as_printed_but_comments_do_not(source, is_printed, site_files):
    assert bool(find_missing_pages([("module.py", source.encode())], site_files)) == is_printed


def test_each_page_that_the_program_prints_is_shipped(site_files):
    paths = [path for directory in PRODUCT_DIRECTORIES for path in (REPO_ROOT / directory).rglob("*")]
    files = [(str(path), path.read_bytes()) for path in paths if path.is_file() and "__pycache__" not in path.parts]
    assert find_missing_pages(files, site_files) == []


@pytest.mark.parametrize("release", RELEASES)
def test_each_page_that_a_release_prints_is_shipped(release, site_files):
    if subprocess.run(["git", "cat-file", "-e", release], cwd=REPO_ROOT, capture_output=True).returncode:
        pytest.skip(f"the history of this checkout has no commit {release}: git fetch --unshallow")
    command = ["git", "ls-tree", "--name-only", release, "--", *PRODUCT_DIRECTORIES]
    directories = subprocess.check_output(command, cwd=REPO_ROOT, text=True).split()
    output = subprocess.check_output(["git", "archive", release, *directories], cwd=REPO_ROOT)
    with tarfile.open(fileobj=io.BytesIO(output)) as archive:
        files = [(member.name, archive.extractfile(member).read()) for member in archive if member.isfile()]
    assert find_missing_pages(files, site_files) == []
