"""Reasons for refusing a configuration change, and errors in a CIB document. Most problems are followed by their
remedy.

The replicated log records the text of a refusal, so most of these texts are stored and must never change
(tests/golden/messages/stored.txt). In them, "stand in" means "appear inside", and "beside" means "together with". Some
begin with Pacemaker's wording, such as "No such device or address" for an element that does not exist. Format specs
such as {names:row} are explained in `model.words`.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-kind": "unknown operation {kind!r}; one of {kinds:row}",  # {kind} is a CIB operation, such as erase
    "needs-xml": "{kind} needs XML",
    "not-possible": "{kind} is not possible: {problem}",
    "denied": "Permission denied: {reason}",
    "older": "Update was older than existing configuration: it says {offered}, the configuration is at {present}",
    "epoch-full": "epoch is {epoch} and cannot grow: raise admin_epoch and set epoch to 0",
    "invalid": "Update does not conform to the configured schema: {problem}",
    "invalid-and-more": "Update does not conform to the configured schema: {problem} (and {more} more)",
    # the <configuration> element is missing
    "bare": "Update does not conform to the configured schema: <cib> has no <configuration>",
    "no-section": "unknown section {section!r}; one of {sections:row}",
    "section-absent": "No such device or address: there is no <{section}> section",
    "section-not-given": "No such device or address: the given CIB has no section {section!r}",
    "absent": "No such device or address: {element} is not in the configuration",
    "no-match": "No such device or address: nothing matches {xpath}",
    "no-xpath": "the XPath {xpath!r} cannot be used: {error}",
    "check-xpath": "check brackets and quotes",
    "file-exists": "File exists: {element}",
    "exists": "{element} exists already",
    "modify-it": "modify or replace it instead",
    "root-replaced": "the document's element <cib> cannot be replaced by {element}",
    "root-deleted": "the document's element <cib> cannot be deleted; use erase",
    "root-stays": "the root cannot be removed",  # an attempt to delete the root element
    "root-rests": "the root cannot be moved",  # an attempt to move the root element
    "erase-by-force": "erasing the whole configuration needs --force",
    # This and the following "patch-" entries are about CIB diffs.
    "no-patch": "<{element} format={format}> is not a version 2 patch set",
    "patch-version": "the patch set's <source> holds something that is not a version number",
    "patch-older": "Update was older than existing configuration: it starts at {start}, the configuration is at {present}",
    "patch-ahead": (
        "Application of update diff failed, requesting full refresh: it starts at {start}, the configuration is at {present} only"
    ),
    "patch-digest": "Application of update diff failed: the result's digest is not {digest}",
    "patch-nothing": "Application of update diff failed: nothing is at {path}",
    "patch-path": "line {line}: <change operation={operation!r}> has no path",
    "patch-operation": "line {line}: unknown patch operation {operation!r}",
    # This and the following "acl-" entries are about ACL denials.
    "acl-create": "user {user!r} may not create this element",
    "acl-delete": "user {user!r} may not delete this element",
    "acl-move": "user {user!r} may not move this element",
    "acl-set": "user {user!r} may not set {name} of this element",
    # remedy: an ACL must grant write access to the element
    "acl-permit": "an acl_permission of kind write has to cover it",
    # the change would alter which users the ACLs apply to
    "acl-restricts": "user {user!r} would change whom the access lists restrict",
    # the change would give the user more rights
    "acl-more": "user {user!r} would have more rights than before, on this element",
    # remedy: only root, hacluster and users with write access to all of <acls> may make such a change
    "acl-governors": "only root, hacluster and who may write all of <acls> can do that",
    "slow-list": (  # an ACL's XPath is too expensive
        "{xpath!r} in an ACL may be slow on every node, so it is not evaluated: a grant with it grants nothing, "
        "and a denial denies everything; use names and attribute tests, such as //nvpair[@name='passwd']"
    ),
    "no-resource": "there is no resource {resource!r}",
    "list-resources": "`crm_resource --list` names the resources",
    "several-pairs": "several pairs are named {name!r}: {ids:row}",  # the nvpair name is ambiguous
    "tell-which": "tell which one by its id or its set",
    "too-large": "the XML has {size} bytes",  # This and the following entries are about parsing a document.
    "size-bound": "the bound is {most} bytes",
    "not-xml": "not well-formed XML: {error}",
    "correct-xml": "correct the XML at that place; `xmllint --noout FILE` shows it too",
    "no-element": "the input holds no XML element",
    "give-document": "give a complete document",
    "doctype": "a document type declaration is not accepted",
    "remove-doctype": "remove the <!DOCTYPE ...> declaration; a CIB needs no entities",
    "entity": "entity reference {entity} is not accepted",
    "write-character": "write the character itself or &amp; &lt; &gt; &quot; &apos;",
    "no-version": "{name}={value!r} is not a version number",
    "set-version": 'set {name}="0" or a larger whole number, up to {most}',
    "other-root": "the document's element is <{element}>, not <cib>",
    "give-cib": "give a whole CIB, as `cibadmin --query` prints it",
    "no-configuration": "the CIB has no <configuration> element",
    "add-configuration": "add <configuration> with crm_config, nodes, resources and constraints",
    "schema-missing": "validate-with is missing",
    "schema-unknown": "validate-with is {schema!r}, a schema that is not known",
    "set-schema": 'set validate-with="pacemaker-3.9"',
    # This and the following entries are about schema validation.
    "attribute": "attribute {name}={value!r} is not known here",
    "known-attributes": "remove it; known are: {names:row}",
    "known-none": "remove it; known are: none",
    "crowded": "has more than {most} attributes",  # too many attributes; "leave-out" is the remedy
    "leave-out": "leave out what the cluster does not know",
    "attribute-missing": "attribute {name} is missing",
    "add-attribute": "add {name}",
    "misplaced": "may not stand in {element}",  # the element is not allowed inside {element}
    "allowed": "remove it; allowed there: {elements:row}",
    "allowed-none": "remove it; allowed there: no elements",
    "child-missing": "has no <{element}>",
    "add-child": "add a <{element}> inside, or remove the element",
    "too-many": "has {count} <{element}>, at most {most} may stand there",
    "merge": "merge them into one",
    "id-twice": "the id is used already by <{element}>",
    "id-twice-at": "the id is used already by <{element}> (line {line})",
    "other-id": "give it another id",
    "reference": "{name}={id!r} refers to nothing",
    "define-first": "define {id!r} first, or remove this",
    "dangling": "refers to {id!r}, which is about to be removed",
    "keep-it": "remove this element first, or keep {id!r}",
    "correct-element": "correct the element",
    "dlm": "{agent} needs the DLM, which works only on Corosync; change the engine with `quorate engine corosync` (docs/recipes/gfs2.md)",
    "needs-dlm": "{what} usually needs the DLM, which takes the Corosync engine and a controld resource (docs/recipes/gfs2.md)",
    "in-bundle": "a resource inside an rkt bundle is not supported; use podman or docker",
    "value": "{name}={value!r} is not valid",
    "must-be": "{name} must be {kind}",
    "one-of": "one of {values:row}",
    # Inserted into "must-be" as {kind}.
    "a-text": "text",
    "an-id": "an id (a letter or _, then letters, digits, . _ -)",
    "a-reference": "the id of another element",
    "an-integer": "a whole number",
    "a-count": "a whole number, 0 or more",
    "positive": "a whole number, 1 or more",
    "a-score": "a score: a whole number, INFINITY or -INFINITY",
    "a-port": "a port or a range PORT-PORT",
    "devices": "device names separated by commas",
    # Invalid combinations of attributes and children. Each follows the name of the element.
    "template-and-class": "has both template and class or type; keep one of them",
    "needs-class": "needs class and type",
    "needs-class-or-template": "needs class and type, or template",
    "needs-provider": 'needs provider (such as "heartbeat"), because its class is ocf',
    "one-resource": "needs exactly one primitive or group inside, and has {count}",
    "one-container": "needs exactly one of docker, podman or rkt inside, and has {count}",
    # the resource of an rsc_location
    "location-of": "needs exactly one of rsc, rsc-pattern or resource_set",
    "role-beside-set": "has role beside resource_set; put it on the set",
    "score-beside-node": "needs score beside node",
    "node-and-rule": "has both node and rule; keep one of them",
    "score-without-node": "has score but no node",
    "score-beside-rule": "has score beside a rule, which has its own",
    "node-or-rule": "needs node and score, or a rule",
    "pair-or-sets": "needs either {first} and {second}, or resource_set",
    "rsc-or-set": "needs either rsc or resource_set",
    "order-score": "has both score and kind; keep the latter",  # an rsc_order
    "score-and-kind": "has both score and kind; keep one of them",
    "two-scores": "has both score and score-attribute; keep one of them",
    "level-target": "needs exactly one of target, target-pattern, or target-attribute with target-value",
    # the target of an acl_permission
    "permission-of": "needs exactly one of xpath, reference or object-type",
    "permission-attribute": "may have attribute only beside object-type",
    "old-acl": "needs tag, ref or xpath",
    "id-and-ref": "has both id and id-ref; keep one of them",
    # an element with id-ref may have no other content, because the referenced element supplies it
    "more-than-ref": "has more than id-ref; what it refers to says the rest",
    "needs": "needs {name}",
    "needs-id": "needs id or id-ref",
    "needs-member": "needs at least one resource_ref inside",
    "needs-expression": "needs at least one expression inside",
    "needs-range": "needs start or end, because its operation is in_range",
    "needs-start": "needs start, because its operation is gt",
    "needs-end": "needs end, because its operation is lt",
    "needs-spec": "needs a date_spec inside",
    "port-or-range": "needs either port or range",
    "one-source": "needs either source-dir or source-dir-root",
    "masters": "has both masters and promoted-max; keep the latter",
    # This and the next two name a kind of configuration element inside other messages.
    "a-level": "fencing level",
    "a-constraint": "constraint",
    "a-device": "fence device ({parameter})",
    # This and the following entries are about secret parameters.
    "secret-resource": "{name!r} cannot be the name of a resource: letters, digits and _ . : @ + - are allowed, at most 128",
    "secret-parameter": "{name!r} cannot be the name of a parameter: letters, digits and _ . : @ + - are allowed, at most 128",
    "secret-long": "the value has more than {most} KiB",
    "secret-zero": "the value contains a NUL byte, which cannot be passed to an agent",
}
