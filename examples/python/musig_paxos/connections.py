"""HTTP requests to one signer: TLS against the manifest, the token, time limits and errors."""
from __future__ import annotations

import http.client
import io
import socket
import ssl
import time
from typing import Any, Callable
from urllib.parse import urlencode, urlsplit

from .connection_proof import Challenge
from .credentials import Token
from .encoding import canonical_json, parse_json
from .errors import (BadInput, CursorLost, MusigError, NotFound, Rejected, Unauthorized, Unavailable, Unsupported,
                     VerificationFailed)
from .manifest import Manifest

MAX_RESPONSE_BYTES = 16 * 1024 * 1024
MAX_REASON_CHARACTERS = 300
LOOPBACK_HOSTS = ('127.0.0.1', '::1', 'localhost')
ERRORS_BY_STATUS: dict[int, type[MusigError]] = {
    400: BadInput, 401: Unauthorized, 403: Unauthorized, 404: NotFound, 410: CursorLost, 413: BadInput,
    414: BadInput, 422: Rejected, 501: Unsupported}


class ConnectFailed(Unavailable):
    """A failure before any part of the request was sent."""


class WrongServer(VerificationFailed):
    """The server could not be authenticated, so it got neither the token nor the request."""


class Connection(io.RawIOBase):
    """A socket with a deadline for all its reads together, so that a signer cannot hold the client
    by sending one byte at a time. It has the methods that `http.client` calls."""

    def __init__(self, sock: socket.socket, deadline: float) -> None:
        self._sock = sock
        self.deadline = deadline

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._sock.settimeout(seconds_until(self.deadline))
        return self._sock.recv_into(buffer)

    def sendall(self, data: bytes) -> None:
        self._sock.settimeout(seconds_until(self.deadline))
        self._sock.sendall(data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def interrupt(self) -> None:
        """Ends a read that another thread is waiting in."""
        try:
            self._sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass

    def close(self) -> None:
        self._sock.close()
        super().close()


def seconds_until(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0: raise socket.timeout('timed out')
    return left


class Signer:
    """The API of one signer. Each request uses a new connection.

    `listed_key` is the link key at this address, for a server that proves none."""

    def __init__(self, address: str, token: Token | None, manifest: Callable[[], Manifest],
                 tls: ssl.SSLContext | None, listed_key: bytes | None) -> None:
        try:
            url = urlsplit(address)
            self._host, self._port = url.hostname or '', url.port or (443 if url.scheme == 'https' else 80)
            self._netloc = url.netloc.encode('idna').decode()
        except (ValueError, AttributeError) as error:
            raise BadInput(f'the address {address!r} is not a URL: {error}') from error
        is_allowed = url.scheme == 'https' or (url.scheme == 'http' and self._host in LOOPBACK_HOSTS)
        if not is_allowed or not self._host or url.path not in ('', '/') or url.query or '@' in url.netloc:
            raise BadInput(f'the address {address!r} is not of the form https://host:port, or http://127.0.0.1:port on this machine')
        self.address = f'{url.scheme}://{url.netloc}'
        # Signers are counted by this value. It becomes the link key once the signer has proved one.
        self.identity: object = self.address
        self._is_tls, self._token, self._manifest, self._tls = url.scheme == 'https', token, manifest, tls
        self._listed_key = listed_key
        # If this is set, the server must prove that it knows this token before it gets a request.
        self.local_token: str | None = None

    def call(self, path: str, parameters: dict[str, Any], deadline: float, body: Any = None) -> Any:
        """Returns the JSON document of a successful response."""
        connection, response = self.open(path, parameters, deadline, body)
        with connection: return self._read(response)

    def open(self, path: str, parameters: dict[str, Any], deadline: float,
             body: Any = None) -> tuple[Connection, http.client.HTTPResponse]:
        """Returns a successful response unread. The caller closes the connection."""
        content = b'' if body is None else canonical_json(body).encode()
        method = 'GET' if body is None else 'POST'
        lines = [f'{method} {path}?{urlencode(parameters, doseq=True)} HTTP/1.1', f'Host: {self._netloc}', 'Connection: close']
        if content: lines += ['Content-Type: application/json', f'Content-Length: {len(content)}']
        connected = self._connect(deadline)
        connection = Connection(connected, deadline)
        try:
            if self.local_token: require_token_proof(connected, deadline, self.local_token)
            if self._token: lines.append(f'Authorization: Bearer {self._token.shown_to(self._recipient(connected))}')
            try:
                connection.sendall('\r\n'.join([*lines, '', '']).encode() + content)
                response = begin_response(connection, method)
            except (OSError, http.client.HTTPException) as error:
                raise lost(error) from error
            if response.status >= 300: raise self._error_of(response)
            return connection, response
        except BaseException:
            connection.close()
            raise

    def _recipient(self, sock: socket.socket) -> bytes | None:
        """Returns the link key at the other end of this very connection. A Byzantine signer could
        have relayed an earlier one to another signer, in order to get that signer's credential."""
        key = link_key_of(sock) if self._is_tls else None
        if key and (not self._tls or key in self._manifest().link_keys): return key
        return self._listed_key

    def _read(self, response: http.client.HTTPResponse) -> Any:
        try:
            data = response.read(MAX_RESPONSE_BYTES + 1)
        except (OSError, http.client.HTTPException) as error:
            raise lost(error) from error
        if len(data) > MAX_RESPONSE_BYTES:
            raise Unavailable(f'the response has more than {MAX_RESPONSE_BYTES} bytes', definite=False)
        try:
            return parse_json(data)
        except (ValueError, RecursionError) as error:
            raise Unavailable(f'the response (HTTP {response.status}) is cut off or is not JSON', definite=False) from error

    def _error_of(self, response: http.client.HTTPResponse) -> MusigError:
        document = self._read(response)
        error = document.get('error') if isinstance(document, dict) else None
        if not isinstance(error, dict): return Unavailable(f'HTTP status {response.status}', definite=False)
        return ERRORS_BY_STATUS.get(response.status, Unavailable)(
            printable(error.get('message')), definite=error.get('definite') is True, code=printable(error.get('code')))

    def _connect(self, deadline: float) -> socket.socket:
        try:
            if not self._is_tls: return self._dial(deadline)
            if self._tls: return self._dial(deadline, self._tls, self._host)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            # The handshake proves the certificate's key, and the manifest says whose key that is.
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            # A proxy may need the server name, but a signer may answer it with its web certificate.
            for server_name in (self._host, None):
                sock = self._dial(deadline, context, server_name)
                key = link_key_of(sock)
                if key in self._manifest().link_keys:
                    self.identity = key
                    return sock
                sock.close()
        except ssl.SSLCertVerificationError as error:
            raise WrongServer(f'the server’s certificate is not trusted: {error.verify_message}') from error
        except OSError as error:
            raise ConnectFailed(f'cannot connect: {error}') from error
        raise WrongServer('the server does not have the link key of a signer in the manifest')

    def _dial(self, deadline: float, tls: ssl.SSLContext | None = None, server_name: str | None = None) -> socket.socket:
        sock = socket.create_connection((self._host, self._port), seconds_until(deadline))
        if tls is None: return sock
        with sock: return tls.wrap_socket(sock, server_hostname=server_name)


def begin_response(connection: Any, method: str) -> http.client.HTTPResponse:
    """Reads the head of a response."""
    response = http.client.HTTPResponse(connection, method=method)
    response.begin()
    return response


def require_token_proof(sock: socket.socket, deadline: float, token: str) -> None:
    """Challenges the server of a new connection, and leaves the connection open for a request."""
    try:
        challenge = Challenge(token, sock.getsockname(), sock.getpeername())
        # Closing a response closes its socket, so the exchange uses a duplicate.
        with Connection(sock.dup(), deadline) as connection:
            connection.sendall(challenge.request)
            with begin_response(connection, 'OPTIONS') as response: proof = response.getheader('musig-proof')
    except (OSError, http.client.HTTPException) as error:
        raise ConnectFailed(f'cannot connect: {printable(error)}') from error
    if not challenge.is_met_by(proof):
        raise WrongServer('the program at this port does not know the token in the cluster’s folder, so it got no request; '
                          'stop that program, or create the client again if you have changed the token')


def link_key_of(sock: Any) -> bytes | None:
    """Returns the Ed25519 key that the server of a TLS socket has proved, if any."""
    from cryptography import exceptions, x509
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
    try:
        key = x509.load_der_x509_certificate(sock.getpeercert(binary_form=True)).public_key()
    except (ValueError, TypeError, x509.InvalidVersion, exceptions.UnsupportedAlgorithm):
        return None
    return key.public_bytes(Encoding.Raw, PublicFormat.Raw) if isinstance(key, Ed25519PublicKey) else None


def lost(error: Exception) -> Unavailable:
    if isinstance(error, socket.timeout): return Unavailable('no response in time', definite=False, code='TIMED_OUT')
    return Unavailable(f'the connection was lost: {printable(error)}', definite=False)


def printable(value: object) -> str:
    """Turns what a signer has sent into one short line that is safe to print."""
    return ''.join(char if char.isprintable() else ' ' for char in str(value)[:MAX_REASON_CHARACTERS])
