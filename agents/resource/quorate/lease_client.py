"""The requests of ocf:quorate:lock to the lock service, by its JSON interface or its plain one."""

import json
import os
from urllib.parse import quote, urlencode

from lease_parameters import node_name, own_name
from ocf_contract import CONFIGURED, INSTALLED, PERM, Failure

ANSWER_BYTES_MAX = 65_536


class Silent(Exception):
    """The service gave no reply, or an invalid one. A retry may succeed."""


class Service:
    """A client of the lock service, usable from any thread.

    Monitors run often and never contact the service, so the HTTP and TLS modules are imported only in the constructor.
    That is still before the keeper depends on them.
    """

    def __init__(self, configuration):
        import http.client  # noqa: F401 - the import must not count against the timeout of the first request
        import ssl

        self.c = configuration
        self.context = None
        self.addresses = []  # (host, port) pairs from the last name resolution
        self.token = ""
        self.owner = own_name(configuration.client) if configuration.client else ""
        if configuration.parts.scheme == "https":
            try:
                self.context = ssl.create_default_context(cafile=configuration.ca_file or None)
                # Otherwise Python 3.13 rejects certificates made with openssl's defaults.
                self.context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            except FileNotFoundError:
                raise Failure(
                    INSTALLED, f"ca_file {configuration.ca_file}: there is no such file on this node"
                ) from None
            except (OSError, ssl.SSLError) as error:
                raise Failure(
                    INSTALLED, f"ca_file {configuration.ca_file}: holds no certificate in PEM form ({error})"
                ) from None
        if configuration.interface == "json":
            self.owner = self.owner or node_name()
            try:
                with open(configuration.token_file, "rb") as file:
                    mode = os.fstat(file.fileno()).st_mode
                    self.token = (
                        file.read(1024).decode("utf-8", "replace").strip("\ufeff \t\r\n")
                    )  # an editor may leave a byte order mark
            except OSError as error:
                raise Failure(
                    INSTALLED, f"token_file {configuration.token_file}: cannot be read: {error.strerror}"
                ) from None
            if mode & 0o077:
                raise Failure(PERM, f"token_file {configuration.token_file}: others may touch it; chmod 600 it")
            if not self.token or len(self.token.split()) != 1 or not self.token.isascii():
                raise Failure(INSTALLED, f"token_file {configuration.token_file}: holds no token")

    def ask(self, operation, token):
        """Send a request and return (is_granted, token, message).

        A refusal with a nonzero token means that this same owner holds the lock under that token. Raises Silent if a
        retry may help, and Failure if it will not.
        """
        status, body = self.exchange(operation, token)
        if self.c.interface == "plain":
            return self.read_plain(operation, status, body)
        try:
            reply = json.loads(body)
            message = str(reply.get("message", ""))[:200]
        except (ValueError, AttributeError, RecursionError):
            raise Silent(f"{self.c.url}: {status}, and its answer is none of a lock service") from None
        if status in (401, 403):
            raise Failure(PERM, f"{self.c.url}: {message}")
        if status == 400:
            raise Failure(CONFIGURED, f"{self.c.url}: {message}")
        outcome = reply.get("outcome")
        if status == 200 and outcome == "granted" and operation != "release":
            granted_token = reply.get("token")
            matches_request = (
                reply.get("owner") == self.owner and reply.get("lock") == self.c.lock and isinstance(granted_token, int)
            )
            if not matches_request or granted_token <= 0 or (operation == "renew" and granted_token != token):
                raise Silent(f"{self.c.url}: its answer does not fit what was asked")
            return True, granted_token, message
        if status == 200 and outcome in ("released", "free") and operation == "release":
            return True, 0, message
        if status == 409 and outcome in ("held", "lost", "stale", "settling"):
            holder = f" (holder: {str(reply.get('owner'))[:64]})" if outcome == "held" else ""
            is_own = outcome == "lost" and reply.get("owner") == self.owner and reply.get("expires_in_ms", 0) > 0
            return False, reply.get("token", 0) if is_own else 0, f"lock {self.c.lock}: {message}{holder}"
        raise Silent(f"{self.c.url}: {status}: {message}")

    def read_plain(self, operation, status, body):
        text = body.decode("ascii", "replace").strip()[:200]
        success_replies = {
            "acquire": ("ok", "ok,update", "ok,grab lock"),
            "renew": ("ok,update",),
            "release": ("ok,unlock", "ok"),
        }
        if status == 200 and text in success_replies[operation]:
            return True, 0, text
        if status == 403 and text.startswith("lock is"):
            return False, 0, text
        if status == 403:
            raise Failure(PERM, f"{self.c.url}: {text}")
        raise Silent(f"{self.c.url}: {status}: {text}")

    def resolve(self):
        """Resolve the service's host name, which may take longer than the request timeout.

        Raises OSError or UnicodeError.
        """
        import socket

        port = self.c.port or (443 if self.context else 80)
        results = socket.getaddrinfo(self.c.parts.hostname, port, type=socket.SOCK_STREAM)
        self.addresses = [address[:2] for *_, address in results]

    def connect(self, _, *args):
        """Connect to the first resolved address that accepts the connection."""
        import socket

        *others, last = self.addresses
        for address in others:
            try:
                return socket.create_connection(address, *args)
            except OSError:
                continue
        return socket.create_connection(last, *args)

    def exchange(self, operation, token):
        import http.client
        import ssl

        connection_class = http.client.HTTPSConnection if self.context else http.client.HTTPConnection
        options = {"context": self.context} if self.context else {}
        base = self.c.parts.path.rstrip("/")
        connection = connection_class(self.c.parts.hostname, self.c.port, timeout=self.c.timeout_ms / 1000, **options)
        connection._create_connection = self.connect  # use the resolved addresses; TLS still verifies the host name
        try:
            if not self.addresses:
                self.resolve()
            if self.c.interface == "plain":
                path = {"acquire": "/lock", "renew": "/updatelock", "release": "/unlock"}[operation]
                query = {k: v for k, v in (("client", self.owner), ("lock", self.c.lock)) if v and v != "default"}
                connection.request("GET", base + path + ("?" + urlencode(query) if query else ""))
            else:
                request = {"operation": operation, "owner": self.owner, "token": token}
                if operation != "release":
                    request["ttl_ms"] = self.c.lease_ms
                headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
                connection.request(
                    "POST", f"{base}/v1/locks/{quote(self.c.lock, safe='')}", json.dumps(request), headers
                )
            response = connection.getresponse()
            return response.status, response.read(ANSWER_BYTES_MAX)
        except ssl.SSLCertVerificationError as error:
            self.reload_ca_file()
            raise Failure(
                INSTALLED,
                f"{self.c.url}: its certificate is not accepted: {error.verify_message.rstrip('.')}; "
                "correct the certificate, or name who signed it by ca_file",
            ) from None
        except TimeoutError:
            raise Silent(f"{self.c.url}: no answer in {self.c.timeout_ms} ms") from None
        except (OSError, http.client.HTTPException, UnicodeError) as error:
            raise Silent(f"{self.c.url}: {getattr(error, 'strerror', None) or error}") from None
        finally:
            connection.close()

    def reload_ca_file(self):
        """Reload the CA file for the next request. It may have changed since the start, for a renewed certificate."""
        if self.c.ca_file:
            try:
                self.context.load_verify_locations(self.c.ca_file)
            except OSError:
                pass
