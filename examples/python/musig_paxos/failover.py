"""Sends a request to one signer after another, and decides what their errors mean together
(spec/protocol/clients.md, CLIENT-9 and CLIENT-10)."""
from __future__ import annotations

import logging
import time
from typing import Callable, TypeVar

from .connections import ConnectFailed, Signer, WrongServer, printable
from .encoding import MALFORMED, reason_of
from .errors import MusigError, Unavailable, VerificationFailed

log = logging.getLogger('musig_paxos')

# One signer gets this share of the timeout, but at least MIN_ATTEMPT_SECONDS.
ATTEMPT_SHARE = 1 / 4
MIN_ATTEMPT_SECONDS = 2.0
PAUSE_SECONDS = 0.2
UNKNOWN_OUTCOME = '; the transaction may still be executed, so submit the same one with again=True'

T = TypeVar('T')


class Unconfirmed(Unavailable):
    """Raised by an attempt whose signer has answered well, but needs the agreement of further signers."""


class Failover:
    """`needed` returns how many signers must report an error before the client believes it.
    `is_trusting` says that the client believes a signer that claims to have dropped a transaction."""

    def __init__(self, signers: list[Signer], needed: Callable[[], int], is_trusting: bool = False) -> None:
        self.signers = signers
        self._needed = needed
        self._is_trusting = is_trusting

    def avoid(self, signer: Signer) -> None:
        """Makes later requests try this signer last."""
        self.signers = sorted(self.signers, key=lambda other: other is signer)

    def ask(self, attempt: Callable[[Signer, float], T], timeout: float, is_write: bool = False,
            may_be_admitted: bool = False) -> T:
        """Returns the first result of `attempt(signer, deadline)`, which must be safe to repeat.

        `may_be_admitted` says that a signer may have the transaction from an earlier call."""
        deadline = time.monotonic() + timeout
        errors: dict[Signer, MusigError] = {}
        was_sent = may_be_admitted
        while True:
            for signer in self.signers:
                if signer in errors and is_final(errors[signer]): continue
                now = time.monotonic()
                if errors and now >= deadline: break
                try:
                    return attempt(signer, min(deadline, now + max(MIN_ATTEMPT_SECONDS, timeout * ATTEMPT_SHARE)))
                except MusigError as caught:
                    error = caught
                except MALFORMED as caught:
                    error = false_response(caught)
                if isinstance(error, VerificationFailed): log.warning('%s: %s', signer.address, error)
                if isinstance(error, (Unavailable, VerificationFailed)) and not isinstance(error, Unconfirmed): self.avoid(signer)
                was_sent |= not isinstance(error, (ConnectFailed, WrongServer))
                may_be_admitted |= not error.definite
                errors[signer] = error
            agreed = self._agreed(errors)
            if agreed:
                # Even if all signers refuse a transaction, a Byzantine one can keep it and propose it later.
                may_happen = is_write and (may_be_admitted or not self._is_trusting)
                raise type(agreed)(f"{agreed}{UNKNOWN_OUTCOME if may_happen else ''}", code=agreed.code, definite=not may_happen)
            is_hopeless = sum(map(is_final, errors.values())) == len(self.signers)
            if is_hopeless or time.monotonic() + PAUSE_SECONDS >= deadline:
                # A signer that has received a transaction can propose it, whatever it responded.
                raise summary(errors, is_hopeless, definite=not (is_write and was_sent))
            time.sleep(PAUSE_SECONDS)

    def _agreed(self, errors: dict[Signer, MusigError]) -> MusigError | None:
        """Returns a refusal that enough different signers have sent."""
        senders: dict[type, set[object]] = {}
        for signer, error in errors.items():
            if not is_final(error) or isinstance(error, VerificationFailed): continue
            senders.setdefault(type(error), set()).add(signer.identity)
            if len(senders[type(error)]) >= self._needed(): return error
        return None


def is_final(error: MusigError) -> bool:
    """Whether the same request to the same signer would fail again."""
    return not isinstance(error, Unavailable)


def false_response(error: Exception) -> VerificationFailed:
    return VerificationFailed(f'the response is false: {printable(reason_of(error))}', definite=False)


def summary(errors: dict[Signer, MusigError], is_hopeless: bool, definite: bool) -> MusigError:
    addresses: dict[str, list[str]] = {}
    for signer, error in errors.items(): addresses.setdefault(str(error), []).append(signer.address)
    message = '; '.join(f"{first}{f' and {len(more)} more' if more else ''}: {reason}" for reason, (first, *more) in addresses.items())
    if not definite: message += UNKNOWN_OUTCOME
    if not is_hopeless:
        return Unavailable(f'no signer gave a usable response in time: {message}', definite=definite, code=None if definite else 'TIMED_OUT')
    kinds = [VerificationFailed if isinstance(error, WrongServer) else type(error) for error in errors.values()]
    return max(kinds, key=kinds.count)(message, definite=definite)
