/**
 * Renders a report as a single shareable HTML page. The page needs no scripts and no network,
 * embeds its diagrams as SVG, and is also well-formed XML.
 */
import { timeText } from '../base/time.js'
import { drawTreeSvg } from './aggregation-tree-svg.js'
import { ARRIVALS_CHECKED, arrivalsFacts, arrivalsTable } from './arrival-times-layout.js'
import { drawArrivalLinesSvg } from './arrival-times-svg.js'
import { drawOrderCountsSvg, drawOrderLinesSvg } from './batch-order-diagram-svg.js'
import type { ReportBatch, ReportData, ReportStatus, ReportTransaction } from './cluster-report-types.js'
import type { OrderData } from './diagram-data.js'
import { boundsText } from './format-fault-bounds.js'
import { displayStatusOf, transactionFacts } from './format-transaction.js'
import {
  type Cell,
  escapeProse,
  escapeText,
  figure,
  link,
  list,
  page,
  paragraph,
  section,
  table,
  wide,
} from './html-builders.js'
import type { FaultsData } from './merge-fault-reports.js'
import { signerRanges } from './multi-signature-diagram-layout.js'
import { drawSignatureSvg } from './multi-signature-diagram-svg.js'
import { orderSentences } from './order-explanations.js'
import { count, shortId } from './terminal-formatting.js'
import { drawTimelineSvg } from './timeline-svg.js'
import { element } from './xml-elements.js'

/** The maximum number of payload characters that are shown. */
const MAX_PAYLOAD_CHARACTERS = 2000
const SHORT = 12
/**
 * The maximum number of nodes that are listed by name, and of suspicions that are shown without
 * collapsing the table.
 */
const MAX_LISTED = 9
/** A content security policy that forbids loading resources and running scripts. */
const POLICY = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'"

/** Renders the report as a complete HTML document. */
export function reportHtml(data: ReportData): string {
  const { transactions, batches, faults, status, madeAt, version } = data
  const title = `${count(transactions.length, 'transaction')} of cluster ${status.cluster}`
  return page(
    { title, policy: POLICY },
    [
      element(
        'header',
        {},
        element('h1', {}, escapeText(title)),
        paragraph(
          `Cluster ${status.id} · generated ${timeText(madeAt)} by musig ${version} from the signers’ responses; signatures and proofs were verified on the machine that generated this report.`,
          'faint',
        ),
        contents(data),
      ),
      element(
        'main',
        {},
        ...transactions.map((one) => transactionSection(one)),
        ...batches.map(batchSection),
        section('faults', 'Faults', ...faultParts(faults)),
        section('status', 'Cluster', ...statusParts(status)),
      ),
    ].join(''),
  )
}

function contents({ transactions, batches }: ReportData): string {
  const rows = transactions.map(({ data }) =>
    element(
      'li',
      {},
      link(`#tx-${data.txId}`, `transaction ${shortId(data.txId, SHORT)}`),
      escapeText(` ${displayStatusOf(data)}`),
      batchLink(data.batchId, batches),
    ),
  )
  return element(
    'nav',
    {},
    element(
      'ul',
      {},
      ...rows,
      element('li', {}, link('#faults', 'faults')),
      element('li', {}, link('#status', 'cluster')),
    ),
  )
}

function batchLink(batchId: string | null, batches: readonly ReportBatch[]): string {
  return batches.some((batch) => batch.batchId === batchId) && batchId !== null
    ? `, in ${link(`#batch-${batchId}`, `batch ${shortId(batchId, SHORT)}`)}`
    : ''
}

/** Renders the section on one transaction. `more` is extra markup to append to the section. */
export function transactionSection(
  { data, why, content, arrivals }: ReportTransaction,
  ...more: readonly string[]
): string {
  const all = [
    ['transaction', data.txId],
    ...transactionFacts(data),
    ...(content ? [['keys', content.deps.join(', ') || 'none']] : []),
  ]
  const facts = all.flatMap(([name = '', fact = '']) => [
    element('dt', {}, escapeText(name)),
    element('dd', {}, escapeProse(fact)),
  ])
  const end = displayStatusOf(data)
  return section(
    `tx-${data.txId}`,
    `Transaction ${shortId(data.txId, SHORT)}: ${end}`,
    paragraph(why.sentence, 'lead'),
    list('ul', why.details),
    element('dl', {}, ...facts),
    ...(content ? contentParts(content) : [paragraph('The payload is not available.', 'faint')]),
    ...more,
    arrivals ? arrivalsFigure(arrivals) : '',
  )
}

/** Renders the line diagram of arrival times, and a collapsed table of the exact times. */
function arrivalsFigure({ times, numbers }: NonNullable<ReportTransaction['arrivals']>): string {
  const { head, rows } = arrivalsTable(times)
  const cells = rows.map((row) => row.map((text) => ({ markup: escapeText(text).replaceAll(' ', '\u00a0') })))
  return figure(
    'Arrival: when each signer received the transaction',
    drawArrivalLinesSvg(times, numbers),
    list('ul', arrivalsFacts(times)) +
      element('details', {}, element('summary', {}, 'Exact times; * completed a majority'), table(head, cells)) +
      paragraph(ARRIVALS_CHECKED, 'faint'),
  )
}

