// time limit: 1800 s
/** kill -9 of a signer at every record and every message of its own eviction. */
import * as assert from 'uvu/assert'
import { type Crashing, kill, metOf, poll } from './crash-fixture.js'
import type { Order } from './crash-point.js'
import { runScenario, tryEachPoint } from './killed-in-reconfiguration.js'

runScenario(
  'killed during its eviction: the others continue, and it executes no transfer after a restart',
  async (bench, bundle) => {
    /** Evicts a signer that has received the given instruction. */
    const evict = async (order: Order): Promise<Crashing> => {
      if (bench.all.length < bench.n) await bench.change()
      const signer = bench.all.at(-1) ?? 0
      await bench.musig('kill', String(signer))
      const crashing = await bench.start(signer)
      // The signer may have to replay earlier epochs before it reaches its own.
      await bench.settled()
      await bench.tell(crashing, order)
      await bench.change()
      await bench.settled()
      await poll(
        `signer ${signer} dies or executes its eviction`,
        async () => crashing.isOver() || (await bench.status(signer)).evictedIn !== null,
      )
      if (!(await bench.hasDied(crashing))) await kill(crashing)
      const again = bench.spawn(signer, process.execPath, [bundle])
      await poll(`signer ${signer} responds`, async () => (await bench.status(signer)).epoch >= 0)
      assert.is(await bench.submit(bench.transfer(), signer, 500), undefined)
      await kill(again)
      return crashing
    }
    const steps = new Set<string>()
    for (let i = 0; i < 3; i++)
      for (const step of (await evict({ type: 'watch', role: 'evicted', isChange: true })).steps) steps.add(step)
    return await tryEachPoint(
      'evicted',
      steps,
      async (point) => metOf(await evict({ type: 'die', point })) !== undefined,
    )
  },
)
