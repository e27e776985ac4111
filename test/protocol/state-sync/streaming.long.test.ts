// runs in CI
/** A download resumes, outlasts epochs, and is bounded whatever its source claims. */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, fromHex, utf8 } from '../../../src/lib/base/bytes.js'
import { validateStoredEntry } from '../../../src/lib/protocol/machines/stored-values.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import { SnapshotHistory } from '../../../src/lib/protocol/state-sync/snapshot-history.js'
import { SnapshotParser } from '../../../src/lib/protocol/state-sync/snapshot-parser.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { change } from '../core/membership/eviction.js'
import { SmallCluster, START_MS } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from '../following/joining-peer.js'
import { newFile } from './memory-file.js'

const PART = LIMITS.partBytes
const ID = 'ab'.repeat(32)
/** Random white space, which a state machine that reads JSON ignores. */
const PADDING = createHash('shake128', { outputLength: 4 * PART })
  .digest()
  .map((byte) => ' \n\r\t'.charCodeAt(byte & 3))

/** Each signer has the same padding at another offset of its snapshot. */
class PaddedMachine extends MixingMachine {
  constructor(private readonly signer: number) {
    super()
  }

  override snapshot(): Uint8Array {
    return concat(super.snapshot(), utf8(' '.repeat(777 * this.signer)), PADDING)
  }
}

function newCluster(retentionSeconds = 0): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, retentionSeconds, timeBoundMs: 5000 })
  for (let i = 0; i < 3; i++) write(cluster)
  return cluster
}

function write(cluster: SmallCluster): void {
  const time = Math.floor((START_MS + cluster.now) / 1000)
  cluster.submit(1, cluster.transaction(['k'], '', { expiry: time + 2 }), time)
  settle(cluster)
}

function settle(cluster: SmallCluster): void {
  cluster.run(1000)
  if (!cluster.records.every((records) => records.at(-1)?.type === 'epoch')) return
  cluster.restartEach()
  cluster.run(500)
}

/** Starts a peer whose first source, signer 0, falls silent after three parts until `resume`. */
function interrupted(cluster: SmallCluster, options: BesideOptions = {}) {
  let isSilent = true
  const { bend = (_, message) => message } = options
  const peer = new BeginningBeside(cluster, {
    machineOf: (signer) => new PaddedMachine(signer),
    ...options,
    bend: (from, message) =>
      isSilent && from === 0 && message.type === 'part' && message.at >= 3 * PART ? undefined : bend(from, message),
  })
  peer.run(1500)
  assert.is(peer.beginning.progress.bytes, 3 * PART)
  const resume = () => {
    isSilent = false
    peer.setLink(0, 'disconnected')
    peer.setLink(0, 'connected')
  }
  return { peer, resume }
}

function finish(peer: BeginningBeside): void {
  peer.run(60_000)
  assert.ok(peer.isOver, JSON.stringify([peer.beginning.progress, peer.suspected]))
  assert.is(peer.nextLife().executor.machineDigest, peer.digestsOf(4).machineDigest)
}

function partsFrom({ heard }: BeginningBeside, signer: number): number {
  const contents = (message: Message) =>
    message.type === 'part' ? [message.bytes] : message.type === 'blocks' ? message.contents : []
  const all = heard.flatMap(({ from, message }) => (from === signer ? contents(message) : []))
  return all.reduce((sum, { length }) => sum + length, 0) / PART
}

test('a download continues at the same offset after a lost connection', () => {
  const { peer, resume } = interrupted(newCluster())
  resume()
  finish(peer)
  assert.equal([Math.round(partsFrom(peer, 0)), partsFrom(peer, 1), peer.suspected], [4, 0, []])
})

test('after its source has died, a download takes only the missing blocks from a later snapshot', () => {
  const cluster = newCluster()
  const { peer } = interrupted(cluster)
  peer.setLink(0, 'disconnected')
  write(cluster)
  finish(peer)
  assert.ok(partsFrom(peer, 1) > 1 && partsFrom(peer, 1) < 1.5, `${partsFrom(peer, 1)} parts`)
  assert.equal(peer.suspected, [])
})

test('a signer that does not know blocks sends whole parts', () => {
  const { peer } = interrupted(newCluster(), {
    bend: (_, message) => (message.type === 'blocks' ? undefined : message),
  })
  peer.setLink(0, 'disconnected')
  finish(peer)
  assert.equal([Math.round(partsFrom(peer, 1)), peer.suspected], [4, []])
})

test('false blocks of the first source do not spoil the snapshot of the second', () => {
  const { peer } = interrupted(newCluster(), {
    bend: (from, message) =>
      from === 0 && message.type === 'part' && message.at > 0
        ? { ...message, bytes: message.bytes.slice().fill(120, 5000, 5010) }
        : message,
  })
  peer.setLink(0, 'disconnected')
  finish(peer)
  assert.equal(peer.suspected, [])
})

test('a source that lists too much, or sends other blocks than requested, is rejected', () => {
  const lies = [
    [{ listed: Array.from({ length: 2 }, () => ({ hash: ID, length: PART })) }, /a part of 2097152 bytes/],
    [{ contents: Array.from({ length: 100 }, () => new Uint8Array(1)) }, /100 blocks instead of/],
  ] as const
  for (const [lie, reason] of lies) {
    const { peer } = interrupted(newCluster(), {
      bend: (from, message) => (from === 1 && message.type === 'blocks' ? { ...message, ...lie } : message),
    })
    peer.setLink(0, 'disconnected')
    finish(peer)
    assert.match(peer.suspected.find(({ signer }) => signer === 1)?.reason ?? '', reason)
  }
})

