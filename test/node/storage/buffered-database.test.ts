/** Tests when the database of the value store writes a group (decision 0049). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BufferedDatabase } from '../../../src/lib/node/storage/buffered-database.js'
import { recordOf } from '../../../src/lib/node/storage/value-store-format.js'
import { sleep } from '../../../src/lib/system/clock.js'
import { mount } from '../../../src/lib/system/disk.js'
import { Dice } from '../../simulation/dice.js'
import { VirtualDisk } from '../../simulation/replicas/virtual-disk.js'
import { Folder } from '../../simulation/replicas/virtual-files.js'
import { VirtualTime } from '../../simulation/replicas/virtual-time.js'

/** Counts the groups that ten seconds of steady writes lead to. */
async function countGroups(isViewed: boolean): Promise<number> {
  const time = new VirtualTime()
  const clock = time.newClock()
  const disk = new VirtualDisk('/buffered', new Folder(new Map()), clock, new Dice('groups'))
  const unmount = mount('/buffered', disk)
  let groups = 0
  const work = async () => {
    const database = await BufferedDatabase.open('/buffered/values', {
      failed: ({ message }) => assert.unreachable(message),
    })
    for (let i = 0; i < 200; i++) {
      database.put('key', recordOf('key', String(i)))
      // The head is encoded once for each group.
      database.setHead(() => String(++groups))
      if (isViewed) await database.view('').close()
      await sleep(clock, 50)
    }
    await database.close()
  }
  await time.run(work(), 60_000).finally(unmount)
  return groups
}

test('values are written once a second, and more often while views search the unwritten ones', async () => {
  const [plain, viewed] = [await countGroups(false), await countGroups(true)]
  assert.ok(plain >= 9 && plain <= 11, `${plain} groups`)
  assert.ok(viewed >= 35, `${viewed} groups`)
})

test.run()
