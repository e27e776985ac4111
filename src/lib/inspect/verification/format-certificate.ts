/** Formats the result of verifying a certificate for a terminal. */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { BatchScore, Numbered } from '../batch/diagram-data.js'
import { reportedScore, slowRoundsText } from '../batch/score.js'
import { scoreLines } from '../drawing/score-text.js'
import { listSigners } from '../drawing/signer-numbers.js'
import { type Line, printLines, shortId } from '../drawing/terminal-formatting.js'
import type { CertificateVerdict } from './verify-certificate.js'

const LABEL = 12
/** The maximum number of transactions that are listed by id. */
const MAX_LISTED_TRANSACTIONS = 24

/**
 * Describes what a certificate proves, or why it is invalid. Without `numbers`, signers are listed
 * by their names.
 */
export function certificateText(
  verdict: CertificateVerdict,
  manifest: Manifest,
  options: TextOptions,
  numbers: Numbered['numbers'],
): Painted {
  const { valid, signers, quorum, distinctMessages, path, ballot, reason, note, transactions, predecessors } = verdict
  const { n } = manifest
  const absent = [...manifest.signers.keys()].filter((signer) => !signers.includes(signer))
  const score = scoreIn(verdict, manifest)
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
    ['signers', listSigners(signers, manifest, numbers)],
    ['absent', absent.length === 0 ? '' : `${listSigners(absent, manifest, numbers)} (a certificate does not say why)`],
    [
      'signature',
      `one aggregate, over ${distinctMessages} distinct ${distinctMessages === 1 ? 'message' : 'messages'}: ${distinctMessages + 1} pairings`,
    ],
    ['order', path === 'slow' ? `agreed in ${slowRoundsText(manifest)}${ballot > 0 ? ' of a recovery' : ''}` : ''],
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
  return printLines(
    [title, ...(score ? scoreLines(score, options.width, { indent: LABEL + 2 }) : []), ...lines],
    options,
  )
}

function idsText(ids: readonly string[]): string {
  const more = ids.length - MAX_LISTED_TRANSACTIONS
  return `${ids
    .slice(0, MAX_LISTED_TRANSACTIONS)
    .map((id) => shortId(id, 12))
    .join(' ')}${more > 0 ? ` and ${more} more` : ''}`
}

function scoreIn(verdict: CertificateVerdict, manifest: Manifest): BatchScore | undefined {
  const { valid, path, ballot, decisive, score, signers, votes } = verdict
  // The signers of a slow certificate are those that accepted, not those that voted.
  if (path === 'slow') return reportedScore({ score, votes }, { ...manifest, path, ballot })
  // Without the history, the votes may seem to disagree although they do not.
  if (decisive === null) return undefined
  return reportedScore({ score, votes: signers.length }, { ...manifest, path: valid ? path : 'undecided' })
}
