/** A review reads a limited number of files, so a long gap closes in several steps. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { epochFileName } from '../../../../src/lib/node/replica/history/epoch-file.js'
import { HistoryInventory } from '../../../../src/lib/node/replica/sinks/history-inventory.js'

const EPOCHS = 2500

/** Returns the first missing epoch after each of three reviews of a gap that has been copied in. */
async function reviewGap(damagedEpoch?: number) {
  const files = Array.from({ length: EPOCHS }, (_, epoch) => epochFileName(epoch))
  const [names, stamps] = [new Set(files), new Map<string, string>()]
  const folder = {
    path: 'history',
    list: async () => [...names].sort(),
    stampOf: async () => 'stamp',
    add: async (name: string) => names.add(name),
    remove: async (name: string) => names.delete(name),
    rename: async (from: string, to: string) => names.add(to).delete(from),
  }
  const inventory = new HistoryInventory(folder as never, { content: { stamps }, save() {} } as never, {} as never)
  await inventory.addGap(0, EPOCHS - 1)
  const firsts = []
  for (let i = 0; i < 3; i++) {
    // Stored findings stand in for the content of the files.
    for (const [epoch, name] of files.entries()) stamps.set(name, epoch === damagedEpoch ? 'stamp damaged' : 'stamp')
    firsts.push((await inventory.review(EPOCHS)).gaps[0]?.first)
  }
  return firsts
}

test('only files that were checked fill a gap', async () => {
  assert.equal(await reviewGap(1200), [1000, 1200, 1200])
  assert.equal(await reviewGap(), [1000, undefined, undefined])
})

test.run()
