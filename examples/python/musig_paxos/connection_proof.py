"""The exchange in which a node on loopback proves that it knows its token, before it gets a request
(docs/reference/connections.md, *Other users of a machine*). Any user can listen on the port of a node
that is down. The proof covers a nonce and both ends of the connection, so such a listener can
neither replay an old proof nor get one from a node that is up."""
from __future__ import annotations

import hmac
import secrets

TAG = 'musig/v1/connection-proof'


class Challenge:
    """`client` and `server` are the socket addresses of the two ends of a new connection."""

    def __init__(self, token: str, client: tuple[str, int], server: tuple[str, int]) -> None:
        nonce = secrets.token_hex(16)
        text = f'{TAG} {nonce} {client[0]}:{client[1]} {server[0]}:{server[1]}'
        self._proof = hmac.new(token.encode(), text.encode(), 'sha256').hexdigest()
        self.request = f'OPTIONS * HTTP/1.1\r\nhost: localhost\r\nexpect: musig-proof={nonce}\r\n\r\n'.encode()

    def is_met_by(self, proof: str | None) -> bool:
        """A proof is checked only once, so the timing of the comparison reveals nothing of use."""
        return proof == self._proof
