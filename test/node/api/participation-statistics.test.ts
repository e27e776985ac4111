/** The participation statistics that a node reports. They use few enough batches to be fast. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeState } from '../../../src/lib/node/api/reads/response-builders.js'
import { participationResponse } from '../../../src/lib/node/api/status/participation-statistics.js'

const logsOf = (ids: string[]) => ({ count: ids.length, from: (start: number) => ids.slice(Math.max(0, start)) })

test('only the latest 32 batches are examined, because each may need a disk read of a mebibyte or more', () => {
  const asked: string[] = []
  const executed = Array.from({ length: 1000 }, (_, i) => `batch ${i}`)
  const certificate = { type: 'slow', epoch: 0, signers: Uint8Array.of(0b0101), value: { tallies: null } }
  const get = (id: string) => {
    asked.push(id)
    return { committed: { certificate } }
  }
  const subject = {
    manifest: { signers: [1, 2, 3] },
    journal: { logs: logsOf(executed), manifest: { epoch: 0 }, get },
    timeline: { all: () => [] },
  }
  const { decisions, signers } = participationResponse(subject as unknown as NodeState)
  assert.equal([asked.length, asked[0], decisions], [32, 'batch 999', 32])
  assert.equal(
    signers.map(({ counted, missingInARow }) => [counted, missingInARow]),
    [
      [32, 0],
      [0, 32],
      [32, 0],
    ],
  )
})

test('a batch is contested unless a quorum of its votes agrees', () => {
  const fast = (...groups: number[]) => ({
    type: 'fast',
    epoch: 0,
    votes: { entries: groups.map((bits) => ({ signers: Uint8Array.of(bits) })) },
  })
  const slow = (before: number) => {
    const value = { base: new Map(), tallies: { m: 4, inc: new Map([['other', before]]) } }
    return { type: 'slow', epoch: 0, signers: Uint8Array.of(0b1111), value }
  }
  const contested = [fast(0b11111), fast(0b01111, 0b10000), fast(0b00111, 0b01000, 0b10000), slow(2), slow(4)].map(
    (certificate) => {
      const subject = {
        manifest: { signers: [0, 1, 2, 3, 4], quorum: 4 },
        journal: { logs: logsOf(['batch']), manifest: { epoch: 0 }, get: () => ({ committed: { certificate } }) },
        timeline: { all: () => [] },
      }
      return participationResponse(subject as unknown as NodeState).contested
    },
  )
  assert.equal(contested, [0, 0, 1, 1, 0])
})

test.run()
