/**
 * Compares a shop that uses `musig-paxos/app` with the same shop written by hand: the steps of one
 * order, and then in turns the rate on four signers, with one order in flight for each customer. It
 * needs Linux. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/app-shop.ts [--zod] [--turns 3] [--customers 200] [--warm-up 10] [--seconds 20]
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client } from '../../src/index.js'
import { fromHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { positionOf, transactionOf } from '../../src/lib/machines/compliance-test-harness.js'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { openVersion } from '../../src/lib/test-kit/open-machine.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import {
  bundle,
  type Customer,
  customerNamed,
  ISSUER,
  orderOf,
  SETTINGS,
  type ShopVersion,
  START_BALANCE,
  VERSIONS,
} from './app/shop-versions.js'

const { values: flags } = parseArgs({
  options: {
    zod: { type: 'boolean', default: false },
    turns: { type: 'string', default: '3' },
    customers: { type: 'string', default: '200' },
    'warm-up': { type: 'string', default: '10' },
    seconds: { type: 'string', default: '20' },
  },
})
const TICK_MICROSECONDS = 10_000
const timeoutMs = 60_000

const interruption = new AbortController()
process.once('SIGINT', () => interruption.abort()).once('SIGTERM', () => interruption.abort())
const pause = (seconds: string) => sleep(1000 * Number(seconds), undefined, { signal: interruption.signal })
const folder = mkdtempSync(join(tmpdir(), 'musig-app-shop-'))
const customers = Array.from({ length: Number(flags.customers) }, (_, i) => customerNamed(`user-${i}`))
const fileOf = ({ source }: ShopVersion) => bundle(`export * from '${source}'`, folder, flags.zod)

/** Returns the steps of a customer's fifth order, whose history is full. */
async function stepsIn(file: string, version: ShopVersion): Promise<number> {
  const customer = present(customers[0], 'a customer')
  const { machine } = await openVersion(file, version.initialValues([customer]))
  function run(payload: object, sender: Customer, deps: string[]): number {
    const transaction = transactionOf({ deps, payload, client: fromHex(sender.publicKey) })
    const task = { transaction, position: positionOf(transaction, 1, Date.now()) }
    const { undeclaredKey, receipt, writes, used } = machine.dryRun(task, machine.entries(transaction.deps))
    if (undeclaredKey !== undefined) return run(payload, sender, [...deps, undeclaredKey])
    if (!receipt.ok) throw new Error(receipt.reason)
    machine.write(new Map(writes.map(([key, value]) => [key, value ?? undefined])))
    return present(used, 'the used budget').steps
  }
  if (version.enrolment) run(version.enrolment(customer), ISSUER, ['issuer:shop'])
  const steps = [0, 1, 2, 3, 4].map((number) => run(orderOf(customer, number), customer, version.keysOf(customer)))
  machine.close()
  return present(steps.at(-1), 'the last order')
}

/** A dry run counts only `apply`, so a second file runs `check` in its place. */
async function stepsOf(version: ShopVersion): Promise<number> {
  const steps = await stepsIn(fileOf(version), version)
  if (version.enrolment) return steps
  const checking = `import { check } from '${version.source}'
    export const apply = (transaction) => ({ ok: check(transaction) === undefined, result: null })`
  return steps + (await stepsIn(bundle(checking, folder, flags.zod), version))
}

function processorMicroseconds(pids: Iterable<number>): number {
  const ticks = [...pids].flatMap((pid) =>
    readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
      .slice(11, 13),
  )
  return TICK_MICROSECONDS * ticks.reduce((sum, count) => sum + Number(count), 0)
}

async function orderUntil(
  signal: AbortSignal,
  client: Client,
  deps: string[],
  customer: Customer,
  onOrder: () => void,
) {
  let spent = 0
  for (let count = 0; !signal.aborted; count++) {
    const order = orderOf(customer, count)
    const options = { deps, secretKey: customer.secretKey, timeoutMs }
    const { receipt, verified } = await client.submitJson<{ number: number; balance: number }>(order, options)
    const net = order.quantity * order.price
    spent += net + Math.floor((net * SETTINGS.feeBps) / 10_000)
    if (
      !verified ||
      !receipt.ok ||
      receipt.result.number !== count + 1 ||
      receipt.result.balance !== START_BALANCE - spent
    )
      throw new Error(`an order has a wrong or unverified receipt: ${JSON.stringify(receipt)}`)
    onOrder()
  }
}

async function measure(client: Client, version: ShopVersion, pids: number[]) {
  const { enrolment } = version
  const asIssuer = { deps: 'auto', secretKey: ISSUER.secretKey, timeoutMs } as const
  if (enrolment) await Promise.all(customers.map((customer) => client.submitJson(enrolment(customer), asIssuer)))
  let orders = 0
  const end = new AbortController()
  const ordering = Promise.all(
    customers.map((one) => orderUntil(end.signal, client, version.keysOf(one), one, () => orders++)),
  )
  async function after(seconds: string) {
    await Promise.race([pause(seconds), ordering])
    return { orders, atMs: performance.now(), microseconds: processorMicroseconds(pids) }
  }
  const first = await after(flags['warm-up'])
  const last = await after(flags.seconds)
  end.abort()
  await ordering
  const count = last.orders - first.orders
  return {
    perSecond: (1000 * count) / (last.atMs - first.atMs),
    microseconds: (last.microseconds - first.microseconds) / count,
  }
}

async function runOnce(version: ShopVersion) {
  const cluster = new TemporaryCluster()
  const values = join(folder, 'values.json')
  writeFileSync(values, JSON.stringify(version.initialValues(customers)))
  try {
    const settings = ['-n', '4', '--pack', '1', '--tolerance', '1/3', '--retention', '1d']
    await cluster.up([...settings, '--machine', fileOf(version), '--initial-values', values])
    const client = new Client({ clusterFile: cluster.folder.file })
    return await measure(client, version, [...(await cluster.pids()).values()]).finally(() => client.close())
  } finally {
    await cluster.end(false)
  }
}

try {
  for (const version of VERSIONS) console.log(`${version.label}: ${await stepsOf(version)} steps for an order`)
  const rates = new Map(VERSIONS.map((version) => [version, [] as number[]]))
  for (let turn = 0; turn < Number(flags.turns); turn++)
    // The order alternates, so that a machine whose speed drifts favours neither version.
    for (const version of turn % 2 === 0 ? VERSIONS : VERSIONS.toReversed()) {
      const { perSecond, microseconds } = await runOnce(version)
      rates.get(version)?.push(perSecond)
      console.log(
        `${version.label}: ${Math.round(perSecond)} orders per second, ${Math.round(microseconds)} µs of the signers for each`,
      )
    }
  const [byHand = 0, withLibrary = 0] = [...rates.values()].map((list) => quantile(list, 0.5))
  if (Number(flags.turns) > 0)
    console.log(`The library keeps ${Math.round((100 * withLibrary) / byHand)} % of the median rate.`)
} finally {
  rmSync(folder, { recursive: true, force: true })
}
