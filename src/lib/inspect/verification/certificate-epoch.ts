/** Finds the manifest of a certificate's epoch, and verifies the certificate under it. */

import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { manifestOfEpoch } from '../../protocol/model/reconfiguration.js'
import { followChain } from '../../protocol/model/reconfiguration-chain.js'
import { type CertificateFile, type CertificateVerdict, verifyCertificate } from './verify-certificate.js'

/** A verdict, and the manifest by which it numbers the signers. */
export interface JudgedCertificate {
  manifest: Manifest
  verdict: CertificateVerdict
}

/** `trusted` may be of an earlier epoch. From the genesis manifest, the file's chain leads on. */
export function verifyInItsEpoch(crypto: Crypto, trusted: Manifest, file: CertificateFile): JudgedCertificate {
  const { epoch } = file.certificate
  const { clusterId = trusted.clusterId } = file.claims
  const judge = (manifest: Manifest): JudgedCertificate => ({
    manifest,
    verdict: verifyCertificate(crypto, manifest, file),
  })
  if (epoch <= trusted.epoch || clusterId !== trusted.clusterId) return judge(trusted)
  if (trusted.epoch === 0 && file.reconfigurations !== undefined) {
    const derived = tryChain(crypto, trusted, file.reconfigurations, epoch)
    if (typeof derived !== 'string') return judge(derived)
    return { manifest: trusted, verdict: { ...judge(trusted).verdict, valid: false, reason: derived } }
  }
  const { manifest, verdict } = judge(manifestOfEpoch([trusted], epoch) ?? trusted)
  if (verdict.valid || manifest === trusted) return { manifest, verdict }
  const wanted = file.reconfigurations === undefined ? `the manifest of epoch ${epoch}` : 'the genesis manifest'
  const reason = `${verdict.reason}, unless the signers have changed since the manifest’s epoch ${trusted.epoch}; in that case, verify it with ${wanted}`
  return { manifest, verdict: { ...verdict, reason } }
}

/** Returns the manifest to which a chain leads, or the reason why it is invalid. */
function tryChain(crypto: Crypto, genesis: Manifest, chain: unknown, epoch: number): Manifest | string {
  try {
    return followChain(crypto, genesis, chain, epoch)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code === 'INTERNAL') throw error
    return `the document does not lead from the manifest to epoch ${epoch}: ${error.message}`
  }
}
