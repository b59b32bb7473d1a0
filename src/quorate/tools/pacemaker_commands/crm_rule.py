"""crm_rule: check whether a rule in the configuration is in effect, now or at a given time."""

from __future__ import annotations

from contextlib import closing

from lxml import etree

from quorate.model.cib import Cib, CibError, parse_fragment
from quorate.model.dates.time import parse_rule_time
from quorate.model.dates.zones import LocalTime
from quorate.model.rules import RuleInput, date_limits, evaluate_rule
from quorate.model.rules.date_spec import compare_to_spec

from ..backends import open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output

TABLE = OptionTable(
    "crm_rule",
    "Test whether a time-based rule applies at a given moment",
    (
        *option_group(
            "What to test",
            opt("c check", "Evaluate the rules. This is the only action, but you have to give it."),
            opt(
                "r rule",
                "Evaluate the rule element with this id. Repeat it for more: the last one that does not apply sets "
                "the exit code.",
                "ID",
            ),
            opt("d date", "Pretend that it is DATE, such as '2030-06-01 12:00:00'.", "DATE"),
            opt("X xml-text", "Look for the rules in this CIB, and not in the cluster's. Give - to pipe it in.", "XML"),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="--check --rule ID [OPTION ...]",
    description="The rule must consist of one date expression. The exit code is 0 if it applies, 110 if its time is "
    "over, 111 if its time is still to come, and 113 if it does not apply for another reason.",
    examples=(
        Example(
            "See whether the rule office-hours covers a Monday morning",
            "crm_rule --check --rule office-hours --date '2030-06-03 10:00:00'",
        ),
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    if "check" not in parsed:
        raise CommandFailed(Exit.USAGE, "Add --check to evaluate a rule")
    rule_ids = parsed.get_all("rule")
    if not rule_ids:
        raise CommandFailed(Exit.USAGE, "Say which rule you mean, with --rule")
    root = _load_cib(call, parsed, output)
    now = _evaluation_time(call, parsed)
    exit_code = 0  # the exit code of the last rule that is not in effect
    for rule_id in rule_ids:
        code, text = check_rule(root, rule_id, now)
        is_conclusive = code in (0, Exit.EXPIRED, Exit.NOT_YET_IN_EFFECT, Exit.UNSATISFIED)
        if output.is_xml:
            output.add_element("rule-check", **{"rule-id": rule_id, "rc": str(int(code))})
            if not is_conclusive:
                output.record_error(text)
        elif is_conclusive:
            output.print_line(text)
        else:
            call.print_error(text)
        exit_code = code or exit_code
    return exit_code


def _load_cib(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> etree._Element:
    text = parsed.get("xml-text")
    if text is None:
        with closing(open_backend(call)) as backend:
            return backend.cib().root
    try:
        data = call.read_input() if text == "-" else text.encode(errors="surrogateescape")
        return Cib(parse_fragment(data)).root
    except CibError as error:
        source = "Standard input" if text == "-" else "The value of --xml-text"
        if output.is_xml:  # as in Pacemaker, the parser's details go to stderr
            call.print_error(f"{call.name}: {error}")
            raise CommandFailed(Exit.DATAERR, f"{source} is not a CIB") from None
        raise CommandFailed(Exit.DATAERR, f"{source} is not a CIB: {error}") from None


def _evaluation_time(call: Invocation, parsed: ParsedArgs) -> LocalTime:
    text = parsed.get("date")
    now = call.now()
    if text is None:
        return now
    try:
        return parse_rule_time(text, now)
    except ValueError as error:
        raise CommandFailed(Exit.DATAERR, f"Invalid date {text!r}: {error}") from None


def check_rule(root: etree._Element, rule_id: str, now: LocalTime) -> tuple[int, str]:
    """Evaluate one rule and return its exit code and message. Only a rule that consists of exactly one date expression
    is supported.
    """
    matches = [e for e in root.iter("rule") if e.get("id") == rule_id]
    if not matches:
        return Exit.NOSUCH, f"No rule has the id {rule_id}. `cibadmin --query --xpath //rule` lists the rules"
    rule = matches[0]
    date_expressions = rule.findall("date_expression")
    if len(date_expressions) != 1 or len(rule) != 1:
        reason = f"combines {len(rule)} conditions" if date_expressions else "names no date itself"
        return Exit.UNIMPLEMENT_FEATURE, (
            f"{rule_id} {reason}, and crm_rule tests only a lone date_expression. "
            "See its effect with `crm_simulate --live-check --run --set-datetime DATE`"
        )
    date_expression = date_expressions[0]
    operation = date_expression.get("operation") or "in_range"
    is_in_effect = evaluate_rule(rule, RuleInput(now=now))
    try:
        position = (
            _position_in_spec(date_expression, now)
            if operation == "date_spec"
            else _position_in_range(operation, date_limits(date_expression, now, now.zone), now)
        )
    except ValueError:  # a rule with an invalid date is never in effect
        position = 0
    if is_in_effect:
        return (
            0,
            f"Rule {rule_id} satisfies conditions"
            if operation == "date_spec"
            else f"Rule {rule_id} is still in effect",
        )
    if position < 0:
        return Exit.NOT_YET_IN_EFFECT, f"Rule {rule_id} has not yet taken effect"
    if position > 0:
        return Exit.EXPIRED, f"Rule {rule_id} is expired"
    return Exit.UNSATISFIED, f"Rule {rule_id} is not in effect"


def _position_in_range(operation: str, limits: tuple[int | None, int | None], now: int) -> int:
    """Return -1 if `now` is before the range of a date expression, 1 if it is after it, and 0 otherwise."""
    start, end = limits
    if operation in ("in_range", "gt") and start is not None and now < start + (operation == "gt"):
        return -1
    return 1 if operation in ("in_range", "lt") and end is not None and now >= end else 0


def _position_in_spec(date_expression: etree._Element, now: LocalTime) -> int:
    """Like `_position_in_range`, for a date_spec. The result is 0 without `years`, because it then recurs forever."""
    spec = date_expression.find("date_spec")
    if spec is None or spec.get("years") is None:
        return 0
    return compare_to_spec(((str(name), str(text)) for name, text in spec.attrib.items()), now, now.display_zone)
