"""The limited logins of the BMCs of `make soak ONLY=parity`."""

from tests.machines.parity.logins import EXPIRY_NS, Logins


def test_a_logout_makes_room():
    logins = Logins(1)
    assert logins.log_in("n1", 1)
    logins.log_out("n1", 1)
    assert logins.log_in("n1", 2) and not logins.full_bmcs


def test_an_abandoned_login_fills_its_own_bmc_until_it_expires():
    logins = Logins(1)
    assert logins.log_in("n1", 1) and logins.log_in("n2", 2)
    assert not logins.log_in("n1", EXPIRY_NS)
    assert logins.log_in("n1", EXPIRY_NS + 1)
    assert logins.full_bmcs == {"n1"}
