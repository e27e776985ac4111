// runs in CI
/** The guard's waits count from the moment at which a question leaves, however slow the disk is (GUARD-48). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const DELTA_MS = 100
const WRITE_MS = 3 * DELTA_MS
const SIGNERS = [0, 1, 2, 3, 4]

function slowDownDisk(s: Scenario, signer: number): void {
  const { store } = s.replica(signer)
  const append = store.append.bind(store)
  store.append = async (records) => {
    await new Promise<void>((resolve) => s.cluster.time.after(WRITE_MS, resolve))
    return append(records)
  }
}

/** Runs conflicting writes on slow disks. Returns for each accept how long before it the NOTICE had left. */
async function waitsBeforeAccepts(s: Scenario): Promise<number[]> {
  const { time, network } = s.cluster
  const sentAt = new Map<string, number>()
  const waits: number[] = []
  network.tamper = (from, to, message) => {
    const name = message.type === 'notice' && `${from} ${to} ${message.batchId} ${message.ballot}`
    if (name && !sentAt.has(name)) sentAt.set(name, time.now)
    return message
  }
  for (const signer of SIGNERS) {
    slowDownDisk(s, signer)
    s.replica(signer).observe({
      recordStep: (_, effects) => {
        for (const effect of effects) {
          if (effect.type !== 'persist' || effect.record.type !== 'accept') continue
          const { batchId, ballot } = effect.record.order
          for (const to of SIGNERS.filter((other) => other !== signer))
            waits.push(time.now - (sentAt.get(`signer ${signer} signer ${to} ${batchId} ${ballot}`) ?? time.now))
        }
      },
    })
  }
  for (let round = 0; round < 3; round++)
    for (const write of SIGNERS.map((signer) => s.submit(signer))) await s.expectExecuted(write)
  return waits
}

test('no signer accepts until its NOTICE has been on its way for 2Δ', () =>
  scenario({ deltaMs: DELTA_MS, hopTimeoutMs: 2000 }, async (s) => {
    const waits = await waitsBeforeAccepts(s)
    assert.ok(waits.length > 0, 'a batch takes the slow path')
    assert.ok(Math.min(...waits) >= 2 * DELTA_MS - 0.001, `a signer accepts after ${Math.min(...waits)} ms`)
  }))

test.run()
