/** Tells the user of a cluster with Byzantine signers how to see them misbehave. */
import { equalBytes } from '../../../base/bytes.js'
import { isForgery } from '../../../protocol/attacks/forgery-catalog.js'
import {
  type EvidenceCondition,
  evidenceCondition,
  PROVABLE_STRATEGIES,
} from '../../../protocol/attacks/when-attacks-leave-evidence.js'
import { isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { activeSigners, type ClusterFolder, type ClusterRecord, clusterFlagSuffix } from '../cluster-folder.js'
import { attackOf } from './configure-byzantine-signers.js'

/** A current Byzantine signer, and what makes it leave evidence; undefined if nothing does. */
export interface ExpectedEvidence {
  signer: number
  strategy: string
  condition: EvidenceCondition | undefined
}

/** Lists the Byzantine signers of the manifest's epoch, by their numbers in the cluster. */
export function expectedEvidence(record: ClusterRecord, manifest: Manifest): ExpectedEvidence[] {
  return activeSigners(record).flatMap(({ index: signer, publicKey }) => {
    const strategy = attackOf(signer, record)?.strategy
    if (strategy === undefined) return []
    const self = manifest.signers.findIndex((entry) => equalBytes(entry.publicKey, publicKey))
    return [{ signer, strategy, condition: evidenceCondition(strategy, self, manifest) }]
  })
}

/** The lines with the commands to run; none if all current signers are honest. */
export function provokeHint(folder: ClusterFolder): string[] {
  const record = folder.read()
  const manifest = folder.manifest(record)
  const byzantine = expectedEvidence(record, manifest)
  if (byzantine.length === 0) return []
  const at = clusterFlagSuffix(folder.name)
  if (byzantine.every(({ strategy }) => isForgery(strategy)))
    return [
      `A forgery deceives only clients. To see it, send commands to signer ${byzantine[0]?.signer} with --to or --from, with and without --no-verify.`,
    ]
  const transaction = isMachineFile(manifest.machine) ? ' PAYLOAD --deps KEY' : ''
  const needsPeer = byzantine.some(({ strategy }) => strategy === 'mislead-peers') && record.peers.length === 0
  const commands = [
    ...(needsPeer ? ['cluster up --peers 1'] : []),
    `cluster provoke${transaction}`,
    'inspect faults',
  ].map((command) => `musig ${command}${at}`)
  const unprovable = byzantine
    .filter(({ strategy, condition }) => condition === undefined && PROVABLE_STRATEGIES.includes(strategy))
    .map(
      ({ signer, strategy }) =>
        `Signer ${signer} (${strategy}) will leave no evidence, because this strategy needs more signers than ${manifest.n}.`,
    )
  return [`Provoke the Byzantine behaviour and see the result: ${commands.join(' && ')}`, ...unprovable]
}
