/** The test of a signer that is killed during its own eviction. */
import * as assert from 'uvu/assert'
import { type CrashBench, type Crashing, kill, metOf, poll } from './crash-fixture.js'
import type { Order, Point } from './crash-point.js'
import { runScenario, tryEachPoint } from './killed-in-reconfiguration.js'

/** A cluster is replaced after this many evictions, because a new signer replays all its epochs. */
const EVICTIONS_PER_CLUSTER = 3
/** The number of evictions in which the signer's steps are collected. */
const WATCHED_EVICTIONS = 3

/** Registers and runs the test for the crash points with these actions. */
export function killedInEviction(actions: readonly Point['action'][]): void {
  const name = `killed during its eviction (${actions.join(', ')}): the others continue, and it executes no transfer after a restart`
  runScenario(name, async (first, { bundle, renew }) => {
    let bench = first
    let evictions = 0
    const evictNext = async (order: Order) => {
      if (evictions > 0 && evictions % EVICTIONS_PER_CLUSTER === 0) bench = await renew()
      evictions++
      return await evict(bench, bundle, order)
    }
    const steps = new Set<string>()
    for (let i = 0; i < WATCHED_EVICTIONS; i++)
      for (const step of (await evictNext({ type: 'watch', role: 'evicted', isChange: true })).steps)
        if (actions.some((action) => step.startsWith(action))) steps.add(step)
    return await tryEachPoint(
      'evicted',
      steps,
      async (point) => metOf(await evictNext({ type: 'die', point })) !== undefined,
    )
  })
}

/** Evicts a signer that has received the given instruction, and restarts it if it has died. */
async function evict(bench: CrashBench, bundle: string, order: Order): Promise<Crashing> {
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
  const evicted = (await bench.hasDied(crashing)) ? bench.spawn(signer, process.execPath, [bundle]) : crashing
  await poll(`signer ${signer} responds`, async () => (await bench.status(signer)).epoch >= 0)
  assert.is(await bench.submit(bench.transfer(), signer, 500), undefined)
  await kill(evicted)
  return crashing
}