function contentParts({ payload, payloadBytes }: NonNullable<ReportTransaction['content']>): string[] {
  const more = payload.length - MAX_PAYLOAD_CHARACTERS
  return [
    element('pre', { tabindex: '0' }, escapeText(payload.slice(0, MAX_PAYLOAD_CHARACTERS))),
    paragraph(
      `${count(payloadBytes, 'byte')} of payload${more > 0 ? `; ${more} more characters are not shown` : ''}`,
      'faint',
    ),
  ]
}

/** Renders the section with the diagrams of one batch. */
export function batchSection({ batchId, pictures }: ReportBatch): string {
  const title = `Batch ${shortId(batchId, SHORT)}`
  if (typeof pictures === 'string') return section(`batch-${batchId}`, title, paragraph(pictures))
  const { numbers, tree, order, signatures, timeline } = pictures
  return section(
    `batch-${batchId}`,
    title,
    paragraph(batchId, 'faint'),
    figure('Tree: how the batch and its votes were forwarded', drawTreeSvg(tree, numbers)),
    figure('Order: why the batch has this position', drawOrderLinesSvg(order, numbers), orderWords(order)),
    figure(
      'Signatures: who signed what',
      signatures.length === 0 ? '' : drawSignatureSvg(signatures, numbers),
      signatureWords(pictures),
    ),
    figure('Timeline: the phases at each signer', drawTimelineSvg(timeline, numbers)),
  )
}

/**
 * Renders the explanations of an order, followed by a collapsed section with the scores, votes and
 * pairs.
 */
function orderWords(order: OrderData): string {
  return (
    list('ol', orderSentences(order)) +
    element('details', {}, element('summary', {}, 'Scores, votes and pairs'), wide(drawOrderCountsSvg(order)))
  )
}

function signatureWords({
  signatures,
}: {
  signatures: readonly { phase: string; valid: boolean; missing: readonly number[]; reason?: string }[]
}): string {
  if (signatures.length === 0) return paragraph('The queried node returned no signature for this batch.')
  return list(
    'ul',
    signatures.map(({ phase, valid, missing, reason }) => {
      const verdict = valid ? 'verified when this report was generated' : `invalid: ${reason ?? 'no reason is known'}`
      return `${phase}: ${verdict}; missing: ${signerRanges(missing) || 'nobody'}`
    }),
  )
}

/** Renders the proven and suspected faults. */
export function faultParts(
  { evidence, suspicion, asked: queried, silent: unresponsive, advice: proofAdvice }: FaultsData,
  fileCell: (file: string) => Cell = (file) => file,
): string[] {
  const proved =
    evidence.length === 0
      ? paragraph('Proved: nothing.')
      : paragraph(`Proved: ${count(evidence.length, 'proof')}, verified using only the manifest.`) +
        table(
          ['signers', 'what', 'why', 'batches', 'since', 'held by', 'file'],
          evidence.map(({ signers, kind, reason, batchIds, since, heldBy, file }) => [
            signerRanges(signers),
            kind,
            reason,
            batchIds.map((id) => shortId(id, SHORT)).join(', '),
            timeText(since),
            nodeListText(heldBy),
            fileCell(file),
          ]),
        ) +
        paragraph(proofAdvice, 'faint')
  const rows = suspicion.map(({ signer, reason, count: times, since, last, observers, isShared, advice }) => [
    signer,
    reason,
    times,
    timeText(since),
    timeText(last),
    `${nodeListText(observers)}${isShared ? '' : ' (too few to rule out a false report)'}`,
    advice,
  ])
  const listed = table(['signer', 'reason', 'times', 'since', 'last', 'seen by', 'what to do'], rows)
  const suspected =
    rows.length === 0
      ? paragraph('Suspected: nobody.')
      : paragraph('Suspected: reported without proof; the reporting nodes may be Byzantine.') +
        (rows.length > MAX_LISTED
          ? element('details', {}, element('summary', {}, `${rows.length} suspicions`), listed)
          : listed)
  return [
    proved,
    suspected,
    paragraph(`Queried: ${nodeListText(queried)}. Unresponsive: ${nodeListText(unresponsive)}.`, 'faint'),
  ]
}

/** Lists node names, or gives only their count if there are many. */
function nodeListText(names: readonly string[]): string {
  return names.length > MAX_LISTED ? count(names.length, 'node') : names.join(', ') || 'nobody'
}

function statusParts(status: ReportStatus): string[] {
  const { n, quorum, ready, signers, peers } = status
  return [
    paragraph(
      `${ready ? 'Ready' : 'Not ready: no quorum'} · ${count(n, 'signer')}, ${quorum} are a quorum. ${boundsText(status)}.`,
    ),
    table(
      ['signer', 'name', 'state', 'attack strategy', 'executed', 'order', 'machine'],
      signers.map(({ index, name, state, lie: strategy, executed, orderDigest, machineDigest }) => [
        index,
        name,
        state,
        strategy,
        executed,
        orderDigest && shortId(orderDigest),
        machineDigest && shortId(machineDigest),
      ]),
    ),
    ...(peers.length === 0
      ? []
      : [
          table(
            ['peer', 'state', 'executed', 'behind', 'order', 'machine'],
            peers.map(({ index, state, executed, behind, orderDigest, machineDigest }) => [
              index,
              state,
              executed,
              behind,
              orderDigest && shortId(orderDigest),
              machineDigest && shortId(machineDigest),
            ]),
          ),
        ]),
  ]
}
