/** The schemas of the messages that only subscriptions and watches have (api.md, *Subscriptions*). */

import type { EndReason } from '../../../src/lib/node/api/subscriber-channel.js'
import { derived } from './derived-schemas.js'
import { anyOf, boolean, component, named, oneOf, text, untypedComponent } from './schema.js'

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

/** The data of one event of a watch. */
export const watchEvent = named<unknown>(
  'WatchEvent',
  'The `data` of one event. An event without a name is a `ProvedValue` or a `Hint`, `heartbeat` is a `Heartbeat`, and `end` is a `StreamEnd`.',
  anyOf(derived('ProvedValue'), derived('Hint'), heartbeat, streamEnd),
)

/** The data of one Server-Sent Event. */
export const subscriptionEvent = named<unknown>(
  'SubscriptionEvent',
  'The `data` of one event. An event without a name is a `TransactionResult`, `cursor` is a `Cursor`, `proof` is an `EndOfBatch`, and `end` is a `StreamEnd`.',
  anyOf(derived('TransactionResult'), cursor, derived('EndOfBatch'), streamEnd),
)
