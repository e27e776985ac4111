/**
 * Formats one signer for a terminal: its keys, votes and latencies, its participation as other
 * nodes report it, and its proven or suspected faults.
 */

import { joined, type Painted, type TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import { faultsVerdict, sentenceLines } from '../batch/verdict.js'
import { type Line, milliseconds, printLines } from '../drawing/terminal-formatting.js'
import { faultLines } from './format-fault-report.js'
import type { FaultsData } from './merge-fault-reports.js'
import { stateName } from './state-names.js'

/** The 50th, 95th and 99th percentiles of a latency, in milliseconds. */
interface Percentiles {
  readonly p50: number
  readonly p95: number
  readonly p99: number
}

/** The data about one signer. The self-reported fields are null if the signer does not respond. */
export interface SignerData {
  readonly index: number
  readonly name: string
  readonly region: string
  readonly publicKey: string
  readonly linkKey: string
  readonly state: string | null
  readonly executed: number | null
  /**
   * The self-reported numbers of votes cast and missed, over the recent batches whose times the
   * signer has kept.
   */
  readonly votes: { readonly given: number; readonly missed: number } | null
  readonly latencyMs: {
    readonly vote: Percentiles | null
    readonly commit: Percentiles | null
    readonly execute: Percentiles | null
  } | null
  /**
   * Each other node's statistics on its recent certificates: how many include this signer, and how
   * many consecutive ones do not.
   */
  readonly seen: readonly {
    readonly by: string
    readonly decisions: number
    readonly counted: number
    readonly missingInARow: number
  }[]
  readonly faults: FaultsData
}

const LABEL = 12
/** The maximum number of nodes that are listed by name. */
const MAX_LISTED_NODES = 4

/** Formats one signer as text. `at` holds the flags that select the cluster in commands. */
export function signerText(data: SignerData, options: TextOptions, at = ''): Painted {
  const { index, name, region, state, executed, votes, latencyMs, seen } = data
  const rows: [string, string][] = [
    ['name', region === '' ? name : `${name} · ${region}`],
    ['state', state === null ? stateName('silent') : `${stateName(state)}, ${executed} batches executed`],
    ['BLS key', data.publicKey],
    ['link key', data.linkKey],
    ['votes', votes === null ? '' : `${votes.given} cast, ${votes.missed} missed in recent batches`],
    ...(['vote', 'commit', 'execute'] as const).map((what): [string, string] => [
      `to ${what}`,
      percentilesText(latencyMs?.[what] ?? null),
    ]),
    ...participationTexts(seen).map((text, i): [string, string] => [i === 0 ? 'counted' : '', text]),
  ]
  const lines = rows
    .filter(([, text]) => text !== '')
    .flatMap(([label, text]) =>
      wrap(text, Math.max(20, options.width - LABEL)).map(
        (part, i): Line => [['faint', (i === 0 ? label : '').padEnd(LABEL)], part],
      ),
    )
  const note: Line = [['faint', 'A certificate needs only a quorum, so a correct signer may be missing from some.']]
  // Lines are not truncated, so that long keys can be copied.
  const uncut = { ...options, width: Number.POSITIVE_INFINITY }
  // These are the faults of one signer, so they cannot clear the others.
  const findings = faultsVerdict(data.faults).filter(({ tone }) => tone === 'bad' || tone === 'warn')
  const verdict = sentenceLines(findings, options.width)
  return joined([
    printLines([...verdict, [['strong', `Signer ${index}`]], ...lines, note, []], uncut),
    printLines(faultLines(data.faults, options.width, { at }), options),
  ])
}

/** Describes the signer's participation as other nodes report it. Identical reports are merged. */
function participationTexts(seen: SignerData['seen']): string[] {
  const alike = new Map<string, string[]>()
  for (const { by, decisions, counted, missingInARow } of seen) {
    const text = `in ${counted} of the last ${decisions} certificates${missingInARow > 0 ? `, missing from the latest ${missingInARow}` : ''}`
    alike.set(text, [...(alike.get(text) ?? []), by])
  }
  return [...alike].map(
    ([text, nodes]) => `${nodes.length > MAX_LISTED_NODES ? `${nodes.length} nodes` : nodes.join(', ')}: ${text}`,
  )
}

function percentilesText(latency: Percentiles | null): string {
  return latency === null
    ? ''
    : `p50 ${milliseconds(latency.p50)}, p95 ${milliseconds(latency.p95)}, p99 ${milliseconds(latency.p99)}`
}
