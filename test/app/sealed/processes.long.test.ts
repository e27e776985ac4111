// time limit: 300 s
/** Server processes with a heap of 64 MiB: large transfers, refusals, and two processes on one database. */
import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { noServer, PostgresServer } from '../../node/replica/sinks/postgres-server.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { failureOf } from '../notes-kit.js'
import { newFolder, tryOpen } from './companies.js'
import { type CompanyServer, DealsService, secretKeyOf } from './service.js'

const MIB = 2 ** 20
const service = new DealsService()
/** It only signs users in. */
let north: CompanyServer

test.before(async () => {
  await service.start()
  north = await service.company('north')
})
test.after(() => service.stop())

async function startProcess(place: string) {
  const { clusterFile: cluster, home, signedInAtMs } = service
  const token = readFileSync(join(home, 'users.token'), 'utf8')
  const replaces = [await service.client().client.query('sealed:@north:store', { fresh: true })]
  const settings = { cluster, token, secretKey: secretKeyOf('north-login'), signedInAtMs, place, replaces }
  const child = fork(new URL('server-process.ts', import.meta.url), {
    execArgv: ['--import', 'tsx', '--max-old-space-size=64'],
    env: { ...process.env, SETTINGS: JSON.stringify(settings) },
  })
  const kill = () => child.kill('SIGKILL')
  service.ends.push(kill)
  const nextNumber = async () => Number((await once(child, 'message'))[0])
  const url = `http://127.0.0.1:${await nextNumber()}`
  return {
    kill,
    calledBy: (user: string) => north.calledBy(`${user}@north`, user, user, { url: `${url}/session/${user}` }),
    pseudonymOf: async (person: string) => (await fetch(`${url}/pseudonym/${person}`)).text(),
    peakMib() {
      child.send('peak')
      return nextNumber()
    },
  }
}

type ServerProcess = Awaited<ReturnType<typeof startProcess>>

/** Twelve customers each make four transfers at once, which together have 768 MiB. */
async function checkTransfers(server: ServerProcess, prefix: string) {
  const content = randomBytes(16 * MIB)
  const customers = await Promise.all(
    Array.from({ length: 12 }, async (_, i) => {
      const client = await north.signIn(`${prefix}${i}`)
      const envelope = Buffer.concat([Buffer.from(`musig-sealed-1 ${client.account} `), content])
      const terms = `${client.account}#${sha256Id(envelope)}` as Sealed
      await client.submit('save', { id: `${prefix}${i}`, readers: [], terms })
      return { envelope, terms, transport: server.calledBy(`${prefix}${i}`).transport }
    }),
  )
  const idleMib = await server.peakMib()
  async function atOnce(name: string, work: (customer: (typeof customers)[number]) => Promise<unknown>) {
    const startedAt = performance.now()
    const results = await Promise.all(customers.flatMap((customer) => [1, 2, 3, 4].map(() => work(customer))))
    const peakMib = await server.peakMib()
    console.log(`48 ${name}: ${Math.round(performance.now() - startedAt)} ms, peak ${peakMib} MiB, idle ${idleMib} MiB`)
    assert.ok(peakMib - idleMib < 300, `${name} take ${peakMib - idleMib} MiB`)
    return [...new Set(results)].join('\n')
  }
  await atOnce('uploads', ({ transport, terms, envelope }) => transport.put(terms, envelope))
  await atOnce('downloads', async ({ transport, terms, envelope }) => {
    let bytes = 0
    for await (const [, result] of transport.get([terms])) {
      if (result instanceof MusigError) throw result
      for await (const chunk of result.chunks) bytes += chunk.length
    }
    assert.is(bytes, envelope.length)
  })
  return { atOnce, content }
}

test('a server refuses oversized files and full quotas clearly, and keeps no transfer in memory', async () => {
  const server = await startProcess(newFolder())
  try {
    const { atOnce, content } = await checkTransfers(server, 'f')
    const oversized = Buffer.alloc(17 * MIB)
    assert.match(
      await atOnce('oversized files', ({ transport, terms }) => failureOf(() => transport.put(terms, oversized))),
      /^the value is too large.*$/,
    )
    for (const user of ['f0', 'f1'])
      for (let i = 0; i < 3; i++) await server.calledBy(user).sealFile(new File([content], 'a'))
    // A value that is stored already would count as a repeated upload, and be accepted.
    const fresh = randomBytes(16 * MIB)
    const terms = `f0@north#${sha256Id(fresh)}` as Sealed
    let count = 0
    assert.match(
      await atOnce('files beyond a quota', () =>
        failureOf(() => server.calledBy(`f${count++ % 2}`).transport.put(terms, fresh)),
      ),
      /^the quota for sealed values is used up.*$/,
    )
  } finally {
    // It would otherwise take the next test's erasure from the queue.
    server.kill()
  }
})

const reason = noServer()
if (reason) skipped(1, reason, 'postgres')
else
  test('two processes share PostgreSQL, and one erases what the other has stored before its crash', async () => {
    const database = await PostgresServer.start()
    service.ends.push(() => database.remove())
    const [first, second] = await Promise.all([startProcess(database.url()), startProcess(database.url())])
    const [user, same] = await Promise.all([first.pseudonymOf('ann'), second.pseudonymOf('ann')])
    assert.is(same, user)
    const ann = await north.signIn(user)
    const files = await Promise.all([first, second].map((server, i) => server.calledBy(user).seal(i)))
    await ann.submit('save', { id: 'a', readers: [], files })
    for (const server of [first, second])
      assert.equal(await Promise.all(files.map((sealed) => tryOpen(server.calledBy(user), sealed))), [0, 1])
    await checkTransfers(first, 'p')

    first.kill()
    // It has another store, and would take the erasure from the queue.
    north.issuer.close()
    await ann.submit('leave', {})
    for (const table of ['musig_sealed', 'musig_sealed_pseudonyms']) {
      const rows = () => database.query(`SELECT FROM ${table} WHERE owner = '${ann.account}'`)
      await until('the erasure', async () => (await rows()).length === 0, 60_000, 200)
    }
    assert.is.not(await second.pseudonymOf('ann'), user)
  })

test.run()
