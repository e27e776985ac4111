/**
 * The transition to the next epoch in a process: pending transactions carry over, whatever happens
 * to the signer meanwhile.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { DriverObserver } from '../../../src/lib/node/replica/driver.js'
import { Replica } from '../../../src/lib/node/replica/replica.js'
import { type Voting, voting } from '../../../src/lib/node/replica/voting/voting.js'
import type { TransportHandlers } from '../../../src/lib/node/storage/interfaces.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { type Manifest, makeManifest, signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { decodeMessage, encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { systemClock } from '../../../src/lib/system/clock.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { until } from '../../until.js'
import { RecordingTransport } from '../memory-ports.js'

const made = getSigners(FAKE, { n: 2, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {}, spare: 1 })
/** With a window of one batch, all other transactions wait. */
const manifest = makeManifest({ ...made.manifest, window: 1, machine: 'append' })
const [own, other, spare] = made.keys.map(({ bls, link }) => ({ blsSecretKey: bls, linkSecretKey: link }))
const signing = { manifest, crypto: FAKE, check: () => undefined }

const folder = mkdtempSync(join(tmpdir(), 'musig-epochs-'))
test.after(() => rmSync(folder, { recursive: true }))

/** A link to a signer that the test controls. */
class BesideTransport extends RecordingTransport {
  readonly #codec = messageCodec(manifest.clusterId)
  readonly #other = new Signer({ ...signing, self: 1, ...(other as NonNullable<typeof other>) })

  override async start(handlers: TransportHandlers): Promise<void> {
    await super.start(handlers)
    this.#other.step({ type: 'start', now: 0 })
    this.#other.step({ type: 'connected', now: 0, signer: 0 })
    handlers.connected(1)
  }

  override send(_: number, frame: Uint8Array): void {
    setImmediate(() => {
      const effects = this.#other.step({ type: 'message', now: 0, from: 0, message: decodeMessage(this.#codec, frame) })
      for (const effect of effects)
        if (effect.type === 'send') this.handlers?.message(1, encodeMessage(this.#codec, effect.message))
    })
  }
}

function change(before: Manifest, step: ReconfigurationStep): Transaction {
  const approvals = new Map(
    before.signers.map((_, seat) => [seat, approve(fake, before, step, made.keys[seat]?.bls ?? new Uint8Array(32))]),
  )
  return makeReconfigurationTransaction(FAKE, before, step, approvals, new Uint8Array(16)) as Transaction
}

const eviction: ReconfigurationStep = { type: 'evict', publicKey: made.publicKeys[1] ?? new Uint8Array(48) }
const alone = manifestAfter(manifest, eviction)

const nameOf = ({ nonce }: Transaction): string => Buffer.from(nonce).toString()

/**
 * Starts a signer that evicts the only other signer while three transactions are pending. `happens`
 * is called once, when the signer first performs the action `at.doing` in epoch `at.epoch`.
 */
async function evicting(at: { epoch: number; doing: string }, happens: (replica: Replica<Voting>) => void) {
  const executed: string[] = []
  const failures: Error[] = []
  const transports: RecordingTransport[] = []
  let isFirst = true
  const observer: DriverObserver = {
    recordStep: (event, effects) => {
      if (
        !isFirst ||
        replica.journal.manifest.epoch !== at.epoch ||
        ![event, ...effects].some(({ type }) => type === at.doing)
      )
        return
      isFirst = false
      happens(replica)
    },
  }
  assert.ok(own)
  const key = { publicKey: fake.publicKey(own.blsSecretKey), secretKey: own.blsSecretKey, ...own }
  const store = mkdtempSync(join(folder, 'store-'))
  const config = {
    ...{ self: 0, manifest, key, store, history: `${store}.history`, machineFile: undefined, genesisFile: '' },
    ...{ acceptLostHistory: false, batchSize: 100, snapshotEvery: 0, archive: false, sinks: [] },
  }
  const links = ({ epoch }: Manifest) => {
    const transport = epoch === 0 ? new BesideTransport() : new RecordingTransport()
    transports.push(transport)
    return Object.assign(transport, { capabilitiesOf: () => [] })
  }
  const replica = await Replica.open(
    {
      ...{ config, clock: systemClock, crypto: FAKE, log: pino({ level: 'silent' }), version: '0' },
      network: { refresh: async () => {}, ownLinks: links, temporaryLinks: links },
      restart: () => failures.push(new Error('the replica restarts')),
      failed: (error) => failures.push(error),
    },
    voting({ config }),
  )
  replica.observe(observer)
  replica.executor.queue.onCommit(({ batch }) => executed.push(...batch.transactions.map(nameOf)))
  await replica.start()
  const waiting = ['a', 'b', 'c'].map((name) => ({
    deps: [name],
    payload: utf8(''),
    client: null,
    nonce: utf8(name),
    expiry: null,
    signature: null,
  }))
  const replies = (
    await Promise.all([change(manifest, eviction), ...waiting].map((transaction) => replica.role.submit([transaction])))
  ).flat()
  assert.equal(
    replies.map(({ status }) => status),
    ['taken', 'taken', 'taken', 'taken'],
  )
  return { replica, executed, failures, transports }
}

test('pending transactions carry over to the next epoch, and to the one after if that epoch ends at once', async () => {
  const entry = signerEntry(
    FAKE,
    spare?.blsSecretKey ?? new Uint8Array(32),
    spare?.linkSecretKey ?? new Uint8Array(32),
    'new',
  )
  const admission = change(alone, { type: 'admit', signer: entry })
  const { replica, executed, failures } = await evicting({ epoch: 1, doing: 'submit' }, (present) => {
    void present.role.submit([admission])
  })
  // Nothing is decided in the third epoch, because the new signer is not running.
  const open = () =>
    [...replica.journal.undecided].flatMap((batchId) => replica.journal.get(batchId)?.batch.transactions ?? [])
  const names = () =>
    [...executed, ...[...open(), ...replica.role.signer.components.proposer.waiting].map(nameOf)].filter((name) =>
      'abc'.includes(name),
    )
  await until('all three', () => (replica.journal.manifest.epoch === 2 && names().length === 3) || failures.length > 0)
  assert.equal(failures, [])
  assert.equal(names(), ['a', 'b', 'c'])
  await replica.stop()
  await replica.close()
})

/** Stops the signer at the given point, and returns its state some time later. */
async function stoppedAt(at: { epoch: number; doing: string }) {
  let stopped: Promise<void> | undefined
  const { failures, transports } = await evicting(at, (present) => {
    stopped = present.stop().then(() => present.close())
  })
  await until('the stop', () => stopped !== undefined)
  await stopped
  await new Promise((resolve) => setTimeout(resolve, 10))
  return { failures, transports: transports.length }
}

test('a signer that is stopped while it resubmits pending transactions reports no failure', async () => {
  assert.equal(await stoppedAt({ epoch: 1, doing: 'submit' }), { failures: [], transports: 2 })
})

test('a signer that is stopped as its epoch ends starts no further epoch', async () => {
  assert.equal(await stoppedAt({ epoch: 0, doing: 'next-epoch' }), { failures: [], transports: 1 })
})

test.run()
