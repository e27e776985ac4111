/** Describes one signer for the play page: what it received and signed, and who accuses it. */

import { signerRanges } from '../../inspect/drawing/signer-numbers.js'
import { conflictsWith } from '../../protocol/model/dependency-keys.js'
import { keyLogsOf, longestLogs, predecessorsInView } from '../queries-on-simulation-history.js'
import type { Session } from './interactive-session.js'

/** One fact about a signer. */
export type SignerFact = readonly [label: string, text: string]

export function describeSigner({ run, watcher }: Session, signer: number): SignerFact[] {
  const { recorder } = run.world
  const { arrivals = [], votes = [], accepts = [] } = recorder.signers[signer] ?? {}
  const name = (batchId: string) => watcher.names.batch(batchId)
  const keysOf = (batchId: string) => recorder.batches.get(batchId)?.keys ?? []
  const logs = longestLogs(recorder.signers.map((one) => keyLogsOf(recorder, one)))
  const accusers = [...(watcher.provablyFaulty.get(signer) ?? [])]
  // A liar records one vote and sends others, so its own records do not show the contradiction.
  const statements = (watcher.contradictions.get(signer) ?? []).map((text) => watcher.names.replaceIds(text))
  return [
    ...(accusers.length > 0 ? [['Provably faulty', `evidence held by ${signerRanges(accusers)}`] as const] : []),
    ...statements.map((text, i): SignerFact => [i === 0 ? '✗ It signed' : '✗ and also', text]),
    ['Received', arrivals.map(name).join(', ') || 'nothing'],
    ...votes.map(({ batchId, view }): SignerFact => {
      const earlier = [...predecessorsInView(logs, view)].filter((id) => conflictsWith(keysOf(batchId))(keysOf(id)))
      return [`Vote on ${name(batchId)}`, `${earlier.map(name).join(', ') || 'no conflict'} arrived earlier`]
    }),
    ...accepts.map(
      ({ batchId, ballot }): SignerFact => ['Accepted', `the order for ${name(batchId)} in ballot ${ballot}`],
    ),
    ...recorder.records.flatMap(({ signer: by, record }): SignerFact[] =>
      by === signer && record.type === 'promise'
        ? [['Promised', `to accept nothing for ${name(record.batchId)} below ballot ${record.ballot}`]]
        : [],
    ),
    ...[...(watcher.suspected.get(signer) ?? [])].map((reason): SignerFact => ['Suspected', reason]),
  ]
}
