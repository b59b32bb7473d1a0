"""What the alert agents of this directory share: the event as its words, and how an agent ends.

An agent is called once for each event and recipient, with everything in its environment (CRM_alert_*, as Pacemaker has
it); the attributes of the alert are variables of their own names. Under quorate there are QUORATE_alert_* and, where an
answer is asked for, QUORATE_answer_* as well. Nothing here needs them: the agents run under Pacemaker too.

Exit codes: 0 done, or nothing to do; 64 it is configured wrongly; 69 refused for good; 75 not now (quorate calls again,
Pacemaker does not).
"""

import os
import sys
import threading
import time

UTF16_MARKS = (b"\xff\xfe", b"\xfe\xff")
OK, USAGE, REFUSED, TRY_AGAIN = 0, 64, 69, 75
_ENDS = ("up", "answers", "settled", "gained", "room", "decided", "decided-now", "decided-no", "ended", "waiting-ended")


def end(code, message=""):
    """Say why on standard error, in one line, and exit."""
    if message:
        print(" ".join(str(message).split()), file=sys.stderr)
    sys.exit(code)


def begin(usage):
    """The words of the event. Ends by itself when this is no call for an event, or has no recipient."""
    if len(sys.argv) > 1:
        print(usage.strip())
        sys.exit(OK if sys.argv[1] in ("--help", "-h", "help") else USAGE)
    if not os.environ.get("CRM_alert_kind"):
        end(USAGE, "there is no CRM_alert_kind: this is an alert agent, to be run by the cluster")
    if os.environ["CRM_alert_kind"] == "resource" and os.environ.get("CRM_alert_desc") == "Cancelled":
        end(OK)  # a monitor that is not needed any more
    return {name[len("CRM_alert_") :]: value for name, value in os.environ.items() if name.startswith("CRM_alert_")}


def give_up_in_time():
    """End with TRY_AGAIN before quorate ends this agent, which would be the end of this alert. A thread does it: no signal
    gets through to a program that waits for a silent name server. Call what this returns once the other side has taken the alert: it
    must not get it again."""
    timeout_ms = os.environ.get("QUORATE_alert_timeout_ms", "")
    if not timeout_ms:
        return lambda: None  # under Pacemaker nobody calls again

    def late():
        print(f"not done within {seconds:g} s: a name server or the other side is silent", file=sys.stderr, flush=True)
        os._exit(TRY_AGAIN)

    seconds = 0.8 * int(timeout_ms) / 1000
    timer = threading.Timer(seconds, late)
    timer.daemon = True
    timer.start()
    return timer.cancel


def parameter(name, default=""):
    return os.environ.get(name, "") or default


def seconds(name, default):
    """A parameter that is a number of seconds."""
    text = parameter(name, str(default)).strip().lower()
    text = text[:-1] if text.endswith("s") else text
    try:
        found = float(text)
    except ValueError:
        end(USAGE, f"{name}={parameter(name)!r} is not a number of seconds")
    if not 0 < found <= 600:
        end(USAGE, f"{name}={parameter(name)!r} must be between 0 and 600 seconds")
    return found


def secret(name):
    """What stands in the file that the parameter names, without what an editor leaves before and behind it; empty without the
    parameter."""
    path = parameter(name)
    if not path:
        return ""
    try:
        with open(path, "rb") as file:
            data = file.read(65536)
        found = data.decode("utf-16" if data[:2] in UTF16_MARKS else "utf-8").strip("\ufeff\r\n")
    except (OSError, UnicodeDecodeError) as error:
        end(USAGE, f"{name}={path}: {error}; it must be readable for the user of alert agents")
    if not found:
        end(USAGE, f"{name}={path}: the file is empty")
    return found


def cluster():
    return os.environ.get("QUORATE_alert_cluster", "")


def is_bad(event):
    """Whether this is trouble rather than an end of trouble."""
    kind = event.get("kind", "")
    if kind in ("fencing", "resource"):
        return event.get("rc", "0") != event.get("target_rc", "0")
    if kind == "node":
        return event.get("desc", "") == "lost"
    return kind not in ("attribute", "test") and event.get("task", "") not in _ENDS


def one_line(text):
    """Text of others: a line of its own could ask the reader for something, or name a link."""
    return " ".join("".join(c if c.isprintable() else " " for c in text).split())


def summary(event):
    """The event in one line."""
    return one_line(_summary(event))


def _summary(event):
    kind, node, desc = event.get("kind", ""), event.get("node", ""), event.get("desc", "")
    if kind == "node":
        return f"Node {node} is now {desc}"
    if kind == "fencing":
        cause = os.environ.get("QUORATE_alert_cause", "")
        return f"Fencing: {desc}" + (f"; cause: {cause}" if cause else "")
    if kind == "resource":
        interval = event.get("interval", "0")
        every = "" if interval in ("", "0") else f" (every {interval} ms)"
        reason = os.environ.get("QUORATE_alert_reason", "") if is_bad(event) else ""
        return f"{event.get('task', '')}{every} of {event.get('rsc', '')} on {node}: {desc}" + (
            f" ({reason})" if reason else ""
        )
    if kind == "attribute":
        return f"Attribute {event.get('attribute_name', '')} of {node} is {event.get('attribute_value', '')!r}"
    return desc or f"{kind} {event.get('task', '')} {node}".strip()


def text(event):
    """The event in full, with the answers that may be given."""
    lines = [summary(event), ""]
    now, no = os.environ.get("QUORATE_answer_now_token", ""), os.environ.get("QUORATE_answer_no_token", "")
    if now and no:
        until = os.environ.get("QUORATE_answer_until", "")
        by = time.strftime(" until %Y-%m-%d %H:%M:%S %Z", time.localtime(int(until))) if until.isdigit() else ""
        lines += [f"You are asked, and one answer is acted upon, once{by}.", ""]
        for word, meaning, token in (("now", "Fail over now", now), ("no", "Do not fail over", no)):
            link = os.environ.get(f"QUORATE_answer_{word}", "")
            lines += [f"{meaning}:", *([f"    {link}"] if link else []), f"    quorate answer {token}", ""]
    if os.environ.get("QUORATE_alert_console"):
        lines += ["The incident, for 24 hours:", f"    {os.environ['QUORATE_alert_console']}", ""]
    for name in sorted(event):
        if name not in ("recipient", "timestamp_usec") and event[name]:
            lines.append(f"{name}: {one_line(event[name])}")
    for name in ("QUORATE_alert_cluster", "QUORATE_alert_reporter", "QUORATE_alert_id"):
        if os.environ.get(name):
            lines.append(f"{name[len('QUORATE_alert_') :]}: {os.environ[name]}")
    return "\n".join(lines) + "\n"


def identity(event):
    """The same for the same event, so that who gets it twice may know."""
    here = os.environ.get("QUORATE_alert_reporter", "") or os.uname().nodename
    return (
        os.environ.get("QUORATE_alert_id", "")
        or f"{here}:{event.get('timestamp_epoch', '')}:{event.get('node_sequence', '')}"
    )
