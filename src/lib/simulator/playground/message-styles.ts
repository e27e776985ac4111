/**
 * Defines how the play page draws a message: its shape shows its kind, and its colour and label
 * show its transaction. Messages that only compare logs are not shown.
 */

import type { Shape } from '../../inspect/drawing/svg-primitives.js'
import type { Message } from '../../protocol/model/message.js'

/** One kind of message, with its name in the legend. */
export interface MessageStyle {
  readonly name: string
  readonly shape: Shape
  readonly types: readonly Message['type'][]
}

/** The styles of all displayed messages. A message refers to its style by index. */
export const MESSAGE_STYLES: readonly MessageStyle[] = [
  { name: 'Proposal', shape: 'disc', types: ['propose'] },
  { name: 'Vote', shape: 'up', types: ['vote'] },
  { name: 'Certificate', shape: 'ring', types: ['certificate'] },
  { name: 'Order', shape: 'square', types: ['order', 'lock'] },
  { name: 'Accept', shape: 'diamond', types: ['accept', 'endorse', 'refuse'] },
  {
    name: 'Recovery',
    shape: 'down',
    types: [
      'timeout',
      'prepare',
      'promise',
      'blockers',
      'justifications-request',
      'justifications',
      'forwarded',
      'sums',
    ],
  },
  { name: 'Relay', shape: 'open-down', types: ['relay'] },
  { name: 'Arrival report', shape: 'open-up', types: ['report-request', 'report'] },
  { name: 'Guard notice', shape: 'plus', types: ['notice', 'inquire', 'finals'] },
  { name: 'End of epoch', shape: 'open-diamond', types: ['executed', 'closed'] },
  {
    name: 'Catch-up',
    shape: 'box',
    types: ['fetch', 'fetch-sequence', 'have', 'ask', 'shares', 'recall', 'recalled', 'bodies-request', 'bodies'],
  },
  { name: 'Signed statements', shape: 'cross', types: ['heard', 'halves', 'proof', 'proof-offer', 'proof-request'] },
]

/** The styles of the fast path, which the legend lists from the start. */
export const FAST_PATH_STYLES = [0, 1, 2]

const STYLE_INDEXES = new Map(MESSAGE_STYLES.flatMap(({ types }, index) => types.map((type) => [type, index] as const)))

/** Returns the index of a message's style, or undefined if the message is not shown. */
export function styleIndexOf({ type }: Pick<Message, 'type'>): number | undefined {
  return STYLE_INDEXES.get(type)
}

/** The colours of T1, T2, … Red is left out, because it marks faults. */
const TONES = ['line0', 'line1', 'line5', 'line2', 'line3', 'line4'] as const

/** Returns the colour of a transaction or batch, from its display name. */
export function toneOf(name: string): (typeof TONES)[number] | 'faint' {
  return TONES[(Number(/^T(\d+)/.exec(name)?.[1]) - 1) % TONES.length] ?? 'faint'
}
