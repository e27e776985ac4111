// time limit: 2700 s
// alone
/**
 * Follows operating/deployment-targets.md on real Docker and Kubernetes. One client writes and reads
 * through all operations on Kubernetes, and none of its calls may fail.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'uvu'
import { bundled } from '../bundled-scripts.js'
import { skipped } from '../skip.js'
import { buildImage, operateCompose } from './docker-steps.js'
import * as kubernetes from './kubernetes-steps.js'
import { Operator } from './operator.js'
import type { Calls } from './steady-client.js'
import { record, Testbed, TRANSCRIPT, whyNoTestbed } from './testbed.js'

const OPERATIONS = {
  'a peer': kubernetes.addPeer,
  'a drain': kubernetes.drain,
  'a rolling restart': kubernetes.restart,
  'an upgrade of the application': kubernetes.upgrade,
  'the recovery of a lost store': kubernetes.recover,
  'a dead host': kubernetes.moveFromDeadHost,
  'the replacement of a signer whose host died with its volumes': kubernetes.replaceOnDeadHost,
  'the outcome': kubernetes.checkOutcome,
}

/** Starts the steady client, and returns the function that gets its calls since the last time. */
async function startClient(operator: Operator): Promise<() => Promise<Calls>> {
  const program = await bundled(new URL('./steady-client.ts', import.meta.url))
  const client = operator.testbed.spawn(operator.argumentsOf(`node '${program}'`))
  const lines = createInterface({ input: client.stdout })[Symbol.asyncIterator]()
  return async () => {
    client.stdin.write('\n')
    const { done, value } = await lines.next()
    if (done) throw new Error(`the client has ended:\n${(await client).stderr}`)
    return JSON.parse(value)
  }
}

async function runSteps(testbed: Testbed): Promise<void> {
  const step = async (name: string, run: () => Promise<void>): Promise<void> => {
    const [startedMs, used] = [Date.now(), testbed.usedSeconds]
    record(`== ${name}`)
    await run()
    const seconds = Math.round((Date.now() - startedMs) / 1000)
    record(`== ${name}: passed in ${seconds} s, with ${Math.round(testbed.usedSeconds - used)} s of processor time`)
  }
  const trial = new Operator(testbed, 'compose', ['on_docker_host'])
  await step('the image', () => buildImage(trial))
  await step('Compose', () => operateCompose(trial))

  const operator = new Operator(testbed, 'kubernetes')
  await step('the installation on Kubernetes', () => kubernetes.install(operator))
  await step('the pods', () => kubernetes.checkPods(operator))
  const takeCalls = await startClient(operator)
  for (const [name, operate] of Object.entries(OPERATIONS))
    await step(name, async () => {
      await operate(operator)
      const { writes, reads, failures, slowestMs } = await takeCalls()
      record(`== ${name}: ${writes} writes, ${reads} reads, ${failures.length} failures, slowest ${slowestMs} ms`)
      assert.deepEqual(failures, [])
      assert.ok(writes > 0 && reads > 0)
    })
}

test('the manual’s operations work on Docker and Kubernetes, and no call of a client fails', async () => {
  const reason = await whyNoTestbed()
  if (reason) return skipped(1, reason)
  mkdirSync(dirname(TRANSCRIPT), { recursive: true })
  writeFileSync(TRANSCRIPT, '')
  const testbed = new Testbed(mkdtempSync(join(tmpdir(), 'musig-containers-')))
  try {
    await testbed.start()
    await runSteps(testbed)
  } catch (error) {
    record(`${error}`)
    record(await testbed.run('describe_failure').catch(String))
    console.log(`The commands and the logs of the containers are in ${TRANSCRIPT}`)
    throw error
  } finally {
    await testbed.stop()
  }
})

test.run()
