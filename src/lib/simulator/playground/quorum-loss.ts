/** Says on the play page why the cluster, or one of its batches, lacks a quorum. */
import { signersText } from '../../inspect/drawing/signer-numbers.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Session } from './interactive-session.js'

/** The attack strategies with which a signer never votes. */
const NON_VOTING: readonly unknown[] = ['silent', 'withhold']

/** Returns null if enough signers run, vote and reach each other. */
export function quorumLossOf(session: Session): string | null {
  const { manifest, running } = signersOf(session)
  const { n, quorum } = manifest
  const needed = `a decision needs ${quorum}`
  if (running.length < quorum)
    return `No quorum: ${running.length} of ${n} signers are running, and ${needed}. Transactions wait until more signers run.`
  const group = largestGroup(session, running)
  if (group.length < quorum)
    return `No quorum: the largest connected group has ${group.length} of ${n} signers, and ${needed}. Transactions wait until links are restored.`
  const withholding = group.filter((signer) => NON_VOTING.includes(session.strategyOf(signer)))
  const voting = group.length - withholding.length
  if (voting >= quorum) return null
  const cause = `Byzantine ${signersText(withholding)} ${withholding.length === 1 ? 'does' : 'do'} not vote`
  const wayOut = n - withholding.length < quorum ? 'for ever' : 'until the other signers are back'
  return `No quorum: ${cause}, which leaves ${voting} of ${n} signers, and ${needed}. Transactions wait ${wayOut}.`
}

/**
 * Names the signers that an undecided batch lacks, given those whose signatures have `arrived`. Returns
 * undefined if the honest signers that run can still complete its quorum.
 */
export function waitOf(session: Session, arrived: ReadonlySet<number>): string | undefined {
  const { manifest, all, running } = signersOf(session)
  const missing = all.filter((signer) => !arrived.has(signer))
  const down = missing.filter((signer) => !running.includes(signer))
  const byzantine = missing.filter((signer) => running.includes(signer) && session.byzantineSigners.has(signer))
  if (all.length - down.length - byzantine.length >= manifest.quorum) return undefined
  const lacking = Object.entries({ Byzantine: byzantine, down })
    .filter(([, signers]) => signers.length > 0)
    .map(([state, signers]) => `${signersText(signers)} (${state})`)
  return `It needs ${manifest.quorum}, and lacks ${lacking.join(' and ')}.`
}

/** Returns the signers of the latest epoch. */
function signersOf({ run }: Session): { manifest: Manifest; all: number[]; running: number[] } {
  const { recorder, hosts, signerIndexes } = run.world
  const manifest = [...recorder.manifests.values()].at(-1) ?? run.manifest
  const all = hosts.map(({ index }) => index).filter((index) => signerIndexes.indexIn(manifest, index) >= 0)
  return { manifest, all, running: all.filter((index) => hosts[index]?.isUp) }
}

function largestGroup({ run }: Session, running: readonly number[]): number[] {
  const ungrouped = new Set(running)
  let largest: number[] = []
  for (const first of ungrouped) {
    const group = [first]
    ungrouped.delete(first)
    for (const member of group)
      for (const other of ungrouped)
        if (run.world.faultInjector.reaches(member, other) && ungrouped.delete(other)) group.push(other)
    if (group.length > largest.length) largest = group
  }
  return largest
}
