/** Generates the test vectors of priority lists and coordinators (protocol/batches.md, *Priority*). */
import { type Manifest, makeManifest, manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { renewedManifest } from '../../src/lib/protocol/model/reconfiguration.js'
import { coordinatorsOf, priorityOf } from '../../src/lib/protocol/model/signer-priority.js'

/** Returns the vectors of a cluster with the signers of `base` and the field `priority`. */
export function priorityVectors(base: Manifest) {
  const genesis = makeManifest({ ...base, priority: 'epoch' })
  const epochs = [genesis, ...[1, 2 ** 32].map((epoch) => renewedManifest(genesis, epoch))].map((manifest) => ({
    epoch: manifest.epoch,
    ranks: manifest.signers.map((_, initiator) => priorityOf(manifest, { initiator, sequence: 0 })?.rank),
    coordinators: manifest.signers.map((_, initiator) => coordinatorsOf(manifest, { id: '', initiator })),
  }))
  return { manifest: manifestToJson(genesis), clusterId: genesis.clusterId, epochs }
}
