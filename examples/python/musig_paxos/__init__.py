"""A client for MuSig Paxos clusters that verifies what signers tell it. See README.md."""
from .client import Client
from .errors import (BadInput, CursorLost, MusigError, NotFound, Rejected, Unauthorized, Unavailable, Unsupported,
                     VerificationFailed)
from .manifest import Manifest
from .proofs import Result, Value, verify_proof
from .subscription import Subscription
from .transactions import SigningKey, Transaction

__all__ = [
    'BadInput', 'Client', 'CursorLost', 'Manifest', 'MusigError', 'NotFound', 'Rejected', 'Result', 'SigningKey',
    'Subscription', 'Transaction', 'Unauthorized', 'Unavailable', 'Unsupported', 'Value', 'VerificationFailed',
    'verify_proof']
