/** The schemas of the messages that only subscriptions and watches have (api.md, *Subscriptions*). */

import type { EndReason } from '../../../src/lib/node/api/streams/subscriber-channel.js'
import { derived } from './derived-schemas.js'
import { anyOf, boolean, component, list, named, nullable, oneOf, optional, text, untypedComponent } from './schema.js'

const cursor = untypedComponent('Cursor', 'A point from which a subscription can resume, at any node.', {
  reached: [text, 'The value of `after` with which to resume.'],
  history: [text, 'The value of `history` with which to resume.'],
})

const streamEnd = component<{ reason: EndReason; message: string }>('StreamEnd', 'Why a node ends an event stream.', {
  reason: [oneOf('unavailable', 'revoked', 'pruned'), 'With `revoked`, get a new token. Otherwise try another node.'],
  message: [text, 'One line for people.'],
})

const heartbeat = untypedComponent('Heartbeat', 'Tells a watcher that the node keeps up with the cluster.', {
  current: [boolean, 'Always true.'],
})

const change = list(nullable(text), { minItems: 2, maxItems: 2 })
const pageUpdate = untypedComponent('PageUpdate', 'A message of a watch of pages.', {
  page: [text, 'The query path of the page.'],
  isWhole: optional(boolean, 'Whether the steps begin with an empty page, and not with the last one that was sent.'),
  steps: [
    nullable(list(list(change))),
    'Each step lists pairs of a key and its stored JSON, or null if the key leaves the page. Null in place of the steps means that the node sends this page no more.',
  ],
})

/** The data of one event of a watch. */
export const watchEvent = named<unknown>(
  'WatchEvent',
  'The `data` of one event. An event without a name is a `ProvedValue`, a `Hint` or a `PageUpdate`, `heartbeat` is a `Heartbeat`, and `end` is a `StreamEnd`.',
  anyOf(derived('ProvedValue'), derived('Hint'), pageUpdate, heartbeat, streamEnd),
)

/** The data of one Server-Sent Event. */
export const subscriptionEvent = named<unknown>(
  'SubscriptionEvent',
  'The `data` of one event. An event without a name is a `TransactionResult`, `cursor` is a `Cursor`, `proof` is an `EndOfBatch`, and `end` is a `StreamEnd`.',
  anyOf(derived('TransactionResult'), cursor, derived('EndOfBatch'), streamEnd),
)
