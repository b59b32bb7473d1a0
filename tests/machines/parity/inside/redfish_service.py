"""`redfish_service.py SOCKET ADDRESS USER PASSWORD NODE...` runs sushy-tools with the lab's nodes as its systems."""

import sys
import tempfile

import bcrypt  # type: ignore[import-not-found]
from sushy_tools.emulator.main import app, fakedriver  # type: ignore[import-not-found]
from werkzeug.serving import make_server  # type: ignore[import-not-found]

from tests.machines.serial_switch import ask

ACTIONS = {"On": "on", "ForceOn": "on", "ForceOff": "off", "ForceRestart": "reboot"}


class LabDriver(fakedriver.FakeDriver):  # type: ignore[misc]
    """A driver whose systems have the power state of the lab's nodes."""

    def get_power_state(self, identity: str) -> str:
        return ask(app.config["POWER_SOCKET"], f"status {identity}").capitalize()

    def set_power_state(self, identity: str, state: str) -> None:
        if (reply := ask(app.config["POWER_SOCKET"], f"{ACTIONS[state]} {identity}")) != "ok":
            raise OSError(reply)


def main(power_socket: str, address: str, user: str, password: str, *nodes: str) -> None:
    fakedriver.FakeDriver = LabDriver  # sushy-tools has no setting that names another driver.
    with tempfile.NamedTemporaryFile("w") as users:
        print(f"{user}:{bcrypt.hashpw(password.encode(), bcrypt.gensalt(rounds=4)).decode()}", file=users, flush=True)
        app.configure(
            extra_config={
                "POWER_SOCKET": power_socket,
                "SUSHY_EMULATOR_AUTH_FILE": users.name,
                "SUSHY_EMULATOR_FAKE_DRIVER": True,
                "SUSHY_EMULATOR_FAKE_SYSTEMS": [{"uuid": node, "name": node} for node in nodes],
            }
        )
        server = make_server(address, 443, app, threaded=True, ssl_context="adhoc")
        # Otherwise a node that is powered off during its TLS handshake blocks the thread that accepts connections.
        server.socket.do_handshake_on_connect = False
        server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
