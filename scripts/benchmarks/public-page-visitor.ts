/** The process of the visitor in `public-page.ts`. It never waits as a refusal asks it to. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/lib/base/errors.js'
import { Visitor, type Way } from '../../test/node/api/users/greedy-visitor.js'
import { type PublicShop, ticketOf } from '../../test/node/api/users/public-shop.js'

export interface Visit extends Pick<PublicShop, 'addresses' | 'manifest'> {
  token: string
  /** Whether it gets a ticket of the same account for each key. */
  hasAccount: boolean
  ways: Way[]
  requests: number
}

process.on('disconnect', () => process.exit())
process.send?.('loaded')
const visit: Visit = (await once(process, 'message'))[0]
const { token, hasAccount, ways, requests, addresses } = visit
const visitor = new Visitor(visit)
process.on('message', () => process.send?.(visitor.counts))

function newIdentity() {
  const secretKey = new Uint8Array(randomBytes(32))
  return { secretKey, token: hasAccount ? ticketOf(token, secretKey, 'visitor') : token }
}

for (let i = 0; i < requests; i++, await sleep(10))
  for (const signer of addresses.keys())
    void visitor.repeat(present(ways[i % ways.length], 'a way'), newIdentity, signer, 0)
