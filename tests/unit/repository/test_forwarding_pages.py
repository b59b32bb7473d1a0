"""Each page that a released program names is in the site. test_package_content.py finds the same pages in the packages."""

import re
import subprocess

import pytest
from mkdocs.config import load_config
from mkdocs.structure.files import get_files

from packages.forwarding_pages import MOVED_PAGES, format_pages
from tests import REPO_ROOT

DOCS = REPO_ROOT / "docs"
RELEASES = ("b1b848a", "8512d10f", "f90bde2e", "cea87e147")
PAGE_PATTERN = r"(docs|doc/quorate)/([A-Za-z0-9/._-]+\.md)"
# Only comments and docstrings of the releases name these pages.
UNPRINTED_PAGES = {"engine.md", "extending.md", "simulation.md", "decisions/0020-one-grammar-for-all-cib-schemas.md"}
# Messages, help texts and unit files of released builds name these pages.
RELEASED_PAGES = """
    SECURITY access alerts apply bundles commands compatibility configuration corosync doctor fencing gfs2 group-api
    install keepalived keepalived-import lock-service migration operations patroni quorum-disk remote split-brain store
    update upgrade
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
    assert [path for path in paths if not (DOCS / path).is_file() or path.startswith(("dev/", "decisions/"))] == []


@pytest.mark.parametrize("release", RELEASES)
def test_each_page_that_a_release_names_exists(release, site_files):
    if subprocess.run(["git", "cat-file", "-e", release], cwd=REPO_ROOT, capture_output=True).returncode:
        pytest.skip(f"the history of this checkout has no commit {release}: git fetch --unshallow")
    command = ["git", "grep", "-hE", PAGE_PATTERN, release, "--", "src", "agents", "scripts", "share", "systemd"]
    lines = subprocess.check_output(command, cwd=REPO_ROOT, text=True)
    assert {page for _, page in re.findall(PAGE_PATTERN, lines)} - UNPRINTED_PAGES - set(site_files) == set()
