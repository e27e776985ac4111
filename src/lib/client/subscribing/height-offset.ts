/**
 * Finds the height at which the key logs of an epoch begin under retention (protocol/retention.md,
 * *Key logs restart*). With it, a subscriber recognizes the first batch on a key without witnesses.
 */
import { fromJson, uint } from '../../base/codec.js'
import type { Endpoint } from '../connections/endpoints.js'
import { readMajorityValue } from '../reading/majority-read.js'
import type { Verification } from '../verifying/verify-results.js'

/** How long the signers may take to agree, and the pause after they did not, in milliseconds. */
const PATIENCE_MS = 1_000
const RETRY_MS = 10_000

export class HeightOffset {
  #latest: { epoch: number; offset: number; retryAt: number } | undefined

  constructor(private readonly verification: Verification) {}

  /** Returns the offset on which enough signers agree, or else 0. */
  async of(epoch: number): Promise<number> {
    const { nodes, verifier } = this.verification
    if (epoch === 0 || verifier.manifest.retentionSeconds === undefined) return 0
    if (this.#latest?.epoch === epoch && performance.now() < this.#latest.retryAt) return this.#latest.offset
    const path = `/api/reconfigurations?after=${epoch}&until=${epoch}`
    const readFrom = async (signer: Endpoint, timeoutMs: number) => {
      const response = await nodes.request({ method: 'GET', path, timeoutMs, order: [signer] })
      return fromJson(uint(), (response as { heightOffset?: unknown }).heightOffset, 'heightOffset')
    }
    const [signers, { needed }] = [verifier.signers.list(), verifier.replies()]
    this.#latest = await readMajorityValue(signers, readFrom, PATIENCE_MS, { needed }).then(
      (offset) => ({ epoch, offset, retryAt: Number.POSITIVE_INFINITY }),
      () => ({ epoch, offset: 0, retryAt: performance.now() + RETRY_MS }),
    )
    return this.#latest.offset
  }
}
