"""What a signer gets instead of the token, so that it cannot use the token at other signers."""
from __future__ import annotations

import re

from .errors import BadInput
from .transactions import SigningKey

CREDENTIAL_PREFIX = 'musig_cred1_'


class Token:
    """`is_local` says that all signers of the client are on this machine."""

    def __init__(self, text: str, is_local: bool) -> None:
        if not re.fullmatch('[!-~]+', text): raise BadInput('the token must be one word of ASCII characters')
        match = re.fullmatch('musig_token1_([0-9a-f]{64})', text)
        if not match and re.search('_(token|cred)1_[0-9a-f]{16}', text, re.IGNORECASE):
            raise BadInput('the token must be musig_token1_ and 64 lower-case hex digits; copy it again')
        self._text, self._is_local = text, is_local
        self._key = SigningKey(bytes.fromhex(match[1])) if match else None

    def shown_to(self, link_key: bytes | None) -> str:
        """Returns the credential for the signer with this link key. A plain token has none."""
        if self._key and link_key:
            return CREDENTIAL_PREFIX + (self._key.public_key + self._key.sign(CREDENTIAL_PREFIX.encode() + link_key)).hex()
        if not self._key or self._is_local: return self._text
        raise BadInput('cannot tell which signer this is; give the addresses of all signers, in the order of the manifest')
