/** Describes a reconfiguration for a terminal: what it changes, and who has approved it. */

import { equalBytes, toHex } from '../../base/bytes.js'
import { unreachable } from '../../base/errors.js'
import { listOf } from '../../base/normalize-user-input.js'
import { durationText, timeText } from '../../base/time.js'
import { displayName } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import {
  addedSignerOf,
  type ReconfigurationStep,
  removedKeyOf,
  signerIndexOf,
} from '../../protocol/model/reconfiguration.js'
import type { MachineStep } from '../../protocol/model/state-machine-steps.js'
import { boundsText } from './format-fault-bounds.js'
import { sandboxLines } from './format-manifest.js'

/** A reconfiguration from one manifest to the next, which has two steps only in a file of schema 1. */
export interface DescribedReconfiguration {
  manifest: Manifest
  next: Manifest
  steps: readonly ReconfigurationStep[]
  why: string
  /** The endpoints of the signers that join. */
  addresses: readonly { publicKey: Uint8Array; url: string }[]
}

/** The number of hex digits of a public key that are shown for comparison. */
const SHOWN_DIGITS = 12

/** Describes a reconfiguration and the resulting fault bounds, one line per item. */
export function reconfigurationLines(reconfiguration: DescribedReconfiguration): string[] {
  const { manifest, next, steps, why } = reconfiguration
  const { name, clusterId, epoch } = manifest
  const { n, quorum } = next
  return [
    `Reconfiguration of “${name}” in epoch ${epoch}, cluster id ${clusterId}`,
    ...steps.flatMap((step) => stepLines(reconfiguration, step)),
    ...(why === '' ? [] : [`Reason: ${why}`]),
    `Afterwards: ${n} ${n === 1 ? 'signer' : 'signers'}, ${quorum} are a quorum`,
    boundsText(next),
  ]
}

function stepLines({ manifest, addresses }: DescribedReconfiguration, step: ReconfigurationStep): string[] {
  const shown = (publicKey: Uint8Array) => `public key ${toHex(publicKey).slice(0, SHOWN_DIGITS)}…`
  const leaves = (publicKey: Uint8Array) => `${signerName(manifest, publicKey)} leaves (${shown(publicKey)})`
  function joins({ name, publicKey }: SignerEntry): string {
    const url = addresses.find((address) => equalBytes(address.publicKey, publicKey))?.url
    return `${name} joins${url === undefined ? '' : `, at ${url}`} (${shown(publicKey)})`
  }
  switch (step.type) {
    case 'evict':
      return [leaves(step.publicKey)]
    case 'admit':
      return [joins(step.signer)]
    case 'replace':
      return [leaves(step.publicKey), joins(step.signer)]
    case 'renew':
      return [
        `The signer set stays the same; signers that prune garbage-collect old data, such as transactions that expired before ${timeText(step.time * 1000)}`,
      ]
    case 'retention':
      return [
        `The signer set stays the same; signers keep history for ${durationText(step.seconds)}, and every transaction needs an expiry`,
      ]
    case 'upgrade':
      return [
        'The signer set stays the same; the state machine is upgraded, and its migration runs on the state',
        ...machineLines(manifest, step),
      ]
    case 'repair':
      return [
        'The signer set stays the same; the state machine is repaired, and execution resumes at the fatal transactions',
        ...machineLines(manifest, step),
        ...step.transactions.map((txId) => `Fatal transaction: ${txId}`),
      ]
    default:
      return unreachable(step)
  }
}

function machineLines(manifest: Manifest, { machine }: MachineStep): string[] {
  return [
    `Current state machine: ${displayName(manifest.machine)}`,
    `New state machine:     ${displayName(machine)}`,
    ...sandboxLines('The current code', manifest.machine),
    ...sandboxLines('The new code', machine),
  ]
}

function signerName(manifest: Manifest, publicKey: Uint8Array): string | undefined {
  return manifest.signers[signerIndexOf(manifest, publicKey)]?.name
}

/**
 * Describes in one line what operators must do after a reconfiguration. Returns undefined if there
 * is nothing to do.
 */
export function nextStepsText(manifest: Manifest, step: ReconfigurationStep): string | undefined {
  const [removed, added] = [removedKeyOf(step), addedSignerOf(step)]
  const tasks: string[] = []
  if (removed) tasks.push(`stop ${signerName(manifest, removed)}’s signer`)
  if (added)
    tasks.push(
      `start ${added.name}’s signer with the steps that musig deploy prints; under systemd: musig deploy systemd NAME.cluster.tar --address wss://HOST:PORT --out DIR`,
    )
  return tasks.length === 0 ? undefined : `Next: ${tasks.join('; ')}`
}

/**
 * Describes who has approved a reconfiguration, how many more approvals are needed, and who can
 * give them.
 */
export function approvalText(approved: readonly string[], missing: number, of: readonly string[]): string {
  const by = approved.length === 0 ? 'Approved by nobody yet' : `Approved by ${listOf(approved)}`
  if (missing === 0) return `${by}: that is enough`
  return `${by}; ${missing} more ${missing === 1 ? 'is' : 'are'} needed, from ${listOf(of)}`
}
