/**
 * The property of upgrades and repairs: whatever the order of independent batches, the lag and the
 * restarts of a node, it gives the receipts and reaches the state that the specification
 * prescribes, and none of its receipts ever changes.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import {
  batch,
  type Entry,
  expectedResults,
  KEYS,
  renew,
  repair,
  shuffled,
  tx,
  upgrade,
  type Version,
} from './history.js'
import { type Disk, TestNode } from './test-node.js'

export interface PropertyOptions {
  newDisk(random: SeededRandom): Disk
  isKeyed: boolean
  /** The number of epochs before the operators repair whatever is left. */
  epochs: number
  /** The number of nodes besides the one that the operators watch. */
  followers: number
}

export async function checkSameResults(seed: number, options: PropertyOptions): Promise<void> {
  const random = new SeededRandom(seed)
  const genesis: Version = { number: 0, isKeyed: options.isKeyed, fixes: 0 }
  const nodes: TestNode[] = []
  const newNode = (window?: number) => {
    nodes.push(new TestNode(options.newDisk(random), genesis, window))
    return (nodes.at(-1) as TestNode).restart()
  }
  try {
    const watched = await newNode()
    await operate(watched, genesis, random, options.epochs)
    const expected = expectedResults(genesis, watched.journal)
    const digest = await watched.assertResults(expected)
    for (let i = 0; i < options.followers; i++) {
      const node = await newNode(random.pick([1, 3, undefined]))
      await follow(node, shuffled(watched.journal, random), random)
      assert.is(await node.assertResults(expected), digest)
      await node.restart()
      assert.is(await node.assertResults(expected), digest)
    }
  } catch (error) {
    if (error instanceof Error)
      error.message = `seed ${seed}, node ${nodes.length - 1}: ${error.message}\n${describe(nodes.at(-1)?.journal ?? [])}`
    throw error
  } finally {
    for (const node of nodes) await node.stop()
  }
}

/** Makes a history as clumsy operators would, who repair some of what a node reports as fatal. */
async function operate(node: TestNode, genesis: Version, random: SeededRandom, epochs: number): Promise<void> {
  const chance = (percent: number) => random.upTo(99) < percent
  let number = 0
  for (let epoch = 0; epoch < epochs || node.queue.isHalted; epoch++) {
    const isLate = epoch >= epochs
    assert.ok(epoch < epochs + 20, 'repairs end the halt')
    for (let batches = isLate ? 0 : random.upTo(4); batches > 0; batches--)
      node.add(batch(...Array.from({ length: random.upTo(3) }, () => randomTx(random, number))))
    await node.settle()
    const isKeyed = genesis.isKeyed || node.runtime.name.endsWith('/keyed')
    const version: Version = { number: ++number, isKeyed, fixes: isLate ? 1000 : number - random.upTo(1) }
    if (!isLate && chance(25)) version.breaks = random.pick(['load', 'migrate'])
    const listed = node.fatal.filter(() => isLate || chance(75)).map((id) => ({ id }))
    if (listed.length > 0 && (isLate || chance(70))) node.add(repair(version, ...listed))
    else node.add(chance(30) ? renew() : upgrade({ ...version, isKeyed: isKeyed || chance(20) }))
    await node.settle()
  }
}

function randomTx(random: SeededRandom, version: number) {
  const keys = new Set(Array.from({ length: random.pick([0, 1, 1, 1, 1, 2]) }, () => random.pick(KEYS)))
  return tx([...keys].sort().join(''), random.upTo(9) === 0 ? version + 1 : 0, random.upTo(99))
}

/** Gives a node a history, at a random pace and with random checkpoints, crashes and restarts. */
async function follow(node: TestNode, history: readonly Entry[], random: SeededRandom): Promise<void> {
  const [patience, checkpoints] = [random.pick([0, 20, 100]), random.pick([0, 10, 100])]
  let restarts = 3
  node.takesCheckpoint = () => random.upTo(99) < checkpoints
  node.crashes = () => random.upTo(history.length) < 2 && restarts-- > 0
  for (const entry of history) {
    node.add(entry)
    if (random.upTo(99) < patience) await node.settle()
    else if (random.upTo(9) === 0) await nextTurn()
    else for (let ticks = random.upTo(8); ticks > 0; ticks--) await null
    if (random.upTo(history.length) < 2 && restarts-- > 0) await node.restart()
  }
}

function describe(history: readonly Entry[]): string {
  const shorten = (_: string, value: unknown) => (typeof value === 'string' ? value.slice(0, 7) : value)
  return history.map((entry) => JSON.stringify(entry, shorten).replaceAll('"', '')).join('\n')
}