/** Runs state sync while two epochs begin during the first download. */
function acrossEpochs(options: BesideOptions): BeginningBeside {
  const cluster = newCluster(3600)
  const { peer, resume } = interrupted(cluster, options)
  for (let i = 0; i < 2; i++, peer.run(100)) {
    const time = Math.floor((START_MS + cluster.now) / 1000)
    write(cluster)
    cluster.submit(
      1,
      change(cluster, { type: 'renew', time }, cluster.signers[0]?.journal.manifest, 2).transaction,
      time,
    )
    settle(cluster)
  }
  resume()
  finish(peer)
  assert.is(peer.nextLife().learner.journal.manifest.epoch, 3)
  return peer
}

for (const confirm of [0, 3])
  test(`a snapshot of an earlier epoch is confirmed in a later one, with confirm ${confirm}`, () => {
    const peer = acrossEpochs({ confirm })
    assert.equal([Math.round(partsFrom(peer, 0)), partsFrom(peer, 1), peer.suspected], [4, 0, []])
  })

test('a false snapshot of an earlier epoch is not confirmed in a later one', () => {
  class FalseMachine extends PaddedMachine {
    override apply(...[transaction, position]: Parameters<MixingMachine['apply']>) {
      return super.apply(transaction, { ...position, txId: ID })
    }
  }
  const peer = acrossEpochs({ machineOf: (signer) => (signer === 0 ? new FalseMachine(0) : new MixingMachine()) })
  assert.match(peer.suspected[0]?.reason ?? '', /report a different state/)
})

test('a large snapshot is downloaded only if more signers than can be Byzantine offer a similar size', () => {
  const isDownloaded = (inflating: number) => {
    const peer = new BeginningBeside(newCluster(), {
      bend: (from, message) =>
        from < inflating && message.type === 'snapshot' ? { ...message, pastBytes: 2 ** 40 + from } : message,
    })
    finish(peer)
    return peer.asked.some(({ to, message }) => to < inflating && message.type === 'part-request')
  }
  assert.equal([isDownloaded(2), isDownloaded(3)], [false, true])
})

function newParser(machineBytes: number): SnapshotParser {
  const history = new SnapshotHistory(ID, newFile)
  const statement = { executed: 0, orderDigest: ID, machineDigest: ID, pastDigest: history.digest.digest() }
  const offer = { type: 'snapshot', ...statement, signature: new Uint8Array(), pastBytes: 0, machineBytes } as const
  const parser = new SnapshotParser(offer, history, validateStoredEntry)
  parser.start()
  return parser
}

test('a batch count that later batches could make too large to encode is rejected before the download', () => {
  const start = (executed: number) => {
    const statement = { executed, orderDigest: ID, machineDigest: ID, pastDigest: ID, signature: new Uint8Array() }
    const offer = { type: 'snapshot', ...statement, pastBytes: 200, machineBytes: 0 } as const
    new SnapshotParser(offer, new SnapshotHistory(ID, newFile)).start()
  }
  start(2 ** 52)
  assert.throws(() => start(Number.MAX_SAFE_INTEGER), /more than \d+ batches/)
})

test('only the state of a whole-state machine is limited to 1 GiB', () => {
  const bend: BesideOptions['bend'] = (_, message) =>
    message.type === 'part'
      ? undefined
      : message.type === 'snapshot'
        ? { ...message, machineBytes: LIMITS.snapshotBytes + 1 }
        : message
  const [whole, keyed] = [undefined, validateStoredEntry].map((validateEntry) => {
    const peer = new BeginningBeside(newCluster(), { bend, validateEntry })
    peer.run(2000)
    return peer
  })
  assert.match(whole?.suspected[0]?.reason ?? '', /more than 1073741824 bytes/)
  assert.equal([keyed?.beginning.progress.phase, keyed?.suspected], ['fetching', []])
})

test('a keyed state that no transactions could have written is rejected on arrival', () => {
  const parse = (...texts: string[]) => {
    const part = concat(...texts.map((text) => framed(utf8(text))))
    newParser(part.length).addPart(part)
  }
  parse('a', '1', 'b', '2')
  assert.throws(() => parse('a', '1', 'a', '2'), /do not ascend/)
  assert.throws(() => parse('', '1'), /do not ascend/)
  assert.throws(() => parse('a', '1\n'), /not canonical JSON/)
  assert.throws(() => parse('a', '1', 'b'), /ends within an entry/)
})

test('the digest of a history that does not fit into memory is the specified one', () => {
  const file = newFile()
  const digest = new HistoryDigest(ID, file)
  const entries = Array.from({ length: 70_000 }, (_, i) => utf8(String(i)))
  for (const entry of entries) digest.add(entry)
  const leaves = entries.map((entry) => createHash('sha256').update(entry).digest('hex')).sort()
  const expected = createHash('sha256').update('musig/v1/past\0').update(fromHex(ID)).update(leaves.join(''), 'hex')
  assert.is(digest.digest(), expected.digest('hex'))
  assert.is(file.length, 32 * 65_536)
})

test.run()
