"""Output of the Pacemaker-compatible commands: plain text, or Pacemaker's `<pacemaker-result>` XML document.

With `--output-as=xml`, `run_with_output` wraps the elements that a command adds in a result document with the request
line and the final status. Failures are reported inside that document.
"""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.model.text.xml_errors import describe_xml_refusal, escape_non_xml

from ..command_line.options import OptionTable, ParsedArgs, with_options
from ..failure import CommandFailed, Exit, exit_description
from ..invocation import Invocation

API_VERSION = "2.25"  # the version of the output schema (api-result.rng) that is printed


class CommandOutput:
    """A command's output: its format (`--output-as`), its destination (`--output-to`) and, for XML, the result
    document.
    """

    def __init__(self, call: Invocation, parsed: ParsedArgs, *, formats: tuple[str, ...] = ("text", "xml")) -> None:
        self.call = call
        self.format = parsed.get_text("output-as", "text") or "text"
        if self.format not in formats and not (self.format == "none"):
            raise CommandFailed(
                Exit.CANTCREAT, f"Error creating output format {self.format}: choose one of {', '.join(formats)}"
            )
        self.destination = parsed.get("output-to")
        self.root: etree._Element | None = None
        self.errors: list[str] = []
        if self.format == "xml":
            self.root = new_result_document(call)

    @property
    def is_xml(self) -> bool:
        return self.root is not None

    def add_element(self, tag: str, **attributes: str) -> etree._Element:
        assert self.root is not None
        return etree.SubElement(self.root, tag, attributes)

    def record_error(self, text: str) -> None:
        """Record an error message for the XML result, without making the command fail."""
        self.errors.append(text)

    def print_line(self, text: str = "") -> None:
        self.call.print_line(text)

    def print_lines(self, text: str) -> None:
        """Print text that may span several lines, such as an agent's output."""
        self.call.print(text)

    def print_value(self, text: str) -> None:
        """Print a bare value, for scripts to read."""
        self.call.print_value(text)

    def print_metadata(self, text: str) -> None:
        """Print an agent's metadata unchanged, or add it to the XML result."""
        if self.is_xml:
            self.add_element("metadata").text = etree.CDATA(text)
        else:
            self.call.out.write(text if text.endswith("\n") else text + "\n")


def new_result_document(call: Invocation) -> etree._Element:
    """Create the root element of a result document."""
    root = etree.Element("pacemaker-result")
    root.set("api-version", API_VERSION)
    root.set("request", escape_non_xml(" ".join([call.name, *call.args])))
    return root


def finish_result_document(root: etree._Element, code: int, errors: tuple[str, ...] = ()) -> str:
    """Add the final status and any errors to a result document, and return it as text."""
    status = etree.SubElement(root, "status", code=str(int(code)), message=exit_description(code))
    if errors:
        errors_element = etree.SubElement(status, "errors")
        for text in errors:
            etree.SubElement(errors_element, "error").text = escape_non_xml(text)
    return serialize(root)


def serialize(element: etree._Element) -> str:
    text: str = etree.tostring(element, encoding="unicode", pretty_print=True)
    return text


class FileSink:
    """A sink that writes to the file of --output-to."""

    def __init__(self, path: str) -> None:
        self._file = open(path, "w", encoding="utf-8", errors="surrogateescape")

    def write(self, text: str, /) -> None:
        self._file.write(text)

    def close(self) -> None:
        self._file.close()


def run_with_output(
    call: Invocation,
    parsed: ParsedArgs,
    body: Callable[[CommandOutput], int],
    *,
    formats: tuple[str, ...] = ("text", "xml"),
) -> int:
    """Run `body`; with XML, failures become part of the document. With --output-to, text goes to that file."""
    output = CommandOutput(call, parsed, formats=formats)
    file_sink: FileSink | None = None
    if output.destination and output.destination != "-":
        try:
            file_sink = FileSink(call.resolve_path(output.destination))
        except OSError as error:
            raise CommandFailed(Exit.CANTCREAT, f"Cannot write {output.destination}: {error.strerror}") from None
        call.out = file_sink
    try:
        if output.root is None:
            return body(output)
        try:
            code = _run_for_xml(body, output)
            call.out.write(finish_result_document(output.root, code, tuple(output.errors)))
            return code
        except CommandFailed as failure:
            texts = (*output.errors, f"{call.name}: {failure.message}") if failure.message else tuple(output.errors)
            call.out.write(finish_result_document(output.root, failure.code, texts))
            return failure.code
    finally:
        if file_sink is not None:
            file_sink.close()


def _run_for_xml(body: Callable[[CommandOutput], int], output: CommandOutput) -> int:
    """Run `body`, and raise CommandFailed for a text that XML cannot hold, so that the result reports it."""
    try:
        return body(output)
    except ValueError as error:
        if refusal := describe_xml_refusal(error, output.call.args):
            raise CommandFailed(Exit.USAGE, refusal) from None
        raise


def with_output(
    table: OptionTable,
) -> Callable[[Callable[[Invocation, ParsedArgs, CommandOutput], int]], Callable[[Invocation], int]]:
    """Return a decorator that turns a function into a command's `main`.

    The function gets the invocation, the options parsed with `table`, and a `CommandOutput` from `run_with_output`.
    """
    return lambda run: with_options(table)(
        lambda call, parsed: run_with_output(call, parsed, lambda output: run(call, parsed, output))
    )
