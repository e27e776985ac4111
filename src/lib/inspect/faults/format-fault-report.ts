/**
 * Formats faulty signers for a terminal: proven faults first, then suspicions, each with advice.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import { timeText } from '../../base/time.js'
import { signersText } from '../drawing/signer-numbers.js'
import { count, type Line, printLines, shortId } from '../drawing/terminal-formatting.js'
import type { Contention, FaultsData, ProvedFault, SuspectedFault } from './merge-fault-reports.js'

/** The maximum number of proofs that are listed for one kind of fault by the same signers. */
const MAX_PROOFS_PER_FAULT = 2

interface Style {
  width: number
  evicted: readonly number[]
  at: string
}

/**
 * Formats all faults as text. If `since` is given, the heading states that earlier faults are
 * omitted. `at` holds the flags that select the cluster in suggested commands.
 */
export function faultsText(data: FaultsData, options: TextOptions, since?: number, at = ''): Painted {
  const { evidence, suspicion, asked: queried, silent: unresponsive, advice, evicted = [] } = data
  const style = { width: options.width, evicted, at }
  const responding = queried.length - unresponsive.length
  const period = since === undefined ? '' : ` since ${timeText(since)}`
  const head: Line = [['strong', 'Faults'], `${period} · ${responding} of ${count(queried.length, 'node')} responded`]
  return printLines(
    [
      head,
      ...(unresponsive.length === 0 ? [] : indented(`unresponsive: ${unresponsive.join(', ')}`, options.width)),
      [],
      evidence.length === 0
        ? [['good', 'Proved'], ': nothing']
        : [['bad', 'Proved'], `: ${count(evidence.length, 'proof')}, verified here using only the manifest`],
      ...groupProofs(evidence).flatMap((group) => proofGroupLines(group, style)),
      ...(advice === '' ? [] : [[], ...wrap(advice, Math.max(20, options.width - 2)).map((line) => [`  ${line}`])]),
      ...(evidence.length === 0 && data.contention ? indented(contentionText(data.contention), options.width) : []),
      [],
      suspicion.length === 0
        ? [['good', 'Suspected'], ': nobody']
        : [['warn', 'Suspected'], ': reported without proof; the reporting nodes may be Byzantine'],
      ...suspicion.flatMap((fault) => suspectedLines(fault, style)),
    ],
    options,
  )
}

/**
 * Describes how many recent batches were contested, because the absence of evidence means little
 * without contention.
 */
function contentionText({ batches, contested, advice }: Contention): string {
  const latest = batches === 1 ? 'the latest batch' : `the latest ${batches} batches`
  if (contested > 0) return `Contested: ${contested} of ${latest}.`
  return `No contested batch was seen${batches === 0 ? ': no batch has been decided in this epoch' : ` in ${latest}`}. ${advice}`
}

/**
 * Groups proofs by kind of fault and signers, because a Byzantine signer can produce a new proof
 * with every batch.
 */
function groupProofs(evidence: readonly ProvedFault[]): ProvedFault[][] {
  const groups = new Map<string, ProvedFault[]>()
  for (const fault of evidence) {
    const name = `${fault.kind} ${fault.signers.join(',')}`
    groups.set(name, [...(groups.get(name) ?? []), fault])
  }
  return [...groups.values()]
}

function proofGroupLines(group: readonly ProvedFault[], style: Style): Line[] {
  const { width } = style
  const more = group.length - MAX_PROOFS_PER_FAULT
  return [
    ...group.slice(0, MAX_PROOFS_PER_FAULT).flatMap((fault) => provedLines(fault, style)),
    ...(more > 0 ? indented(`and ${more} more of the same kind; --json and --export include all of them`, width) : []),
  ]
}

function provedLines(
  { kind, signers, batchIds, reason, since, heldBy, file }: ProvedFault,
  { width, evicted, at }: Style,
): Line[] {
  const gone = signers.filter((signer) => evicted.includes(signer))
  return [
    [
      ['bad', `  ✗ ${signersText(signers)}`],
      gone.length === 0 ? '' : ` (${gone.length < signers.length ? `${signersText(gone)} ` : ''}evicted)`,
      ` · ${kind}`,
      ['faint', ` · since ${timeText(since)}`],
    ],
    ...indented(
      batchIds.length === 0 ? reason : `${reason}; batches ${batchIds.map((id) => shortId(id, 12)).join(', ')}`,
      width,
    ),
    ...indented(`held by ${heldBy.join(', ')} as ${file}`, width),
    ...commandLines(['order', 'sig', 'tree'], batchIds[0], at),
  ]
}

function suspectedLines(
  { signer, reason, count: times, since, last, observers, batchIds, isShared, advice }: SuspectedFault,
  { width, at }: Style,
): Line[] {
  const [first, latest] = [timeText(since), timeText(last)]
  const [when, span] =
    since === null || last === null ? ['', ''] : first === latest ? [` · ${first}`, ''] : ['', `${first} to ${latest}`]
  return [
    [
      ['warn', `  ? signer ${signer}`],
      ` · ${reason}`,
      ['faint', ` · ${times === 1 ? 'once' : `${times} times`}${when}`],
    ],
    ...(span === '' ? [] : indented(span, width)),
    ...indented(`seen by ${observers.join(', ')}${isShared ? '' : ' (too few to rule out a false report)'}`, width),
    ...(batchIds.length === 0 ? [] : indented(`batches ${batchIds.map((id) => shortId(id, 12)).join(', ')}`, width)),
    ...indented(`→ ${advice}`, width),
    ...commandLines(['tree'], batchIds[0], at),
  ]
}

/** Returns the commands that show a batch. A Byzantine node may give any text as the id. */
function commandLines(views: readonly string[], batchId: string | undefined, at: string): Line[] {
  if (batchId === undefined || !/^[0-9a-f]{64}$/.test(batchId)) return []
  return views.map((view) => ['      ', ['command', `musig inspect ${view} ${shortId(batchId, 12)}${at}`]])
}

function indented(text: string, width: number): Line[] {
  return wrap(text, Math.max(20, width - 6)).map((line): Line => ['      ', ['faint', line]])
}
