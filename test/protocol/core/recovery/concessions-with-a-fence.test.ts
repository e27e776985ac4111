// runs in CI
/**
 * The fence F cannot be accepted before batch B is decided (EPOCH-43). Signer 0 refuses B because of
 * its outdated accept for C, and C because of its outdated accept for F (NACK-5).
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import { Attack } from '../attack.js'
import { change } from '../membership/eviction.js'
import { HOP_MS } from '../small-cluster.js'

const test = suite('concessions with a fence')
const LIAR = 6

/** Each letter is a batch. A value is written as its batch, followed by its predecessors. */
const CASES = [
  {
    name: 'has a forced value',
    arrivals: ['BFC', 'CBF', 'CFB', 'CFB', 'FBC', 'FBC'],
    outdated: ['FB', 'CF'],
    forced: ['CB', 'BF'],
  },
  {
    name: 'has no forced value, and waits at the signer that refuses',
    arrivals: ['BFDC', 'CBFD', 'CFBD', 'CDFB', 'DFBC', 'FBDC'],
    outdated: ['FB', 'CF'],
    forced: ['CBD', 'BF', 'DFB'],
  },
  {
    name: 'has no forced value, and waits at other signers',
    arrivals: ['FBDC', 'CBFD', 'CBFD', 'CDFB', 'DFBC', 'FBDC'],
    outdated: ['F', 'CF'],
    forced: ['CBD', 'BF', 'DFB'],
  },
]

for (const deltaMs of [0, 50])
  for (const { name, arrivals, outdated, forced } of CASES)
    test(`the epoch ends with deltaMs ${deltaMs} if the fence ${name}`, () => {
      const story = new Attack({ n: 7, liars: [LIAR], deltaMs })
      const { cluster, honest } = story
      const { transaction } = change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2)
      const fence = story.batchWith(LIAR, 0, transaction)
      const batches = new Map([['F', fence], ...[...'BCD'].map((letter) => [letter, story.batch(LIAR)] as const)])
      const batchesOf = (letters: string) => [...letters].map((letter) => present(batches.get(letter), 'a batch'))
      for (const [signer, letters] of arrivals.entries())
        for (const batch of batchesOf(letters)) story.arrive(batch, [signer])
      cluster.run(5 * HOP_MS)
      const orderOf = (letters: string): Order => {
        const [first, ...predecessors] = batchesOf(letters)
        const batch = present(first, 'a batch')
        const wanted = predecessors.map(({ id }) => id).sort()
        const possible = honest.map((absent) => {
          const voters = [...honest.filter((signer) => signer !== absent), LIAR]
          return story.orderOfVotes(batch, story.votes(batch, voters, predecessors))
        })
        const order = possible.find(({ value }) => value.predecessors.join() === wanted.join())
        return present(order, `votes that give ${letters}`)
      }
      for (const letters of outdated) story.order(orderOf(letters), [0], 0)
      for (const letters of forced) story.order(orderOf(letters), honest.slice(1), 0)
      cluster.run(2 * deltaMs + HOP_MS)
      for (const signer of honest)
        assert.is(cluster.recordsOf(signer, 'accept').length, (signer === 0 ? outdated : forced).length)
      const hasEnded = () => honest.every((signer) => cluster.orderAt(signer).includes(fence.id))
      assert.ok(cluster.runUntil(hasEnded))
      for (const signer of honest) assert.equal(cluster.orderAt(signer), cluster.orderAt(0))
    })

test.run()
