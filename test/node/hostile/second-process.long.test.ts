// time limit: 300 s
/**
 * Two processes hold one signer's key. The other signers keep the older session and report the
 * conflict, but replace a dead session.
 */
import { cpSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { putDocument, TOKEN } from '../cluster-fixture.js'
import { type Running, SignerProcesses } from './processes.js'

/** Four signers are a quorum. Signer 1 dials 2, 3 and 4, and is dialled by 0. */
const N = 5
const SIGNER = 1
const DIALLED = [2, 3, 4]
const SECOND_SESSIONS = 'musig_link_second_sessions_total'
const SUSPICION = `signer ${SIGNER}'s key is in two processes`

let cluster: SignerProcesses

test.before(async () => {
  cluster = await SignerProcesses.start(N, 'second-process')
})
test.after(() => cluster?.end())

async function commit(to: number): Promise<void> {
  const { status } = await cluster.client.submit(putDocument(cluster.files.manifest, 'shared', { to }), {
    to,
    timeoutMs: 30_000,
  })
  assert.is(status, 'executed')
}

/** Counts the second sessions, summed over the signers that this signer dials. */
async function secondSessions(): Promise<number> {
  const counts = await Promise.all(DIALLED.map((from) => cluster.metric(from, SECOND_SESSIONS)))
  return counts.reduce((sum, count) => sum + count, 0)
}

async function suspicions(from: number): Promise<string[]> {
  return (await cluster.client.status({ from })).suspicion.map(({ reason }) => reason)
}

/** Returns the signers to which a process is linked, or undefined while it does not respond. */
async function linksOf(client: Client): Promise<number[] | undefined> {
  try {
    return (await client.status({ from: 0 })).connected
  } catch (error) {
    if (error instanceof MusigError && error.code === 'UNREACHABLE') return undefined
    throw error
  }
}

test('a second process in another folder gets no link and no vote; the first continues, and other signers count and suspect it', async () => {
  await commit(SIGNER)
  const disconnects = () =>
    Promise.all(cluster.files.addresses.map((_, from) => cluster.metric(from, 'musig_link_disconnects_total')))
  const before = await disconnects()
  const { config, address } = await cluster.copied(SIGNER)
  const copy = cluster.run(config)
  const its = new Client({ addresses: [address], token: TOKEN, verify: false })
  try {
    await until('every dialled peer to notice', async () => {
      const counts = await Promise.all(DIALLED.map((from) => cluster.metric(from, SECOND_SESSIONS)))
      return counts.every((count) => count > 0)
    })
    const given = putDocument(cluster.files.manifest, 'shared', { by: 'the copy' })
    await its.submit(given, { timeoutMs: 1500 }).then(
      ({ status }) => assert.unreachable(`${status} through the copy`),
      (error: MusigError) => assert.is(error.code, 'NO_QUORUM', error.message),
    )
    assert.equal(await linksOf(its), [])
    for (let to = 0; to < N; to++) await commit(to)
    const txId = transactionId(cluster.files.manifest.clusterId, given)
    for (let from = 0; from < N; from++) {
      await cluster.client.show(txId, { from }).then(
        () => assert.unreachable(`signer ${from} knows what only the copy was given`),
        (error: MusigError) => assert.is(error.code, 'NOT_FOUND', error.message),
      )
    }
    for (const from of DIALLED) {
      assert.ok((await suspicions(from)).includes(SUSPICION), `signer ${from} suspects`)
      assert.ok((await cluster.metric(from, 'musig_suspicions_total', `suspect="${SIGNER}"`)) > 0)
    }
    assert.equal(await disconnects(), before, 'no link of the first was lost')
    assert.match(copy.output(), /another session of signer 1 is alive/, copy.output())
  } finally {
    its.close()
    await cluster.kill(copy)
  }
})

test('a second process in the same folder exits with a one-line error', async () => {
  const { output, ended } = cluster.run(cluster.config(SIGNER))
  assert.is((await ended).code, 3)
  assert.match(output(), /^Error: the store in .* is in use by process \d+\n$/)
})

/** Waits until a process is linked to these signers. */
async function awaitLinks(running: Running, address: string, wanted: readonly number[]): Promise<void> {
  const client = new Client({ addresses: [address], verify: false })
  let links: number[] | undefined
  try {
    await until(`links to ${wanted}`, async () => {
      links = await linksOf(client)
      return wanted.every((signer) => links?.includes(signer))
    }).catch((error: Error) => {
      throw new Error(`${error.message}; it has ${links}: ${running.output()}`)
    })
  } finally {
    client.close()
  }
}

test('a signer that was killed reconnects, and nobody is suspected', async () => {
  const before = await secondSessions()
  for (let i = 0; i < 3; i++) {
    await cluster.kill(cluster.signer(SIGNER))
    const again = cluster.run(cluster.config(SIGNER))
    cluster.signers[SIGNER] = again
    await awaitLinks(again, cluster.address(SIGNER), [0, ...DIALLED])
  }
  assert.is(await secondSessions(), before)
  await commit(SIGNER)
})

// `transport-attacks.test.ts` shows that this does not wait for the keep-alive timeout.
test('a signer whose old links still seem open, as after a machine failure, replaces them', async () => {
  const before = await secondSessions()
  const old = cluster.signer(SIGNER)
  const { config, address } = await cluster.copied(SIGNER)
  old.child.kill('SIGSTOP')
  // Simulate a store that moved with the signer.
  cpSync(cluster.config(SIGNER).store, config.store, {
    recursive: true,
    filter: (path) => !/LOCK$|signer\.pid$/.test(path),
  })
  const moved = cluster.run(config)
  await awaitLinks(moved, address, DIALLED)
  assert.is(await secondSessions(), before, 'who does not answer is no second process')
  await cluster.kill(moved)
  await cluster.kill(old)
})

test.run()
