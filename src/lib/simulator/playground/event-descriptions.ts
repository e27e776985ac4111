/** The sentences with which the play page's event log describes each step of a transaction. */
import type { BatchScore } from '../../inspect/batch/diagram-data.js'
import { scoreSentence } from '../../inspect/batch/score.js'

interface SlowPath {
  hasLockRound: boolean
  score: BatchScore | undefined
}

export const EVENT_TEXTS = {
  taken: (signer: number, name: string) => `Signer ${signer} proposes ${name} as its root signer.`,
  relayed: (signer: number, name: string) => `Signer ${signer} relays ${name} to all other signers.`,
  askedForReports: (signer: number) =>
    `Signer ${signer} asks all signers for a signed report of when each transaction arrived.`,
  built: (signer: number, name: string, reports: number) =>
    `Signer ${signer} proposes ${name} with ${reports} arrival reports.`,
  votes: (name: string) => `The votes on ${name} travel up its tree.`,
  ordered(signer: number, name: string, ballot: number, { hasLockRound, score }: SlowPath) {
    const request = `and asks all signers to ${hasLockRound ? 'endorse' : 'accept'} it.`
    const lacksVotes = score && score.counted < score.fastQuorum && score.agreeing === score.counted
    const cause = lacksVotes ? 'agree, but are too few for the fast path' : 'disagree'
    return ballot === 0
      ? `The votes on ${name} ${cause}. ${score ? `${scoreSentence(score)} ` : ''}Signer ${signer} sends the order that follows from them, ${request}`
      : `Signer ${signer} sends the order that follows from the signers’ responses about ${name}, ${request}`
  },
  locked: (signer: number, name: string) =>
    `A quorum has endorsed the order for ${name}. Signer ${signer} sends these signatures, the lock, and asks all signers to accept the order.`,
  decidedByVotes: (signer: number, name: string) =>
    `Signer ${signer} has enough agreeing votes to decide ${name}. Their signatures form the certificate, which travels down the tree.`,
  decidedByAccepts: (name: string) =>
    `A quorum has accepted the order for ${name}. Their signatures form the certificate, which travels down the tree.`,
  timedOut: (signer: number, name: string) =>
    `Signer ${signer} has timed out waiting for ${name}, and requests that another signer take over.`,
  prepared: (signer: number, name: string, ballot: number) =>
    `Signer ${signer} takes over ${name} in ballot ${ballot}. It first asks all signers what they have signed, so that no decision is lost.`,
  noticed: (name: string) =>
    `Synchrony guard: before accepting an order for ${name}, each signer notifies all others and gives them time to report a conflict.`,
} as const
