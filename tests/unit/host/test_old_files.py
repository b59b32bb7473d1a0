"""Files written by commit b1b848a can still be read: key file, quorum disk, lock store and alert journal.

That commit's code made the samples. `test_old_state` covers its state directory.
"""

from __future__ import annotations

import base64
import bz2
import zlib
from pathlib import Path

import pytest

from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.core.arbitration import disk_format as form
from quorate.host import keys
from quorate.host.alerts.journal import AlertJournal
from quorate.host.disk.access import open_disk
from quorate.model import alerts

SAMPLES = {
    "authkey": (
        "c-jH^00#d;T4*^jL0KkKSqHYUGXMY$-+%xRNCkQFKmYz<FaQ4VFaWyS6#$G8fB>3lfJ`T+s$w%jp)eYlm}r=2CXF7Rpd(EhX@pe#hNDwz4Fd@E00YtuGHB7E<{vB80-#"
        "ddbUq$#Q37#I=@q>RVXVt0J<^t8mO||PQA15xo4aT;<X)9uh6z=7*>H@+NR1Kw(Y;o8^?RHt%p`I>D9fgKfRGnIhVl5M7ZV^5BdRe2kqEW_mQ2|sWAw7^xFr};M*ipnA"
        "CsTf&bmS_nOxzwfuxgci3seOX^cb&7K8{Tic1=8BEe<pIA|zP0CFzmig2MI4{c&*2A*qR"
    ),
    "disk": (
        "c-lpcdpOez7{^!BoGz;^(v2lVw$ZVcR^}2v4n>O1Hb$EJr5t9COETw_=ANy|rQ}j08d0XvcwAD5mW2|bln{$-DXBy4Jm>qo@ALV-e|+DsrK|q|qeB#3X9^0z3<v2s{P-"
        "#9FMR$n)bRhc%<n&>Vh95CQ_Nq0LKOu0gO*3375Pi6@Y}X22oi&qM<K8U2((h+u~-F{a?4SLAWJ1m3h%FY?!S~<j)MN{T`D3JI#}7=&EssfUwu)gf{E5?8$kfGyt!0Iu"
        ">)2&Aiq06z!T^AKdnY^fKEpTJ(lCn{6=gZZ!W>g(FxCcCJEr^+H)W|(J93oZ55lH#atxE_m=!z=V2}Fgm1%Y!v=PqYQ-+VAHG#9X<>o3%q(R(TJvwygs1=fwMI525g0@"
        "dkGUYLRdkDEr@^)KHLX)Z+H?6yv-zQ^cLGE0eGy7*Kx-#_eZ5%JSduxL4TB?XSu9KCiNjo&)(nWPW6OfW;YfgK%LV}Wt_M%`pFIX&J#i_CIAdGlRQ>_XKA}2ses9sS+l"
        "LvL>|>3{ExUT!0S`7vcpcnA-B`JH)k?2L9oE{yLrMVPMkUem7Ta#6Sh!8;V^_-x{3sn5LJ2EH9)(QYr;oI2$r#6BI-T~ON`A`oa`8*bY6g@(yczW1s31@y_A9;2hSB8B"
        "GHRxu;Tu5d=5t6vvVGv7C5hdP9=7*Y_p!Php2**Oor=&34G89T&}(cD*<`?SVQM}?`JCY)a?VF?SN515;>gAhJx+ohVU&!0-CKEDMI#wE!rPk&-M($+T6CznIg&8zVqN"
        "OfKXx9rnau3E_2ISk^$;g5qjC5u(N5e=8a4UqNsn1lZ;MDSr2k1kOU|^LJ%rXD=cm0mCnFwN5Ys24-%W0R8#8tk4$t*euW0Yqdkvm&BgtOaJTf{O+l!vIYa#<mt&8{v_"
        "0}dL$KTg;JqK_fCJ%nTq9&u>-QPtyO&bE|2Wu?!`PA&mcx-U9@2I2-<rbMy5}SS?jhg4|22(Y76WDhrwFp~nyxy+hIG&MgTpf?<XF*X_C#a(-xs5ESvwAbIs$Ubg4s8+"
        "H!8zT0pX4hv*`;c6iV)1^JYh!l&odXYtZG>stfS~%#7CN@q{ANz!4X&ZZdA3^0p1?nugZOC;JMICsX7*?^Xed_v8kNrv4&9>;@bOg`N6JwUqY@rRo`<bF=mX!f~gpt+f"
        "iw2b-!M&p*_R4`$D7K)%CYqD|dI}cZ7PkwLmCEv`ffd;@mrujLmq|0@->;mRqWPy#blyhaKC}rEYOzi`=w;SPm?(n!5!@J}ndvu?y@+H>GEf@X&0-&ad%eG^O6;oqx}?"
        "yJx+*a{hR>a^~!nILd-6$q1$@jnKp^ua5LaSZ2R(DEjC%^u<Mbr4th*@p8A~v(^TF8|}YgZ$UK0F`FvW_;oC3U3gPv^5puAC+5*a`q@IpI3cAOBi*FmTRn`+B}{yi_7^"
        "*KBZo{xbUc|k+jH;&RjP64WlReAOF6V`>?|r5J<(GUKT?@w%x8zk=A6$794L$mi|qv8D+otH+G;3<=>-u4J=ceUrIgHjOtJA~9T>I=mEK?BrX~=1k5hVNg!YobveNLh*"
        "v?w{qL8+QLGuEhpvf9lA(*xXniPhJJ_CKD+2^SRo;P{VeE*zRZNm@c?lHI%{DR>s6ngBiqE-YEHYCPtX=5(3x#4k!CW$b$ho#qo5l<pY0tR%a?#BcrRrXd*H%^!v!v%q"
        "oGH0{e+5}0&d{`H1fQWBhEIw}B<xt_c@5rayVW(&x=bxovg7ExPYB#(sLR|fFUfo^e(kLwtG4=SG*;?6&bvQV;xUocaK9g%?r1iCoY*f)(aWeBk_UNw2^i{2q<E<G-r!"
        "}0{4SaL(s$;af+`R8O(;?Yi<ufSJE;@^Pxm$$a7h@@>e16~1p!bMRb*FJ{s^}!{#@6q{HK|Q)lKo|ydu1BzINzyFX^GVN!5}js-=Y7;4SG;B9JZOqsPyTvFM<gKdwgn$"
        "qR(L&L!yLaYI~i{0Tu%(KVKW@Vt4CdRsrxEi&YVwvEnTbN`D(RSjU{ovVkUnoggp9&FAab`c3EJ$#dZRe*yMM_Qn"
    ),
    "locks.sqlite": (
        "c-jH%0Tcd0T4*^jL0KkKS+s2kO8@~5|Ns8?>Zss%f8c)a{^-B&-^8du08kJifFJ+>$N&UDAP6u4dQ_Sknj=)tL}(M#)6~e*5PFYOCPAiwpc-ffKs3pd(HMkL8Z-?IjWh"
        "rN000^Q00000^#DpBqI!CXk)SjHGynj|0004_)X)F`=QsF44>dnN-9mKO3j`4ao~V+(BBJRku?$2+CpEV2SUXblyws(XmAj7G1(K(yp_!rVku-vt2ooo@QG6QC`B7r+l"
        "fZeWN`5u+Er_V)%h#HOVaDX*CEQk03R|X{Kui;~ZC<^pt8L?Y1E~<AslGUrx<gp;iigb9e=LcNL5f3b2XA)QdX$A*fee;S4sNAVS(UnL#5x+O1;OGR76kpD0FdCA4hMJ"
        "y4ssx281jHHQb-)cV0J)w3JL{4DiIAMmK|hciRbN9ssh%J9!mxU!GK6LRB;3lfqy#fF!(wz;dsb>cY@aMnKw=_GC&@zRD~*=&*AroArau!iy!oc;Z_us5>=pWzah9_nA"
        "kv)2-1@!k~>8j(+&}^kOZ7gvBV3=04T5pAyHV#4GbkE906n|XiQ?r!-(`G29hy?Er}ViqM8z8p}P2`Tq+p;!X)1r2;?#mjsc86#oUoj6eKMhLK49D!q1K"
    ),
    "alerts.journal": (
        "c-jHw02=>7T4*^jL0KkKSqGD8%K!iZ%l&%*FpvNUuP^_gToNz<SL6VIU<E)3FaWz)R5Snp0009((W61CX!RkcOa#F(FlZ5pfP+)gCP|~w28|6g&}cLb4H_=`gJ>#M#n}"
        "NtPI<Jl(#ge@3Yp>&g3bqWi%5H0NIhwoDvxlb355*0NE{dD0m$OF*`>wDhdUrfXd)IMkxKwzOVSK3ig1n|@!GJkVub{+%7QTUnVVXqHN+!<Payyn=-co-N7yw$x@ROKn"
        "+T@tDe^J!x*m~%_yPsDZ>WWgrTksV6yZWZ9!;k#0xMn`"
    ),
}


