"""The errors of the client. Their codes are those of docs/reference/errors.md."""
from __future__ import annotations


class MusigError(Exception):
    """The base of all errors. If `definite` is false, a transaction may still be executed: submit
    the same `Transaction` with `again=True`, never a new one with the same content."""

    code = 'INTERNAL'

    def __init__(self, message: str, *, definite: bool = True, code: str | None = None) -> None:
        super().__init__(message)
        self.definite = definite
        self.code = code or self.code


class BadInput(MusigError, ValueError):
    """An argument or a file is invalid."""
    code = 'BAD_INPUT'


class Unauthorized(MusigError):
    """The token is missing or unknown, or its role does not allow the request."""
    code = 'BAD_INPUT'


class Rejected(MusigError):
    """The signers refuse to order the transaction. A transaction that is ordered and then fails
    raises nothing; its result has `ok == False`."""
    code = 'REJECTED'


class NotFound(MusigError):
    """The signers do not know the transaction or the path."""
    code = 'NOT_FOUND'


class Unsupported(MusigError):
    """The signers run a state machine that cannot serve the request."""
    code = 'UNSUPPORTED'


class Unavailable(MusigError):
    """No signer gave a usable response in time. The message has the reason of each signer."""
    code = 'UNREACHABLE'


class VerificationFailed(MusigError, ValueError):
    """A proof or a response is false, or a server does not have a link key of the manifest."""
    code = 'CHECK_FAILED'


class CursorLost(MusigError):
    """A subscription cannot continue without a gap, because the signers have pruned batches after
    its cursor or have another history. Subscribe without `after`, then read the state again."""
    code = 'NOT_FOUND'
