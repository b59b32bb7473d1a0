"""cibsecret: keep the values of sensitive resource parameters out of the CIB.

The CIB holds the placeholder `lrm://` (the constant `MARK`). The real values are stored on each node in a file that
only root can read (`model/secrets`), and are distributed over the cluster's own channel.

The order of the steps ensures that no value is lost. A value reaches every online node before the CIB marks it as a
secret, and it is deleted from the nodes only after the CIB holds the plain value again.
"""

from __future__ import annotations

from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.files.saved_text import NotText, secret_in
from quorate.model.messages import peer_requests
from quorate.model.secrets import ALTERED, MARK, Secret, validate_secret
from quorate.model.words import in_words

from ..backends import Backend, open_backend
from ..cluster.peer_requests import ask_peers, store_secrets
from ..command_line.options import (
    APPLICATION_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..commands import parameters, resources
from ..failure import CommandFailed, Exit
from ..invocation import Invocation

TABLE = OptionTable(
    "cibsecret",
    "Keep a resource's passwords out of the CIB",
    (
        *option_group(
            "Scope",
            opt("C", "Touch only the nodes' files, for example before the resource exists. Not for stash and unstash."),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="[-C] set|get|check|stash|unstash|delete|sync [RESOURCE PARAMETER [VALUE]]",
    description="The value is stored on each node, in a file that only root can read. The agent still receives it as "
    "a parameter.",
    examples=(
        Example(
            "Give web a password that appears in neither the CIB nor the shell history",
            "cibsecret set web password - < password.txt",
        ),
        Example("Read it back", "cibsecret get web password"),
    ),
    notes="Actions:\n"
    "  set      Store VALUE on all nodes, and lrm:// in the CIB. Give - to pipe the value in.\n"
    "  get      Print this node's copy.\n"
    "  check    Fail if this node's copy is missing or damaged.\n"
    "  stash    Turn a plain parameter into a secret.\n"
    "  unstash  Turn a secret into a plain parameter.\n"
    "  delete   Remove the secret from the nodes and the CIB.\n"
    "  sync     Send all of this node's secrets to the others. It takes no arguments.\n\n"
    "An offline node catches up when it returns. A changed value restarts nothing.",
)
_ARGUMENT_COUNTS = {"set": 3, "get": 2, "check": 2, "stash": 2, "unstash": 2, "delete": 2, "sync": 0}


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    verb, *args = parsed.positionals or [""]
    if _ARGUMENT_COUNTS.get(verb) != len(args):
        verb_list = "set, get, check, stash, unstash, delete, sync"
        problem = (
            f"{verb} takes {_ARGUMENT_COUNTS[verb]} arguments"
            if verb in _ARGUMENT_COUNTS
            else f"{verb or 'nothing'} is not one of {verb_list}"
        )
        raise CommandFailed(Exit.USAGE, f"{problem}; see cibsecret --help")
    without_cib = "C" in parsed
    if without_cib and verb in ("stash", "unstash"):
        raise CommandFailed(
            Exit.USAGE, f"{verb} moves a value between the CIB and the files: it cannot be done with -C"
        )
    if verb == "sync":
        return _sync(call)
    secret_parameter = _SecretParameter(call, args[0], args[1], without_cib)
    try:
        match verb:
            case "set":
                return secret_parameter.set(_decode_secret(call.read_input()) if args[2] == "-" else args[2])
            case "get":
                call.print(secret_parameter.read_local_value())
                return 0
            case "check":
                secret_parameter.read_local_value()
                return 0
            case "stash":
                return secret_parameter.stash()
            case "unstash":
                return secret_parameter.unstash()
            case _:
                return secret_parameter.delete()
    finally:
        secret_parameter.close()


def _decode_secret(data: bytes) -> str:
    try:
        return secret_in(data)
    except NotText as error:
        raise CommandFailed(Exit.DATAERR, f"standard input: {error}") from None


class _SecretParameter:
    """The cibsecret operations on one parameter of one resource."""

    def __init__(self, call: Invocation, resource: str, parameter: str, without_cib: bool) -> None:
        self.call = call
        self.resource = resource
        self.parameter = parameter
        self.backend: Backend | None = None if without_cib else open_backend(call)
        if (
            problem := validate_secret(Secret(resource=resource, parameter=parameter, value=None, changed_at=0))
        ) is not None:
            raise CommandFailed(Exit.USAGE, in_words(problem))

    def close(self) -> None:
        if self.backend is not None:
            self.backend.close()

    def _cib_value(self) -> str | None:
        """Return the parameter's current value in the CIB, or None if it is unset. An unknown resource causes
        CommandFailed(105).
        """
        assert self.backend is not None
        matches = self.backend.cib().configuration.xpath(
            "resources//*[self::primitive or self::template][@id=$id]", id=self.resource
        )
        if not isinstance(matches, list) or not matches:
            raise resources.not_found_error(self.resource)
        pairs = matches[0].xpath("instance_attributes/nvpair[@name=$name]/@value", name=self.parameter)  # type: ignore[union-attr]
        return str(pairs[0]) if isinstance(pairs, list) and pairs else None

    def _write_to_cib(self, value: str) -> None:
        assert self.backend is not None
        parameters.set_parameter(self.backend, self.resource, self.parameter, value, kind=resources.INSTANCE)

    def read_local_value(self) -> str:
        """Return the verified value stored on this node. A missing value causes CommandFailed(105), a corrupt one
        CommandFailed(104).
        """
        node = _local_node_name(self.call)
        answer = _send_request(
            self.call, peer_requests.ReadSecretRequest(resource=self.resource, parameter=self.parameter), (node,)
        ).answers[node]
        if answer.problem:
            # ALTERED means that the stored value is corrupt
            raise CommandFailed(Exit.DIGEST if answer.message_code == ALTERED else Exit.NOSUCH, answer.problem)
        return decode_msgpack(answer.data, str)

    def distribute(self, value: str | None) -> int:
        """Store the value on all online nodes, or delete it there if it is None."""
        secret = Secret(resource=self.resource, parameter=self.parameter, value=value, changed_at=0)
        if (problem := validate_secret(secret)) is not None:
            raise CommandFailed(Exit.DATAERR, in_words(problem))
        return _replicate_secrets(self.call, [secret])

    def set(self, value: str) -> int:
        cib_value = self._cib_value() if self.backend is not None else MARK
        if cib_value not in (None, MARK, value):
            raise CommandFailed(
                Exit.EXISTS,
                f"{self.parameter} of {self.resource} has another value in the CIB; "
                f"take it out first (crm resource param {self.resource} delete {self.parameter}), or use stash to keep it",
            )
        code = self.distribute(value)
        if cib_value != MARK:
            self._write_to_cib(MARK)
        return code

    def stash(self) -> int:
        cib_value = self._cib_value()
        if cib_value is None:
            raise CommandFailed(
                Exit.NOSUCH, f"{self.resource} has no parameter {self.parameter} in the CIB: nothing to stash"
            )
        if cib_value == MARK:
            raise CommandFailed(
                Exit.EXISTS, f"{self.parameter} of {self.resource} is a secret already: nothing to stash"
            )
        code = self.distribute(cib_value)
        self._write_to_cib(MARK)
        return code

    def unstash(self) -> int:
        if self._cib_value() != MARK:
            raise CommandFailed(
                Exit.NOSUCH, f"{self.parameter} of {self.resource} is not a secret in the CIB: nothing to unstash"
            )
        self._write_to_cib(self.read_local_value())
        return self.distribute(None)

    def delete(self) -> int:
        if self.backend is not None and self._cib_value() == MARK:
            parameters.delete_parameter(self.backend, self.resource, self.parameter, kind=resources.INSTANCE)
        return self.distribute(None)


def _sync(call: Invocation) -> int:
    node = _local_node_name(call)
    answer = _send_request(call, peer_requests.ListSecretsRequest(), (node,)).answers[node]
    if answer.problem:
        raise CommandFailed(Exit.ERROR, answer.problem)
    local_secrets = decode_msgpack(answer.data, list[Secret])
    # the cluster's own secrets (with ":" in the resource name) are not synced by this command
    resource_secrets = [secret for secret in local_secrets if ":" not in secret.resource]
    return _replicate_secrets(call, resource_secrets)


def _send_request(
    call: Invocation, request: peer_requests.PeerTask, nodes: tuple[str, ...] | None
) -> peer_requests.PeerAnswers:
    """Send a request to `nodes`. If no cluster is running, fail with the exit code that Pacemaker's cibsecret uses."""
    try:
        return ask_peers(call.environ, request, nodes)
    except CommandFailed as failure:
        if failure.code == Exit.DISCONNECT:
            raise CommandFailed(Exit.UNAVAILABLE, failure.message) from None
        raise


def _local_node_name(call: Invocation) -> str:
    """Return the local node's name.

    Every reply names the node that handled the request, so it is enough to send a request with an empty list of
    recipients.
    """
    return _send_request(call, peer_requests.ListSecretsRequest(), ()).node


def _replicate_secrets(call: Invocation, secrets: list[Secret]) -> int:
    """Send secrets to all online nodes, and print a notice for each offline node, which receives them later."""
    offline_nodes: set[str] = set()
    errors_by_node: dict[str, str] = {}
    for outcome in store_secrets(call.environ, secrets, lambda _, request, nodes: _send_request(call, request, nodes)):
        if outcome.problem:
            raise CommandFailed(Exit.ERROR, outcome.problem)
        for node, answer in outcome.answers.items():
            if answer.message_code == peer_requests.NODE_OFFLINE_PROBLEM.code:
                offline_nodes.add(node)
            elif answer.problem:
                errors_by_node[node] = answer.problem
    for node in sorted(offline_nodes - errors_by_node.keys()):
        call.print_error(f"cibsecret: {node} is not up: it gets the value when it comes back")
    if errors_by_node:
        raise CommandFailed(
            Exit.ERROR, "; ".join(f"{node}: {problem}" for node, problem in sorted(errors_by_node.items()))
        )
    return 0