@pytest.fixture
def written(tmp_path: Path) -> Path:
    for name, text in SAMPLES.items():
        (tmp_path / name).write_bytes(bz2.decompress(zlib.decompress(base64.b85decode(text))))
        (tmp_path / name).chmod(0o600)
    return tmp_path


def test_keys(written: Path) -> None:
    assert [(key.epoch, key.secret) for key in keys.load_keys(written / "authkey")] == [
        (2, bytes(range(32))),
        (1, bytes(range(32, 64))),
    ]


def test_a_quorum_disk(written: Path) -> None:
    disk = open_disk(written / "disk", "web", (form.derive_key(bytes(range(32))),))
    first, second = disk.read_records()
    letter = disk.read_letter(1)
    disk.file.close()
    assert disk.header.nodes[:2] == (1, 2)
    assert isinstance(first, form.Record) and (first.node_id, first.sequence, first.view_bitmap) == (1, 7, 3)
    assert isinstance(second, form.Record) and (second.node_id, second.sequence) == (2, 0)
    assert isinstance(letter, form.Letter) and (letter.how, letter.by, letter.cause) == ("off", 1, "lost")


def test_a_lock_store(written: Path) -> None:
    store = SqliteStore(written)
    loaded = store.load()
    store.close()
    assert [(lock.name, lock.owner, lock.token, lock.lease_ms, lock.epoch, lock.lineage) for lock in loaded.locks] == [
        ("web", "n1", 12, 8000, 3, 2)
    ]
    assert [(lock.name, lock.owner, lock.token) for lock in loaded.plain_locks] == [("backup", "x", 13)]


def test_an_alerts_journal(written: Path) -> None:
    (written / "run").mkdir()
    messages: list[object] = []
    journal = AlertJournal(written / "run", written, lambda *said: messages.append(said))
    queued, done = journal.load()
    assert isinstance(queued, alerts.AlertQueued) and (queued.event.values["desc"], queued.destinations) == (
        "lost",
        (("mail", "duty"),),
    )
    assert isinstance(done, alerts.AlertDone) and (done.sequence, done.recipient) == (1, "duty")
    assert messages == []
