"""The configuration is shown as services and rules."""

from __future__ import annotations

import pytest
from lxml import etree, html

from quorate.console.reading.constraint_sentences import describe_constraint
from quorate.model.words import can_localize, in_words
from tests.console.outages import ReplyCluster
from tests.console.stories import CONFIGURED

from .pages_helpers import page

NAMES = ("a", "b", "c")
PING = '<expression attribute="ping" operation="not_defined"/><expression attribute="ping" operation="lte" value="0"/>'
CHAIN = '<resource_ref id="a"/><resource_ref id="b"/><resource_ref id="c"/>'
SENTENCES = {
    '<rsc_location rsc="a" node="n1" score="INFINITY" role="Started"/>': "a runs on n1 whenever it can",
    '<rsc_location rsc="a" node="n1" score="-INFINITY" role="Master"/>': "a (promoted) never runs on n1",
    '<rsc_location rsc="a" node="n1" score="-5"/>': "a avoids n1 (score -5)",
    f'<rsc_location rsc="a"><rule score="-INFINITY" boolean-op="or">{PING}</rule></rsc_location>': (
        "a never runs on a node where ping is not set or ping is at most 0"
    ),
    '<rsc_colocation rsc="a" with-rsc="b" score="-INFINITY"/>': "a never runs where b runs",
    '<rsc_colocation rsc="a" with-rsc="b" score="7"/>': "a prefers to run where b runs (score 7)",
    '<rsc_order first="a" then="b" first-action="promote" symmetrical="false"/>': (
        "b is promoted only after a has been promoted"
    ),
    '<rsc_order first="a" then="b" score="0" symmetrical="false"/>': (
        "If both are due at once, b is started after a has been started"
    ),
    f"<rsc_order><resource_set>{CHAIN}</resource_set></rsc_order>": (
        "a, b and c start in this order, and each needs the one before it; they stop in reverse order"
    ),
    '<rsc_ticket rsc="a" ticket="t"/>': "a runs only while this cluster holds the ticket t",
}


@pytest.mark.parametrize(("xml", "sentence"), SENTENCES.items())
def test_a_constraint_is_a_sentence(xml: str, sentence: str) -> None:
    text = describe_constraint(etree.fromstring(xml), NAMES)
    assert text is not None and text.text == sentence
    assert can_localize(text.localized_text, "chinese") and in_words(text.localized_text, "chinese") != sentence


@pytest.mark.parametrize(
    "xml",
    [
        '<rsc_location rsc="a" node="n1" score="0"/>',
        '<rsc_location rsc="a" node="n1"/>',
        '<rsc_location rsc="a" node="n1" score="5" resource-discovery="exclusive"/>',
        '<rsc_location rsc="a" node="n1" score="5" role="Unpromoted"/>',
        '<rsc_location rsc="a-tag" node="n1" score="5"/>',
        '<rsc_location rsc-pattern="a.*" node="n1" score="5"/>',
        f'<rsc_location rsc="a"><rule score-attribute="ping">{PING}</rule></rsc_location>',
        f'<rsc_location rsc="a"><rule score="5"><rule>{PING}</rule></rule></rsc_location>',
        f'<rsc_location rsc="a"><rule score="5">{PING}</rule><rule score="6">{PING}</rule></rsc_location>',
        '<rsc_colocation rsc="a" with-rsc="b" score="INFINITY" node-attribute="site"/>',
        '<rsc_colocation rsc="a" with-rsc="b" score="INFINITY"><lifetime/></rsc_colocation>',
        '<rsc_order first="a" then="b" kind="Serialize"/>',
        '<rsc_order first="a" then="b" first-action="stop" then-action="start"/>',
        f'<rsc_order><resource_set sequential="false">{CHAIN}</resource_set></rsc_order>',
        '<rsc_ticket rsc="a" ticket="t" loss-policy="freeze"/>',
    ],
)
def test_no_sentence_leaves_something_out(xml: str) -> None:
    assert describe_constraint(etree.fromstring(xml), NAMES) is None


def test_members_stand_under_their_group_and_rules_are_sentences_or_text() -> None:
    tree = page(ReplyCluster(CONFIGURED), "/configuration")
    cards = tree.xpath("//*[@aria-labelledby='resources']/ul/li")
    assert [(card.xpath("a//strong/text()"), card.xpath("ol//strong/text()")) for card in cards] == [
        (["web"], ["vip", "server"]),
        (["database"], ["pg"]),
    ]
    assert "primitive server systemd:nginx" in cards[0].findtext("details/pre")
    rules = {row.get("href").rpartition("/")[2]: row[0][0] for row in tree.xpath("//*[@class='rules']//a")}
    assert rules["web-with-database"].text == "web runs only where database (promoted) runs"
    assert rules["until-june"].tag == "code" and "2030-06-01" in rules["until-june"].text
    assert tree.xpath("//*[@aria-labelledby='devices']//strong/text()") == ["power"]
    assert b"s3cret" not in html.tostring(tree)
