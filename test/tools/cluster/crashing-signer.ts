/**
 * A signer process that kills itself with SIGKILL at a given crash point: `crashing-signer.ts
 * [--accept-lost-history] --pack FILE`. It gets instructions over its IPC channel (crash-point.ts),
 * or before it starts through an environment variable, and it exits with its parent.
 *
 * It is the product's signer, started by the same function, with its own store and links. This file
 * only intercepts the traffic between those and the core. The signer's role is known when it first
 * sees a batch. A crash point applies to every batch in which the signer has the wanted role, until
 * one of these batches reaches it.
 */
import { execFileSync } from 'node:child_process'
import { open, writeSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { equalBytes, type Id } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { runSigners } from '../../../src/lib/node/signer/run-signers-until-shutdown.js'
import type { IoFactories } from '../../../src/lib/node/signer/running-signer-options.js'
import { readConfigs } from '../../../src/lib/node/signer/signer-config.js'
import type { TransportHandlers } from '../../../src/lib/node/storage/interfaces.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import { isReconfiguration } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { decodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { decodeReconfiguration, type ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import { coordinatorsOf } from '../../../src/lib/protocol/model/signer-priority.js'
import { type Batch, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import {
  type DurableRecord,
  decodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { FIRST_ORDER, type Met, type Order, type Point, type Said, type Wanted } from './crash-point.js'

/**
 * The timeout of the store's watchdog once the disk hangs. Until then the product's timeout
 * applies, because a working disk can take longer than this on a busy machine.
 */
const HANGING_DISK_TIMEOUT_MS = 1500
/** The longest wait for sent messages to leave the process. */
const LEAVING_MS = 10_000

/** A batch to which the current instruction applies, and what the signer has done for it. */
interface Target extends Omit<Met, 'type' | 'point'> {
  /** How often the signer has taken each kind of step. */
  counts: Map<string, number>
}

/** A message or record that refers to a target. */
interface Reference {
  target: Target
  kind: string
}

/** A crash point, and the batch that has reached it. */
interface Hit {
  point: Point
  target: Target
}

let order: Order = JSON.parse(process.env[FIRST_ORDER] ?? '{"type":"rest"}') as Order
let place: { self: number; manifest: Manifest; publicKey: Uint8Array } | undefined
const targets = new Map<Id, Target>()
/** Set after the crash point, so that the signer does nothing more. */
let frozen = false
/** Set at the crash point. The process is about to die, so it acknowledges no more instructions. */
let isAtPoint = false

process.on('message', (told: Order) => {
  if (isAtPoint) return
  order = told
  targets.clear()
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
  if (about.type === 'epoch') return { id: wanted()?.isChange ? [...targets.keys()].at(-1) : undefined }
  if (about.type === 'finals')
    return { id: wanted()?.isChange ? about.items.find(({ batchId }) => targets.has(batchId))?.batchId : undefined }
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
  if (role === 'evicted') return evicts(batch, place.publicKey)
  const tree = treeOf(batch.id, batch.initiator, manifest)
  const [root, second] = coordinatorsOf(manifest, batch)
  if (root === self) return role === 'root'
  const isInner = tree.childrenOf(self).length > 0
  return role === (isInner ? 'inner' : 'leaf') || role === (second === self ? 'coordinator' : 'follower')
}

/** Whether a batch is the reconfiguration that admits the signer with this key. */
function admits(batch: Batch, publicKey: Uint8Array): boolean {
  const step = stepOf(batch)
  return step?.type === 'admit' && equalBytes(step.signer.publicKey, publicKey)
}

/** Whether a batch is the reconfiguration that evicts the signer with this key. */
function evicts(batch: Batch, publicKey: Uint8Array): boolean {
  const step = stepOf(batch)
  return step?.type === 'evict' && equalBytes(step.publicKey, publicKey)
}

function stepOf({ transactions: [change] }: Batch): ReconfigurationStep | undefined {
  return change && isReconfiguration(change.deps) ? decodeReconfiguration(change).step : undefined
}

/** The target that a message or record refers to. A new batch that is wanted becomes a target. */
function referenceOf(thing: Message | DurableRecord): Reference | undefined {
  const about = wanted()
  const { id, batch } = batchOf(thing)
  if (place && batch && about && !targets.has(batch.id) && isWanted(batch, about)) {
    const { clusterId } = place.manifest
    const txIds = batch.transactions.map((transaction) => transactionId(clusterId, transaction))
    targets.set(batch.id, { batchId: batch.id, txIds, durable: false, left: false, counts: new Map() })
  }
  const target = id === undefined ? undefined : targets.get(id)
  return target && { target, kind: thing.type }
}

/** Counts the current action, and returns the crash point if this action reaches it. */
function meets(action: Point['action'], references: readonly (Reference | undefined)[]): Hit | undefined {
  let hit: Hit | undefined
  // Several records of one type for one batch are one step if they are appended together.
  const steps = new Map(references.flatMap((one) => (one ? [[`${one.target.batchId} ${one.kind}`, one] as const] : [])))
  for (const { target, kind } of steps.values()) {
    const name = `${action} ${kind}`
    const nth = (target.counts.get(name) ?? 0) + 1
    target.counts.set(name, nth)
    if (order.type === 'watch') say({ type: 'step', step: `${name} ${nth}` })
    if ('point' in order && order.point.action === action && order.point.kind === kind && order.point.nth === nth)
      hit = { point: order.point, target }
  }
  isAtPoint ||= hit !== undefined
  return hit
}

function tell({ point, target: { batchId, txIds, durable, left } }: Hit): void {
  writeSync(1, `${JSON.stringify({ type: 'met', point, batchId, txIds, durable, left } satisfies Met)}\n`)
}

function die(hit: Hit): never {
  frozen = true
  tell(hit)
  process.kill(process.pid, 'SIGKILL')
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
}

/** Freezes the signer, and kills the process once its queued messages are sent. */
function dieOnceLeft(hit: Hit, queued: () => number): void {
  frozen = true
  const deadline = performance.now() + LEAVING_MS
  const poll = () => (queued() > 0 && performance.now() < deadline ? setTimeout(poll, 1) : die(hit))
  setImmediate(poll)
}

/** Blocks every file I/O thread, so that disk operations never complete, as with a hanging disk. */
function hangDisk(folder: string): void {
  const pipe = `${folder}.hang`
  execFileSync('mkfifo', [pipe])
  for (let i = 0; i < 16; i++) open(pipe, 'r', () => undefined)
}

const makers: IoFactories = {
  async openStore(folder, identity, options) {
    const store = await openStore(folder, identity, options)
    const codec = recordCodec(identity.clusterId)
    const append = store.append.bind(store)
    return Object.assign(store, {
      async append(records: Iterable<Uint8Array>) {
        const copies = Array.from(records, (record) => record.slice())
        const references = copies.map((record) => referenceOf(decodeRecord(codec, record)))
        const hit = meets('append', references)
        if (frozen) return await new Promise<never>(() => undefined)
        const current = order
        if (current.type === 'slow') await new Promise((resolve) => setTimeout(resolve, current.delayMs))
        const kills = current.type === 'die' || current.type === 'lie'
        if (hit && kills && hit.point.when === 'before') die(hit)
        if (hit && current.type === 'fail') {
          tell(hit)
          throw new MusigError('STORE_FAILED', `a record could not be written to ${folder}: ${current.code}`)
        }
        if (hit && current.type === 'hang') {
          tell(hit)
          Object.assign(store.files, { limitMs: HANGING_DISK_TIMEOUT_MS })
          hangDisk(folder)
        }
        if (current.type === 'lie') await append(copies.filter((_, i) => !references[i]))
        else {
          await append(copies)
          for (const reference of references) if (reference) reference.target.durable = true
        }
        if (hit && kills) die(hit)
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
            const hit = meets('receive', [referenceOf(decodeMessage(codec, frame))])
            if (hit?.point.when === 'before') die(hit)
            handlers.message(from, frame)
            if (hit) die(hit)
          },
        }),
      send(to: number, frame: Uint8Array) {
        if (frozen) return
        const reference = referenceOf(decodeMessage(codec, frame))
        const hit = meets('send', [reference])
        if (hit?.point.when === 'before') die(hit)
        send(to, frame)
        if (reference) reference.target.left = true
        if (hit) dieOnceLeft(hit, () => transport.queuedBytes(to))
      },
    })
  },
}

const { values } = parseArgs({ options: { pack: { type: 'string' }, 'accept-lost-history': { type: 'boolean' } } })
if (values.pack === undefined) throw new Error('crashing-signer [--accept-lost-history] --pack FILE')
const acceptLostHistory = values['accept-lost-history']
const signers = (await readConfigs(values.pack)).map((config) => ({
  ...config,
  acceptLostHistory,
  // Four signers cannot end an epoch without this one.
  acceptForkRisk: true,
}))
process.umask(0o077)
process.exit(await runSigners({ signers, makers }))
