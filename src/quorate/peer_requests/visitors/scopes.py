"""What a visitor of the console may ask the manager: no more than his session or token permits, whoever speaks for him.

His rights by the access lists are the manager's to judge. `read` asks for the status only. `operate` may do what the console's buttons do:
the same functions that judge access lists compare a change of the configuration with `OPERATING`. The console itself may look, without the
secrets of the configuration, and hand on the signed answers to alerts.
"""

from __future__ import annotations

from typing import Final

from lxml import etree

from quorate.core.access import changes
from quorate.model import entries
from quorate.model.cib import Cib, CibError, acl, parse_fragment
from quorate.model.messages import protocol
from quorate.model.messages.visits import Judged
from quorate.model.reports import ExitCode

OWN: Final = (protocol.StatusQuery, protocol.Subscribe, protocol.AnswerGiven, protocol.AnswerQuery)  # answers have their own signature
_FOLLOWING: Final = (protocol.Fate, protocol.WaitIdle)  # what was begun
_WORDS: Final = (protocol.ClearHistory, protocol.FenceAsked, protocol.FenceConfirmed, protocol.TakeoverAsked)
_ATTRIBUTES: Final = ("standby", "maintenance")
BY_LINK: Final = ("now", "no")  # answers of who came by the link of an alert
OPERATING: Final = (
    "//nodes/node/instance_attributes/nvpair[@name='standby']",
    "//nodes/node/instance_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='is-managed']",
    "//resources//meta_attributes/nvpair[@name='target-role']",
    "//crm_config/cluster_property_set/nvpair[@name='maintenance-mode']",
    "//constraints/rsc_location[starts-with(@id,'cli-')]",
)
_WHO = "visitor"


def refuses(who: Judged, node: str, request: protocol.Request) -> str:
    """Why the scope does not permit it; "" if it does. `node`: about which a link of an alert may give the answer."""
    if isinstance(request, _FOLLOWING):
        return ""
    if who.incident:
        if isinstance(request, protocol.TakeoverAsked) and request.node == node and request.word in BY_LINK:
            return ""
        return f"This link shows the incident {who.incident} and nothing else"
    if isinstance(request, protocol.StatusQuery):
        return ""
    is_patch = isinstance(request, protocol.CibChange) and request.kind == "patch" and not request.forced
    if not is_patch and not isinstance(request, (*_WORDS, protocol.AttributeSet)):
        return f"The console never asks for this ({type(request).__name__})"
    if who.scope == "read" or (who.scope == "operate" and not _is_operating(request)):
        return f"This needs a wider scope, and yours is {who.scope}"
    return ""


def _is_operating(request: protocol.Request) -> bool:
    """A patch is looked at with the document for which it is (`exceeds`)."""
    return not isinstance(request, protocol.AttributeSet) or (request.name in _ATTRIBUTES and not request.pattern)


def exceeds(document: bytes, patch: bytes, now: int) -> tuple[int, str]:
    """Exit code and reason if a patch does more than to operate; (0, "") if not. It has to be for this very document, as the manager will
    see to it that it is for its own."""
    cib = Cib.parse(document)
    try:
        source = parse_fragment(patch).find("version/source")
    except CibError as error:
        return ExitCode.DATAERR, f"This is no patch: {error}"
    if source is None or any(source.get(name) != cib.root.get(name) for name in ("admin_epoch", "epoch")):
        return ExitCode.OLD, "The configuration has changed since"
    _with_lists(cib)
    if not acl.is_restricted(cib, _WHO, now):
        return ExitCode.SOFTWARE, "The scope operate cannot be judged with these options"
    request = protocol.CibChange(serial=0, request="", kind="patch", xml=patch)
    entry = entries.Change(request="", origin="", client="console", user=_WHO, kind="patch", xml=patch, at=now)
    found = changes.refusal(cib, request, _WHO, (), now) or changes.settled(cib, entry)
    if isinstance(found, changes.Refusal) and found.rc:
        return ExitCode.INSUFFICIENT_PRIV, "This changes more of the configuration than the scope operate permits"
    return 0, ""


def _with_lists(cib: Cib) -> None:
    """The document with `OPERATING` as its only access lists, and these switched on."""
    configuration = cib.configuration
    for former in configuration.findall("acls"):
        configuration.remove(former)
    acls = etree.SubElement(configuration, "acls")
    role = etree.SubElement(acls, "acl_role", id="visitor-operate")
    etree.SubElement(role, "acl_permission", id="visitor-read", kind="read", xpath="/cib")
    for place, xpath in enumerate(OPERATING):
        etree.SubElement(role, "acl_permission", id=f"visitor-{place}", kind="write", xpath=xpath)
    etree.SubElement(etree.SubElement(acls, "acl_target", id=_WHO), "role", id="visitor-operate")
    options = configuration.find("crm_config")
    if options is None:
        options = etree.SubElement(configuration, "crm_config")
    for pair in options.iter("nvpair"):
        if pair.get("name") == "enable-acl":
            pair.set("value", "true")
    added = etree.SubElement(options, "cluster_property_set", id="visitor-options")
    etree.SubElement(added, "nvpair", id="visitor-enable-acl", name="enable-acl", value="true")
