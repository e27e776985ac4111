/**
 * A signer process that kills itself with SIGKILL at a given crash point: `crashing-signer.ts
 * [--accept-lost-history] --pack FILE`. It gets instructions over its IPC channel (crash-point.ts),
 * or before it starts through an environment variable, and it exits with its parent.
 *
 * It is the product's signer, started by the same function, with its own store and links. This file
 * only intercepts the traffic between those and the core. The signer's role is known when it first
 * sees a batch, so a crash point waits for a batch in which the signer has the wanted role.
 */
import { execFileSync } from 'node:child_process'
import { open, writeSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { equalBytes, type Id } from '../../src/lib/base/bytes.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { treeOf } from '../../src/lib/core/model/aggregation-tree.js'
import { isReconfiguration } from '../../src/lib/core/model/dependency-keys.js'
import type { Manifest } from '../../src/lib/core/model/manifest.js'
import { decodeMessage, type Message, messageCodec } from '../../src/lib/core/model/message.js'
import { decodeReconfiguration } from '../../src/lib/core/model/reconfiguration.js'
import { coordinatorsOf } from '../../src/lib/core/model/signer-priority.js'
import { type Batch, transactionId } from '../../src/lib/core/model/transaction.js'
import { type DurableRecord, decodeRecord, recordCodec } from '../../src/lib/core/model/write-ahead-log-records.js'
import { createTransport } from '../../src/lib/node/links/transport.js'
import { runSigners } from '../../src/lib/node/signer/run-signers-until-shutdown.js'
import type { IoFactories } from '../../src/lib/node/signer/running-signer-options.js'
import { readConfigs } from '../../src/lib/node/signer/signer-config.js'
import { openStore } from '../../src/lib/node/store/leveldb-record-store.js'
import type { TransportHandlers } from '../../src/lib/node/store-and-transport-interfaces.js'
import { FIRST_ORDER, type Order, type Point, type Said, type Wanted } from './crash-point.js'

/** A short timeout for the store's watchdog, so that its test is quick. */
const APPEND_TIMEOUT_MS = 1500
/** How long sent messages may take to leave the process. */
const LEAVING_MS = 200

let order: Order = JSON.parse(process.env[FIRST_ORDER] ?? '{"type":"rest"}') as Order
let place: { self: number; manifest: Manifest; publicKey: Uint8Array } | undefined
/** The batch to which the current instruction applies. */
let target: Id | undefined
let txIds: Id[] = []
let durable = false
let left = false
/** Set after the crash point, so that the signer does nothing more. */
let frozen = false
const counts = new Map<string, number>()

process.on('message', (told: Order) => {
  order = told
  target = undefined
  txIds = []
  durable = false
  left = false
  counts.clear()
  say({ type: 'ready' })
})

// A killed test must not leave this process behind.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))

function say(said: Said): void {
  process.send?.(said)
}

/** The batch that a message or record refers to. */
function batchOf(about: Message | DurableRecord): { id?: Id | undefined; batch?: Batch } {
  // These types matter when the target is a reconfiguration: `epoch` ends its epoch, and the others
  // report that it is final.
  if (about.type === 'epoch') return { id: wanted()?.isChange ? target : undefined }
  if (about.type === 'finals')
    return { id: wanted()?.isChange ? about.items.find(({ batchId }) => batchId === target)?.batchId : undefined }
  if ('batch' in about) return { id: about.batch.id, batch: about.batch }
  if ('batchId' in about) return { id: about.batchId }
  if ('order' in about) return { id: about.order.batchId }
  return 'certificate' in about ? { id: about.certificate.batchId } : {}
}

/** The batch selection of the current instruction, if it has one. */
function wanted(): Wanted | undefined {
  return 'point' in order ? order.point : 'role' in order ? order : undefined
}

/**
 * Whether the signer has this role in the batch's tree, and the batch is one that the point asks
 * for.
 */
function isWanted(batch: Batch, { role, isChange: mustChange = false }: Wanted): boolean {
  if (!place || (mustChange && !isReconfiguration(batch.keys))) return false
  const { self, manifest } = place
  if (self < 0) return role === 'newcomer' && admits(batch, place.publicKey)
  if (batch.epoch !== manifest.epoch) return false
  const tree = treeOf(batch.id, batch.initiator, manifest)
  const [root, second] = coordinatorsOf(manifest, batch)
  if (root === self) return role === 'root'
  const isInner = tree.childrenOf(self).length > 0
  return role === (isInner ? 'inner' : 'leaf') || role === (second === self ? 'coordinator' : 'follower')
}

/** Whether a batch is the reconfiguration that admits the signer with this key. */
function admits({ transactions: [change] }: Batch, publicKey: Uint8Array): boolean {
  const step = change && isReconfiguration(change.deps) ? decodeReconfiguration(change).step : undefined
  return step?.type === 'admit' && equalBytes(step.signer.publicKey, publicKey)
}

/** Chooses the target batch, and returns the types of the messages or records that refer to it. */
function aboutTarget(things: readonly (Message | DurableRecord)[]): string[] {
  const about = wanted()
  return things.flatMap((thing) => {
    const { id, batch } = batchOf(thing)
    if (!target && place && batch && about && isWanted(batch, about)) {
      const { clusterId } = place.manifest
      target = batch.id
      txIds = batch.transactions.map((transaction) => transactionId(clusterId, transaction))
    }
    return id !== undefined && id === target ? [thing.type] : []
  })
}

/** Counts the current action, and returns the crash point if this action reaches it. */
function meets(action: Point['action'], kinds: readonly string[]): Point | undefined {
  let met: Point | undefined
  for (const kind of new Set(kinds)) {
    const name = `${action} ${kind}`
    const nth = (counts.get(name) ?? 0) + 1
    counts.set(name, nth)
    if (order.type === 'watch') say({ type: 'step', step: `${name} ${nth}` })
    if ('point' in order && order.point.action === action && order.point.kind === kind && order.point.nth === nth)
      met = order.point
  }
  return met
}

function tell(point: Point): void {
  writeSync(
    1,
    `${JSON.stringify({ type: 'met', point, batchId: target ?? '', txIds, durable, left } satisfies Said)}\n`,
  )
}

function die(point: Point): never {
  frozen = true
  tell(point)
  process.kill(process.pid, 'SIGKILL')
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
}

/** Freezes the signer, and kills the process once its queued messages are sent. */
function dieOnceLeft(point: Point, queued: () => number): void {
  frozen = true
  const deadline = performance.now() + LEAVING_MS
  const look = () => (queued() > 0 && performance.now() < deadline ? setImmediate(look) : die(point))
  setImmediate(look)
}

/** Blocks every file I/O thread, so that disk operations never complete, as with a hanging disk. */
function hangDisk(folder: string): void {
  const pipe = join(folder, 'hang')
  execFileSync('mkfifo', [pipe])
  for (let i = 0; i < 16; i++) open(pipe, 'r', () => undefined)
}

const makers: IoFactories = {
  async openStore(folder, identity, options) {
    const store = await openStore(folder, identity, { ...options, appendTimeoutMs: APPEND_TIMEOUT_MS })
    const codec = recordCodec(identity.clusterId)
    const append = store.append.bind(store)
    return Object.assign(store, {
      async append(records: Iterable<Uint8Array>) {
        const copies = Array.from(records, (record) => record.slice())
        const kinds = aboutTarget(copies.map((record) => decodeRecord(codec, record)))
        const point = meets('append', kinds)
        if (frozen) return await new Promise<never>(() => undefined)
        if (order.type === 'slow')
          await new Promise((resolve) => setTimeout(resolve, order.type === 'slow' ? order.delayMs : 0))
        const kills = order.type === 'die' || order.type === 'lie'
        if (point && kills && point.when === 'before') die(point)
        if (point && order.type === 'fail') {
          tell(point)
          throw new MusigError('STORE_FAILED', `a record could not be written to ${folder}: ${order.code}`)
        }
        if (point && order.type === 'hang') {
          tell(point)
          hangDisk(folder)
        }
        if (order.type !== 'lie' || kinds.length === 0) {
          await append(copies)
          if (kinds.length > 0) durable = true
        }
        if (point && kills) die(point)
      },
    })
  },
  createTransport(options) {
    place = { self: options.self, manifest: options.manifest, publicKey: options.publicKey ?? new Uint8Array() }
    const transport = createTransport(options)
    const codec = messageCodec(options.manifest.clusterId)
    const [start, send] = [transport.start.bind(transport), transport.send.bind(transport)]
    return Object.assign(transport, {
      start: (handlers: TransportHandlers) =>
        start({
          connected: (signer) => handlers.connected(signer),
          disconnected: (signer) => handlers.disconnected(signer),
          message(from, frame) {
            if (frozen) return
            const point = meets('receive', aboutTarget([decodeMessage(codec, frame)]))
            if (point?.when === 'before') die(point)
            handlers.message(from, frame)
            if (point) die(point)
          },
        }),
      send(to: number, frame: Uint8Array) {
        if (frozen) return
        const kinds = aboutTarget([decodeMessage(codec, frame)])
        const point = meets('send', kinds)
        if (point?.when === 'before') die(point)
        send(to, frame)
        if (kinds.length > 0) left = true
        if (point) dieOnceLeft(point, () => transport.queuedBytes(to))
      },
    })
  },
}

const { values } = parseArgs({ options: { pack: { type: 'string' }, 'accept-lost-history': { type: 'boolean' } } })
if (values.pack === undefined) throw new Error('crashing-signer [--accept-lost-history] --pack FILE')
const acceptLostHistory = values['accept-lost-history']
const signers = (await readConfigs(values.pack)).map((config) => ({ ...config, acceptLostHistory }))
process.umask(0o077)
process.exit(await runSigners({ signers, makers }))
