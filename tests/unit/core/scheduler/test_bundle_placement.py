"""When the parts of a bundle are placed. See "The agenda" in docs/dev/scheduler/placement.md."""

from tests.build import meta, primitive

from .colocated_clones_helpers import colocated
from .policy_helpers import STARTED, Calls, add_remote, build, connected, ran
from .stepping_helpers import location


def bundle(options=""):
    return f"""<bundle id="box"><podman image="image" replicas="2"/><network control-port="3121"/>
      {options}{primitive("app")}
    </bundle>"""


def ran_container(number):
    return ran(f"box-podman-{number}", STARTED, agent="ocf:heartbeat:podman")


def test_the_first_container_is_influenced_before_its_optional_primary_is_placed():
    resources = '<bundle id="box"><podman image="image"/></bundle>' + primitive("a", meta("a", target_role="Stopped"))
    constraints = colocated("a", "box", "INFINITY") + colocated("box", "a", "10") + location("a", "n2", 50)
    assert Calls(build(resources, constraints)).changes == {"box-podman-0 start n2"}


def test_a_nested_connection_moves_with_that_of_a_later_replica():
    constraints = location("box", "box-1", 50) + location("box", "n2", 20)
    root = build(bundle(), constraints, n1=ran_container(1) + connected("box-0", STARTED) + connected("box-1", STARTED))
    calls = Calls(add_remote(add_remote(root, "box-0"), "box-1", ran_container(0)))
    assert {"box-podman-0 start box-1", "box-1 start n2", "box-0 start n2"} <= calls.changes


def test_unmanaged_containers_that_seem_to_be_inside_each_other_are_left_alone():
    root = build(bundle(meta("box", is_managed="false")), n1=connected("box-0", STARTED) + connected("box-1", STARTED))
    assert Calls(add_remote(add_remote(root, "box-0", ran_container(1)), "box-1", ran_container(0))).changes == set()
