"""`quorate apply --export`: the document that describes the running cluster, to begin with."""

from __future__ import annotations

import tomlkit

from quorate.model.cib import Cib
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.text import text_of

from ..shell.configuration import HIDDEN_DEFAULT, is_hidden
from ..shell.language.kinds import listed, objects
from ..shell.language.render import Rendering, is_xml, render
from ..shell.structure import detached
from . import operator_state
from .resources import is_the_clusters


def document_of(agreed: Agreed | None, cib: Cib) -> str:
    """The document that describes a cluster, without what the cluster writes itself, and without standby, maintenance and the like. Secrets
    are hidden: as they stand there, they keep their values in this cluster."""
    configuration = operator_state.without_it(cib).configuration
    for pair in configuration.findall("crm_config/cluster_property_set/nvpair"):
        if is_the_clusters(pair):
            detached(pair)
    how = Rendering(
        hidden=lambda name: is_hidden(name, HIDDEN_DEFAULT),
        referenced={each.get("id-ref") or "" for each in configuration.iterfind(".//*[@id-ref]")},
        nodes=[node.get("uname") or "" for node in configuration.iterfind("nodes/node")],
    )
    found = [each for each in listed(objects(configuration)) if each.keyword not in ("node", "property") or len(each.element)]
    texts = [(each.element, render(each, how)) for each in found]
    whole = {element for element, text in texts if is_xml(text)}  # with the resources in it
    crm = "".join(f"{text}\n" for element, text in texts if whole.isdisjoint(element.iterancestors())).replace("\\\n\t", "\\\n    ")
    value = f"'''\n{crm}'''" if "'''" not in crm else tomlkit.string(crm).as_string()
    settings = "" if agreed is None else f"{text_of(agreed)}\n"
    return f"{settings}[resources]\ncrm = {value}\n"
