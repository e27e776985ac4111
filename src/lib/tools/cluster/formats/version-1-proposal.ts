/**
 * Reads a proposal file of schema 1, which replaces a signer in two steps: an eviction and an admission.
 * Operators keep such files as records. They can be shown, but neither approved nor submitted.
 */

import type { Bls } from '../../../base/bls/backend.js'
import { fromJson } from '../../../base/codec.js'
import type { DescribedReconfiguration } from '../../../inspect/manifest/format-reconfiguration.js'
import { loadManifest } from '../../../protocol/model/manifest.js'
import { manifestAfter } from '../../../protocol/model/reconfiguration.js'
import { proposalCodec } from '../reconfiguration/proposal-file.js'

/** Returns undefined if the proposal has another schema. Throws `BAD_ENCODING` or `BAD_INPUT`. */
export function readVersion1Proposal(json: unknown, bls: Bls): DescribedReconfiguration | undefined {
  const { schema, manifest: stored, ...rest } = json as Record<string, unknown>
  if (schema !== 1) return undefined
  const content = fromJson(proposalCodec(2), rest, 'proposal')
  const manifest = loadManifest(stored, bls)
  return { ...content, manifest, next: content.steps.reduce(manifestAfter, manifest) }
}
