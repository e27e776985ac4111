/** Formats the result of verifying a certificate for a terminal. */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import { agreementText } from '../batch/agreement.js'
import { signerRanges } from '../drawing/signer-numbers.js'
import { type Line, printLines, shortId } from '../drawing/terminal-formatting.js'
import type { CertificateVerdict } from './verify-certificate.js'

const LABEL = 12
/** The maximum number of transactions that are listed by id. */
const MAX_LISTED_TRANSACTIONS = 24

/**
 * Describes what a certificate proves, or why it is invalid. `n` is the number of signers. `names`
 * lists the signers of the certificate.
 */
export function certificateText(
  verdict: CertificateVerdict,
  n: number,
  options: TextOptions,
  names = signerRanges(verdict.signers),
): Painted {
  const { valid, signers, quorum, distinctMessages, path, ballot, reason, note, transactions, predecessors } = verdict
  const title: Line = valid
    ? [
        ['good', 'Valid'],
        `: batch ${shortId(verdict.batchId, 16)} is committed, by ${path === 'fast' ? 'its votes alone' : `accepts in ballot ${ballot}`}`,
      ]
    : [['bad', 'INVALID'], `: ${reason ?? 'it proves nothing'}`]
  const needed = path === 'fast' ? verdict.fastQuorum : quorum
  const threshold = needed > quorum ? `the fast path needs ${needed}` : `${quorum} make a quorum`
  const facts: [string, string][] = [
    ['signed by', `${signers.length} of ${n} signers, ${threshold}${signers.length < needed ? ': too few' : ''}`],
    ['signers', names],
    [
      'signature',
      `one aggregate, over ${distinctMessages} distinct ${distinctMessages === 1 ? 'message' : 'messages'}: ${distinctMessages + 1} pairings`,
    ],
    ['order', decisiveText(verdict, n)],
    [
      'predecessors',
      predecessors === null
        ? ''
        : predecessors.length === 0
          ? 'none beyond the history that all votes share'
          : predecessors.map((id) => shortId(id)).join(' '),
    ],
    ['timestamp', verdict.untimely ? 'untimely, so this batch executed none of its transactions' : ''],
    ['transactions', transactions === null ? '' : idsText(transactions)],
    ['certificate', verdict.certificateId],
    ['note', note ?? ''],
  ]
  const width = Math.max(20, options.width - LABEL - 2)
  const lines = facts
    .filter(([, text]) => text !== '')
    .flatMap(([label, text]) =>
      wrap(text, width).map((part, i): Line => [['faint', (i === 0 ? label : '').padEnd(LABEL + 2)], part]),
    )
  return printLines([title, ...lines], options)
}

function idsText(ids: readonly string[]): string {
  const more = ids.length - MAX_LISTED_TRANSACTIONS
  return `${ids
    .slice(0, MAX_LISTED_TRANSACTIONS)
    .map((id) => shortId(id, 12))
    .join(' ')}${more > 0 ? ` and ${more} more` : ''}`
}

function decisiveText({ path, decisive, score, signers }: CertificateVerdict, n: number): string {
  const agreeing = score === null ? undefined : Math.round(score * n)
  // The signers of a slow certificate are those that accepted, not those that voted.
  if (path === 'slow')
    return `agreed in phase 3 or later${agreeing === undefined ? '' : `; at least ${agreeing} votes agree on each pair`}`
  if (decisive === null || agreeing === undefined) return ''
  const agreement = agreementText({ agreeing, counted: signers.length, n }, decisive ? path : null)
  return decisive ? agreement : `${agreement}, which is too few`
}
