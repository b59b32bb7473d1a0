"""The manual as a whole: its links, its words, its figures and its Chinese pages.

`make manual` checks the links and anchors inside docs/, and that each page is in the navigation.
"""

import re

import pytest
from markdown.extensions.toc import slugify_unicode

from tests import REPO_ROOT
from tests.machines.nemesis.recipes import documented_outcomes

DOCS = REPO_ROOT / "docs"
USER_PARTS = ("start", "safety", "recipes", "setup", "operate", "troubleshoot", "concepts", "reference")
USER_PAGES = sorted(page for part in USER_PARTS for page in (DOCS / part).glob("*.md"))
FRONT_PAGES = [REPO_ROOT / name for name in ("README.md", "README.zh-CN.md", "CHANGELOG.md", "docs/README.md")]
CHINESE_PAGES = [page for page in (*FRONT_PAGES, *USER_PAGES) if page.name.endswith(".zh-CN.md")]
BLOCK = re.compile(r"^( *)```\w*\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
CODE = re.compile(r"`[^`\n]+`")
LINK = re.compile(r'(?:\]\(|src=")(?!\w+:)([^)"#\s]*)(?:#([^)\s]+))?')
PRIVATE_WORDS = re.compile(
    r"\b(head start|power switch(es)?|floating address(es)?|time-outs?|folders?|processor time|network cards?|anew"
    r"|mend(s|ed)?|laborator(y|ies)|planted bugs?|defences?|telephones?|access lists?|embedded engine|is away|courier)\b",
    re.IGNORECASE,
)
DIARY = re.compile(
    r"\b(at a load of|\(load \d|(slow|fast) machine|in (one|the \w+) run\b|(?-i:Once,)|(earlier|older) versions?\b)",
    re.IGNORECASE,
)


def name_page(page):
    return str(page.relative_to(REPO_ROOT))


def read_prose(page):
    return CODE.sub("", BLOCK.sub("", page.read_text()))


def find_links(page):
    """Return the target file and the anchor of each link to a file in the checkout."""
    return [((page.parent / (path or page.name)).resolve(), anchor) for path, anchor in LINK.findall(read_prose(page))]


def find_anchors(page):
    headings = re.findall(r"^#+ (.*)$", BLOCK.sub("", page.read_text()), re.MULTILINE)
    return {slugify_unicode(heading, "-") for heading in headings}


def find_commands(page):
    """Return the lines of the page's code blocks without their comments, which are translated."""
    lines = [line for _, block in BLOCK.findall(page.read_text()) for line in block.splitlines()]
    return [re.sub(r"(^|\s+)# .*", "", line) for line in lines]


@pytest.mark.parametrize("page", FRONT_PAGES, ids=name_page)
def test_the_links_of_the_front_pages_lead_somewhere(page):
    links = find_links(page)
    assert links
    assert [link for link in links if not link[0].exists() or link[1] and link[1] not in find_anchors(link[0])] == []


def test_each_page_is_two_clicks_from_the_readme():
    assert DOCS / "README.md" in {target for target, _ in find_links(REPO_ROOT / "README.md")}
    assert set(USER_PAGES) - {target for target, _ in find_links(DOCS / "README.md")} == set()


@pytest.mark.parametrize("words", [PRIVATE_WORDS, DIARY], ids=["private words", "diary"])
def test_user_pages_use_the_fields_words_and_keep_no_diary(words):
    pages = (*FRONT_PAGES, *USER_PAGES)
    assert [(name_page(page), match[0]) for page in pages for match in words.finditer(read_prose(page))] == []


@pytest.mark.parametrize("name", ["README.md", "README.zh-CN.md"])
def test_the_readmes_figures_are_those_of_the_manual(name):
    figures = (DOCS / "reference/figures.md").read_text()
    quoted = re.findall(r"(\d+\.\d+) s\b|(\d+ MB)", (REPO_ROOT / name).read_text())
    assert len(quoted) >= 8
    assert [figure for figure in map("".join, quoted) if f"| {figure} " not in figures] == []


def test_both_readmes_have_the_same_figures():
    english, chinese = (re.findall(r"\**\d+\.\d+ s\b", page.read_text()) for page in FRONT_PAGES[:2])
    assert chinese == english


def test_the_readme_the_tutorial_and_the_glossary_are_translated():
    assert {page.name.partition(".")[0] for page in CHINESE_PAGES} == {"README", "tutorial", "glossary"}


@pytest.mark.parametrize("page", CHINESE_PAGES, ids=name_page)
def test_a_chinese_page_has_the_commands_of_the_english_one(page):
    chinese, english = find_commands(page), find_commands(page.with_name(page.name.replace(".zh-CN", "")))
    if page.parent.name == "troubleshoot":  # It has only the common cases.
        english = [line for line in dict.fromkeys(english) if line in chinese]
    assert chinese == english


def test_the_outcomes_of_the_protections_are_those_of_the_generated_table():
    section = (DOCS / "setup/protection.md").read_text().partition("## Which node runs")[2].partition("\n## ")[0]
    rows = re.findall(r"(?m)^\| .*? \| (.*) \|$", section.replace("keeps running", "no failover"))[1:]
    recipes = ("fencing", "lock", "lock-watchdog", "lock-lapse", "disk-lapse")
    outcomes = [[cell.partition(",")[0] for cell in documented_outcomes()[name].values()][1:6] for name in recipes]
    assert [row.split(" | ") for row in rows] == outcomes  # The page leaves out the times.


def test_both_glossaries_have_the_same_terms():
    english, chinese = (
        re.findall(r"\| (\[.*?\]\(.*?\)) \|", (DOCS / "concepts" / name).read_text())
        for name in ("glossary.md", "glossary.zh-CN.md")
    )
    assert english
    assert chinese == english
