/**
 * Defines the shape, colour and legend text of each kind of message on the play page. Messages that
 * only compare logs are not shown.
 */

import type { Message } from '../core/model/message.js'
import type { PALETTE, Shape } from '../inspect/svg-primitives.js'

/** How one kind of message is drawn, and how the legend describes it. */
export interface MessageStyle {
  readonly name: string
  readonly phase: string
  readonly shape: Shape
  readonly tone: keyof typeof PALETTE
  readonly types: readonly Message['type'][]
}

/** The styles of all displayed messages. A message refers to its style by index. */
export const MESSAGE_STYLES: readonly MessageStyle[] = [
  { name: 'a transaction travels down the tree', phase: '1a', shape: 'disc', tone: 'line0', types: ['propose'] },
  { name: 'votes travel up the tree', phase: '1b', shape: 'up', tone: 'line1', types: ['vote'] },
  { name: 'a proposed order travels down the tree', phase: '3a', shape: 'square', tone: 'line5', types: ['order'] },
  { name: 'accepts travel up the tree', phase: '3a', shape: 'diamond', tone: 'line3', types: ['accept', 'refuse'] },
  {
    name: 'the certificate travels down the tree',
    phase: '2, 3b',
    shape: 'ring',
    tone: 'line2',
    types: ['certificate'],
  },
  {
    name: 'recovery: another signer takes over',
    phase: 'ballot 1, 2, …',
    shape: 'down',
    tone: 'line4',
    types: ['timeout', 'prepare', 'promise', 'forwarded'],
  },
  {
    name: 'a signer relays a transaction to all others',
    phase: 'fair order',
    shape: 'open-down',
    tone: 'line0',
    types: ['relay'],
  },
  {
    name: 'the root signer asks for arrival reports, and gets them',
    phase: 'fair order',
    shape: 'open-up',
    tone: 'line3',
    types: ['report-request', 'report'],
  },
  {
    name: 'check for conflicting decisions',
    phase: 'guard',
    shape: 'plus',
    tone: 'faint',
    types: ['notice', 'inquire', 'finals'],
  },
  {
    name: 'signers agree on the batches that end the epoch',
    phase: 'reconfiguration',
    shape: 'open-diamond',
    tone: 'line2',
    types: ['executed', 'closed'],
  },
  {
    name: 'a signer fetches what it missed',
    phase: '',
    shape: 'box',
    tone: 'faint',
    types: ['fetch', 'fetch-sequence', 'have', 'ask', 'shares', 'recall', 'recalled', 'bodies-request', 'bodies'],
  },
  {
    name: 'signed statements and evidence of faults',
    phase: '',
    shape: 'cross',
    tone: 'bad',
    types: ['heard', 'halves', 'proof', 'proof-offer', 'proof-request'],
  },
]

const STYLE_INDEXES = new Map(MESSAGE_STYLES.flatMap(({ types }, index) => types.map((type) => [type, index] as const)))

/** Returns the index of a message's style in `MARKS`, or undefined if the message is not shown. */
export function styleIndexOf({ type }: Message): number | undefined {
  return STYLE_INDEXES.get(type)
}
