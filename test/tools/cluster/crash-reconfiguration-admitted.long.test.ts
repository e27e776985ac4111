// time limit: 1800 s
/** kill -9 of a new signer at every record and every message of its own admission. */
import { type Crashing, kill, metOf, poll } from './crash-fixture.js'
import type { Order } from './crash-point.js'
import { runScenario, tryEachPoint } from './killed-in-reconfiguration.js'

runScenario('killed while it joins: it follows from the first epoch on, and is a signer in the end', async (bench) => {
  await bench.change()
  await bench.change()
  const signer = bench.all.at(-1) ?? 0
  await bench.musig('kill', String(signer))
  /** Starts the new signer with the given instruction, and waits until it has joined or died. */
  const join = async (order: Order): Promise<Crashing> => {
    const crashing = bench.startAnew(signer, order)
    await poll(
      `signer ${signer} is linked or dies`,
      async () => crashing.isOver() || (await bench.status(signer)).connected.length === bench.n - 1,
    )
    await bench.settled(bench.all, crashing)
    if (!(await bench.hasDied(crashing))) await kill(crashing)
    return crashing
  }
  const { steps } = await join({ type: 'watch', role: 'newcomer', isChange: true })
  const outcomes = await tryEachPoint('newcomer', steps, async (point) => {
    const hasDied = metOf(await join({ type: 'die', point })) !== undefined
    const again = await bench.start(signer)
    await bench.settled()
    await kill(again)
    return hasDied
  })
  await bench.start(signer)
  return outcomes
})
