"""A cluster's manifest, and the chain of reconfigurations that leads to later ones
(spec/protocol/epochs.md, EPOCH-52 to EPOCH-54, and spec/protocol/retention.md)."""
from __future__ import annotations

from os import PathLike
from typing import Any

from . import bls
from .encoding import MALFORMED, binary, decoded, digest, fields, members, number, read_json, reason_of, require
from .errors import BadInput

STEP_FIELDS = {
    'evict': 'publicKey', 'admit': 'signer', 'replace': 'publicKey signer', 'renew': 'time',
    'retention': 'seconds', 'upgrade': 'machine', 'repair': 'machine transactions'}
SIGNER_FIELDS = 'name region publicKey linkKey proof linkSignature'


class Manifest:
    """The signers and parameters of one epoch. Take a manifest from someone you trust, never from
    a signer's API, because all verification rests on it."""

    def __init__(self, document: dict[str, Any]) -> None:
        content = {name: value for name, value in document.items() if name != 'schema'}
        for name in ('succeeds', 'genesisState'):
            if name in content: content[name] = {field: binary(value) for field, value in content[name].items()}
        self.document = document
        self.keys = [binary(signer['publicKey']) for signer in document['signers']]
        self.link_keys = [binary(signer['linkKey']) for signer in document['signers']]
        content['signers'] = [
            {'name': signer['name'], 'region': signer['region'], 'publicKey': key, 'linkKey': link_key}
            for signer, key, link_key in zip(document['signers'], self.keys, self.link_keys)]
        require(self.keys == sorted(set(self.keys)), 'the signers do not stand in their order')
        self.epoch = number(document['epoch'])
        # The cluster id is the digest of the genesis manifest. Manifests of later epochs repeat it.
        self.id = digest('musig/v1/manifest', content['succeeds']['clusterId'] if self.epoch else bytes(32), content)
        self.cluster: bytes = content['succeeds']['clusterId'] if self.epoch else self.id
        self.n = len(self.keys)
        a, b = map(int, document['tolerance'].split('/'))
        self.quorum = (b + a) * self.n // (2 * b) + 1
        if 3 * a == b:  # spec/protocol/one-third.md
            liars = self.sync_liars = self.n - self.quorum
            self.fast_quorum = self.n - min(liars, (self.quorum - 1) // 2 - liars)
        else:
            self.sync_liars = a * self.n // b
            liars = max(0, -(-(3 * self.quorum - 2 * self.n) // 2) - 1)
            self.fast_quorum = self.quorum
        self.inclusion = self.n - self.fast_quorum + liars
        self._has_proofs = False

    @classmethod
    def load(cls, path: str | PathLike[str]) -> Manifest:
        """Reads a manifest file. Raises BadInput if it is missing or malformed."""
        try:
            return cls(read_json(path))
        except (OSError, *MALFORMED) as error:
            raise BadInput(f'cannot read the manifest {path}: {reason_of(error)}') from error

    @property
    def threshold(self) -> int:
        """The number of signers that certify a result: a majority that includes an honest one."""
        return max(self.sync_liars, self.n // 2) + 1

    @property
    def retention_seconds(self) -> int | None:
        return self.document.get('retentionSeconds')

    @property
    def operator_base(self) -> bytes:
        is_linked = self.retention_seconds is not None and self.epoch > 0
        return binary(self.document['succeeds']['manifest']) if is_linked else self.id

    def check_proofs(self, document: dict[str, Any] | None = None) -> None:
        """Raises ValueError unless each signer proves that it possesses its key."""
        if self._has_proofs and document is None: return
        for signer, key in zip((document or self.document)['signers'], self.keys):
            message = digest('musig/v1/proof', bytes(32), {'publicKey': key})
            require(bls.verify([(message, [key])], binary(signer['proof'])), f"{signer['name']} does not prove its key")
        self._has_proofs = True

    def check_signature(self, message: bytes, signed: dict[str, Any], needed: int) -> None:
        """Raises ValueError unless enough of the signers have signed a message."""
        bitmap, signature = binary(signed['signers']), binary(signed['signature'])
        require(len(bitmap) == (self.n + 7) // 8, 'unknown signers')
        signers = members(signed['signers'])
        require(all(signer < self.n for signer in signers), 'unknown signers')
        require(len(signers) >= needed, f'{len(signers)} signatures, {needed} are needed')
        keys = [self.keys[signer] for signer in signers]
        require(len(signature) == 96 and bls.verify([(message, keys)], signature), 'a signature does not verify')

    def follow(self, chain: Any, epoch: int) -> Manifest:
        """Returns the manifest of the epoch to which a chain leads, or raises one of MALFORMED."""
        require(isinstance(chain, list), 'the chain is not a list')
        manifest = self
        for entry in chain:
            is_version_1 = 'epoch' in entry
            step, approvals, *_ = fields(entry, 'step approvals epoch' if is_version_1 else 'step approvals')
            require(step['type'] in STEP_FIELDS, f"the step {step['type']!r:.40} is unknown; upgrade this package")
            kind, *_ = fields(step, 'type ' + STEP_FIELDS[step['type']])
            fields(approvals, 'signers signature')
            require(kind != 'renew' or manifest.retention_seconds is None, 'the chain lists a renewal under retention')
            if is_version_1:
                require(kind in ('evict', 'admit', 'renew'), f'version 1 has no step {kind}')
                manifest = manifest._at_epoch(number(entry['epoch']) - 1)
            later = manifest._after(step)
            content: dict[str, Any]
            if is_version_1:
                content = {'epoch': manifest.epoch, 'manifest': later.id, 'time': decoded(step).get('time')}
            else:
                content = {'base': manifest.operator_base, 'step': decoded(step)}
            message = digest('musig/v1/approve' if is_version_1 else 'musig/v2/approve', manifest.cluster, content)
            manifest.check_signature(message, approvals, manifest.quorum)
            manifest = later
        return manifest._at_epoch(epoch)

    def _successor(self, epoch: int, link: bytes, **changes: Any) -> Manifest:
        succeeds = {'clusterId': self.cluster.hex(), 'manifest': link.hex()}
        return Manifest({**self.document, **changes, 'epoch': epoch, 'succeeds': succeeds})

    def _at_epoch(self, epoch: int) -> Manifest:
        """Returns the manifest of an epoch to which only renewals under retention can have led."""
        if number(epoch) == self.epoch: return self
        require(self.retention_seconds is not None and epoch > self.epoch, f'the chain does not lead to epoch {epoch}')
        return self._successor(epoch, self.operator_base)

    def _after(self, step: dict[str, Any]) -> Manifest:
        signers = [signer for signer in self.document['signers'] if signer['publicKey'] != step.get('publicKey')]
        require(len(signers) == self.n - ('publicKey' in step), 'the key to evict belongs to no signer')
        if 'signer' in step:
            _, _, key, link_key, possession, link_signature = fields(decoded(step['signer']), SIGNER_FIELDS)
            for tag, content, signature in (('proof', {}, possession), ('link', {'linkKey': link_key}, link_signature)):
                message = digest(f'musig/v1/{tag}', bytes(32), {'publicKey': key, **content})
                require(bls.verify([(message, [key])], signature), 'a new signer does not prove its keys')
            signers = sorted(signers + [step['signer']], key=lambda signer: signer['publicKey'])
        changes: dict[str, Any] = {'signers': signers}
        if 'machine' in step: changes['machine'] = step['machine']
        if 'seconds' in step: changes['retentionSeconds'] = step['seconds']
        link = self.id
        if self.retention_seconds is not None or 'seconds' in step:
            link = digest('musig/v2/base', self.cluster, {'base': self.operator_base, 'step': decoded(step)})
        return self._successor(self.epoch + 1, link, **changes)
