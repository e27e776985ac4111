/** Finds the signers that the evidence of a simulated run proves faulty. */
import { getOrAdd } from '../base/collections.js'
import type { EvidenceKind } from '../protocol/model/evidence.js'
import type { History } from './history-of-simulated-run.js'

interface Conviction {
  signer: number
  kinds: EvidenceKind[]
}

/** Includes evidence that only the combined records of all signers give. */
export function convictionsIn({ accusations }: History): Conviction[] {
  const kindsOf = new Map<number, Set<EvidenceKind>>()
  for (const { kind, judgement } of accusations)
    if (judgement.type === 'guilty')
      for (const signer of judgement.signers) getOrAdd(kindsOf, signer, () => new Set()).add(kind)
  return [...kindsOf].sort(([a], [b]) => a - b).map(([signer, kinds]) => ({ signer, kinds: [...kinds].sort() }))
}
