/**
 * A program that starts a write and a fresh read every second. For each line of its input, it
 * prints the `Calls` that it has started since the previous line.
 */
import { createInterface } from 'node:readline'
import { Client, clusterFileOf } from '../../src/index.js'

export interface Calls {
  writes: number
  reads: number
  failures: string[]
  slowestMs: number
}

/** A busy machine can hold up all hosts at once, for much longer than the default timeout. */
const timeoutMs = 120_000
const client = new Client({ clusterFile: clusterFileOf('bank') })
const key = `writes-${Date.now()}`
const newPeriod = () => ({ writes: 0, reads: 0, failures: [] as string[], slowestMs: 0, open: [] as Promise<void>[] })
let period = newPeriod()
/** Each write returns the counter's new value, so a lost or repeated one shows in these results. */
const results = new Set<unknown>()

async function count(calls: Calls, kind: 'writes' | 'reads', call: () => Promise<unknown>): Promise<void> {
  const startedMs = Date.now()
  try {
    await call()
    calls[kind]++
  } catch (error) {
    calls.failures.push(`one of the ${kind} at ${new Date(startedMs).toISOString()}: ${error}`)
  }
  calls.slowestMs = Math.max(calls.slowestMs, Date.now() - startedMs)
}

async function write(): Promise<void> {
  const { receipt } = await client.submitJson({}, { deps: [key], timeoutMs })
  if (!receipt?.ok || results.has(receipt.result)) throw new Error(`the receipt is ${JSON.stringify(receipt)}`)
  results.add(receipt.result)
}

const read = () => client.read(key, { fresh: true, timeoutMs })

function startCalls(): NodeJS.Timeout {
  return setInterval(() => period.open.push(count(period, 'writes', write), count(period, 'reads', read)), 1000)
}

await write()
let timer = startCalls()
for await (const _ of createInterface({ input: process.stdin })) {
  clearInterval(timer)
  await Promise.all(period.open)
  const { open, ...calls } = period
  const stored = JSON.stringify((await read()).value)
  if (stored.replace(/\D/g, '') !== String(results.size))
    calls.failures.push(`${results.size} writes were confirmed, but the counter is ${stored}`)
  console.log(JSON.stringify(calls))
  period = newPeriod()
  timer = startCalls()
}
clearInterval(timer)
await Promise.all(period.open)
client.close()
