"""A state directory in format version 1 (commit b1b848a) loads completely."""

from __future__ import annotations

import base64
import zlib
from pathlib import Path

from quorate.core.replication.stored import replay_journal
from quorate.host.manager.storage import StateStorage
from quorate.model.entries import Position

VERSION_1 = {
    "cib-1.xml": (
        "c-oy(%Z}q95WLS<u-u*akvLciIn94qxM?S74R`@(CV#(8>`2jQPkVx*A5>NM8O*>S*nUKnmVkZ4Bzd!|+FixjT}?)-"
        "gvFOhH_2xOXw`2FMYHQT!`TD9o;Y)h?Uy-cMk?k^X=_}+#Y=uUgLk93E<q*Z9YOkVecE5n&TEY8!Hkx?=4^4wqU5gT6yI+N0i$06"
        "<m()aHObu9f-"
        "f96gGojD+{4J(9Q@sA43ghag*1>f&eCJ1mY<8Yk7w7nc0?tnpo~i~M}ClviJaL8_8I(xCL_53R`L`U<k?Wl@NO~=N&OV;R`R^}Z("
        "qN|{}i(|iO~D`)uN{csV_P6Gp;%$C+dMpK}}PU(`Zfs3LsT^MwD5sN}q_lz(C{AAbax8^9PJ8-UhWgMBruHo;K|AasE{l?9bvu-l"
        "o;WE4mlADyy_6qLvNIrl~8^%{YzUvMSl|$eYzxM;33YKDM$w2&L*n2SPM3boB@)0oV$0?1ol!WqCMtO6Uqo6nbcCs5G8xXva<+p;"
        "E|-;_~qq#3KQ`"
    ),
    "journal-1": (
        "c-mb~yGjE=6g3env=sYgNH4KdvVxEw5I-PHW^b|==drnSCyz>PEY#Y{Le_Po;zvl(-"
        "Vg8>?EC;nlFHK@IGoogIFbzQwIv!WUSIL%+4=3!<mdkQ>$=n2?j7tz?c<+kt5v?-"
        "HTU`QWTW+YA+Ek}DxMWkt6bV4%n3#TJeSn29pMmdY4>WS5iCC`?90rct%3)t$T_Y~(Pp(Gh^OWr6r;1x1l|Qw;2)=j<oxYnYV>=z"
        "QxF<t97BRxDs)VUL}}@LDx4aKq#!rO3@8;jNaB9%6v^MURCI$eGqHR4Dz$c#-g0kI4_sWy7Nz9IF9rr<^8"
    ),
    "promise": (
        "c-jTQK@!3s3;@8puiy!7NFW?|OcK(HQ^BG7e|JA?zWeR1Qn>nXIlabk`tT*+K1bcdYyQ@ds{-"
        "%gehN^kXl0YA47o8jKT_7xydau3+5jL4k~xtn7u9G4n;(S6oK>73fBBsxO8"
    ),
}


def test_the_state_of_version_1_is_loaded(tmp_path: Path) -> None:
    for name, text in VERSION_1.items():
        (tmp_path / name).write_bytes(zlib.decompress(base64.b85decode(text)))
    storage = StateStorage(tmp_path)
    stored = storage.load()
    storage.close()
    assert (stored.promised_epoch, stored.position, stored.damage_report) == (5, Position(3, 11), "")
    assert stored.cib is not None
    replayed = replay_journal(stored.cib, stored.journal)
    assert not replayed.problem
    assert replayed.cib.configuration.xpath("resources/primitive/@id") == ["web", "late"]
    # The status was volatile in that version, so no node is remembered as running anything.
    assert len(replayed.cib.status) == 0
