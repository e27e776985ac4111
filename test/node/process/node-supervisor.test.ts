/**
 * The incarnations of a signer in its process. Only one runs at a time, even if it restarts before
 * its start has finished, and none starts after shutdown.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeSupervisor } from '../../../src/lib/node/process/node-supervisor.js'

/** Lets all work run that only waits for the event loop. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A signer whose starts and stops finish when the test says so. */
class Script {
  readonly seen: string[] = []
  readonly failures: unknown[] = []
  readonly #waiting = new Map<string, { resolve: () => void; reject: (error: Error) => void }>()
  readonly #startsOver: (() => void)[] = []
  readonly lives = new NodeSupervisor({
    start: async ({ restarts, startsOver }) => {
      const number = this.#startsOver.push(startsOver)
      assert.is(restarts, number - 1)
      await this.#step(`start ${number}`)
      return { stop: () => this.#step(`stop ${number}`), removePidFile: () => this.seen.push(`forget ${number}`) }
    },
    failed: (error) => this.failures.push(error),
  })

  #step(name: string): Promise<void> {
    this.seen.push(name)
    return new Promise((resolve, reject) => this.#waiting.set(name, { resolve, reject }))
  }

  async ends(name: string, error?: Error): Promise<void> {
    const waiting = this.#waiting.get(name)
    if (!waiting) throw new Error(`${name} has not begun; there were ${this.seen.join(', ')}`)
    if (error) waiting.reject(error)
    else waiting.resolve()
    await turn()
  }

  async startsOver(number: number): Promise<void> {
    this.#startsOver[number - 1]?.()
    await turn()
  }
}

test('an incarnation that requests a restart while starting is stopped once started, and only then does the next start', async () => {
  const script = new Script()
  await script.startsOver(1)
  assert.equal(script.seen, ['start 1'])
  await script.ends('start 1')
  await script.lives.started
  assert.equal(script.seen, ['start 1', 'stop 1'])
  await script.ends('stop 1')
  assert.equal(script.seen, ['start 1', 'stop 1', 'start 2'])
  await script.startsOver(2)
  await script.ends('start 2')
  assert.equal(script.seen, ['start 1', 'stop 1', 'start 2', 'stop 2'])
  assert.equal(script.failures, [])
})

test('a shutdown while an incarnation stops starts no further one, and stops it only once', async () => {
  const script = new Script()
  await script.ends('start 1')
  await script.startsOver(1)
  const end = script.lives.end()
  await script.ends('stop 1')
  await end
  assert.equal(script.seen, ['start 1', 'stop 1'])
})

test('a shutdown while an incarnation starts stops that incarnation', async () => {
  const script = new Script()
  await script.ends('start 1')
  await script.startsOver(1)
  await script.ends('stop 1')
  const end = script.lives.end()
  await turn()
  await script.ends('start 2')
  await script.startsOver(2)
  await script.ends('stop 2')
  await end
  assert.equal(script.seen, ['start 1', 'stop 1', 'start 2', 'stop 2'])
})

test('a failure of the first start goes to the caller, and a failure of a later incarnation is reported', async () => {
  for (const step of ['stop 1', 'start 2']) {
    const script = new Script()
    await script.ends('start 1')
    await script.startsOver(1)
    if (step === 'start 2') await script.ends('stop 1')
    const error = new Error(`${step} fails`)
    await script.ends(step, error)
    assert.equal(script.failures, [error])
    script.lives.abort()
    assert.is(script.seen.at(-1), 'forget 1')
  }
  const script = new Script()
  const started = script.lives.started.catch((error: Error) => error.message)
  await script.ends('start 1', new Error('no start'))
  assert.is(await started, 'no start')
  assert.equal(script.failures, [])
})

test.run()
