/** Selects and words the messages about one batch that never arrived, for the views of that batch. */
import { getOrAdd } from '../../base/collections.js'
import { fewSigners } from '../drawing/signer-numbers.js'
import type { FaultsData } from '../faults/merge-fault-reports.js'
import type { BatchOmission, SignerFindings } from './diagram-data.js'

/** How every view marks a message that never arrived. A cross would look like the mark of a proof. */
export const OMISSION_STYLE = { mark: '∅', shape: 'slashed-ring', tone: 'warn', word: 'message never arrived' } as const

/** The most signers whose omissions get a sentence. The tree marks them all. */
const MAX_SENTENCES = 3

/**
 * Returns the omissions in a batch, but only those of signers that are suspected of omissions.
 * Otherwise one Byzantine signer could put a mark on any of its neighbours.
 */
export function omissionsIn({ omissions = [], suspicion }: FaultsData, batchId: string): BatchOmission[] {
  const suspects = new Set(suspicion.flatMap((one) => (one.kind === 'omits' && !one.isDismissed ? one.signer : [])))
  return omissions
    .filter((one) => one.batchId === batchId && suspects.has(one.signer))
    .map(({ signer, to, duty }) => ({ signer, to, duty }))
}

/** Says, for each signer, what it left out in this batch. */
export function omissionSentences({ omissions = [] }: SignerFindings): string[] {
  const signers = [...new Set(omissions.map(({ signer }) => signer))].sort((a, b) => a - b)
  const sentences = signers.slice(0, MAX_SENTENCES).map((signer) => {
    const deeds = deedsOf(omissions.filter((one) => one.signer === signer))
    return `${OMISSION_STYLE.mark} In this batch, signer ${signer} ${deeds.join(', and ')}.`
  })
  const rest = signers.slice(MAX_SENTENCES)
  return rest.length === 0
    ? sentences
    : [...sentences, `${OMISSION_STYLE.mark} Messages of ${fewSigners(rest)} are missing too.`]
}

function deedsOf(omissions: readonly BatchOmission[]): string[] {
  const receivers = new Map<string, number[]>()
  for (const to of new Set(omissions.map((one) => one.to))) {
    const owed = omissions.filter((one) => one.to === to)
    const deed = owed.some(({ duty }) => duty === 'answer') ? 'never answered' : `sent no ${messagesText(owed)} to`
    getOrAdd(receivers, deed, () => []).push(to)
  }
  return [...receivers].map(([deed, signers]) => `${deed} ${fewSigners(signers)}`)
}

/** Says what never arrived on the link between a signer and its parent. Empty if everything did. */
export function linkOmissionText({ omissions = [] }: SignerFindings, child: number, parent: number): string {
  const fromParent = omissions.filter(({ signer, to, duty }) => signer === parent && to === child && duty !== 'answer')
  const isUnanswered = omissions.some(({ signer, to, duty }) => signer === child && to === parent && duty === 'answer')
  return [
    ...(fromParent.length > 0 ? [`got no ${messagesText(fromParent)} from ${parent}`] : []),
    ...(isUnanswered ? [`never answered ${parent}`] : []),
  ].join(', ')
}

function messagesText(omissions: readonly BatchOmission[]): string {
  return (['proposal', 'certificate'] as const).filter((one) => omissions.some(({ duty }) => duty === one)).join(' or ')
}
