/** Equal frames are decoded once, within the limits of the cache. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeCached } from '../../../src/lib/node/replica/message-cache.js'
import { encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'

const ID = 'ab'.repeat(32)

const inquiry = (rank: number, length = 1): Message => ({
  type: 'inquire',
  items: Array.from({ length }, () => ({ batchId: ID, rank })),
})

function receive(message: Message, clusterId = ID): Message {
  const codec = messageCodec(clusterId)
  const received = decodeCached(clusterId, codec, encodeMessage(codec, message))
  assert.equal(received, message)
  return received
}

test('equal frames of one cluster give the same object', () => {
  const first = receive(inquiry(0))
  assert.is.not(receive(inquiry(1)), first)
  assert.is(receive(inquiry(0)), first)
  assert.is.not(receive(inquiry(0), 'cd'.repeat(32)), first)
})

test('the cache holds neither large frames nor more than 128 messages', () => {
  assert.is.not(receive(inquiry(0, 300)), receive(inquiry(0, 300)))
  const first = receive(inquiry(2))
  for (let i = 1; i <= 128; i++) receive(inquiry(2 + i))
  assert.is.not(receive(inquiry(2)), first)
})

test.run()
