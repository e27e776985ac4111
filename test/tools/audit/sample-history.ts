/** A short history from simulated replicas, and the means to change it as its sender could. */
import { gunzipSync } from 'node:zlib'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { present } from '../../../src/lib/base/errors.js'
import { SetDigest } from '../../../src/lib/base/set-digest.js'
import { encodeEpochFile, epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import { closingDigest } from '../../../src/lib/protocol/model/epoch-closing-certificate.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  decodeMessage,
  encodeMessage,
  type Message,
  type MessageOf,
  messageCodec,
} from '../../../src/lib/protocol/model/message.js'
import { acceptDigest, valueDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import type { Value } from '../../../src/lib/protocol/model/vote-tally.js'
import { FAKE } from '../../simulation/replicas/host.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import { type Files, WrittenHistories } from '../../simulation/replicas/written-histories.js'

/** This epoch has four batches on the key `hot`, the fence of an upgrade, and its closing certificate. */
export const EPOCH = 1
export const LAST_EPOCH = 3
const QUORUM = [0, 1, 2]

export class SampleHistory {
  readonly genesis: Manifest
  readonly files: Files
  readonly head: string
  /** The messages in the file of `EPOCH`. */
  readonly messages: Message[]

  static async record(): Promise<SampleHistory> {
    let written: WrittenHistories | undefined
    await scenario({ n: 4, tolerance: '1/3', writesHistory: true }, async (s) => {
      written = new WrittenHistories(s.cluster)
      for (let i = 0; i < 4; i++) await s.commit(0)
      await s.reconfigure('upgrade')
      await Promise.all([0, 1, 2, 3].map((to) => s.commit(to)))
      await s.advance(1000)
      await s.reconfigure('replace', 3)
      await s.commit(1, ['hot', 'other'])
      await s.advance(1000)
      await s.reconfigure('upgrade')
      await s.expectCaughtUp()
      await written.collect()
    })
    return new SampleHistory(present(written, 'the histories'))
  }

  private constructor(readonly written: WrittenHistories) {
    this.genesis = written.cluster.genesis
    this.files = present(written.folders[0], 'a folder')
    this.head = present(written.heads.get(LAST_EPOCH), 'the head')
    const codec = messageCodec(this.genesis.clusterId)
    this.messages = this.framesOf(EPOCH)
      .slice(1)
      .map((frame) => decodeMessage(codec, frame))
  }

  bytesOf(epoch: number): Uint8Array {
    return present(this.files.get(epochFileName(epoch)), 'a file')
  }

  /** The frames after the header. */
  framesOf(epoch: number): Uint8Array[] {
    const frames: Uint8Array[] = []
    for (let rest = gunzipSync(this.bytesOf(epoch)); rest.length > 0; rest = rest.subarray(4 + rest.readUInt32BE()))
      frames.push(new Uint8Array(rest.subarray(4, 4 + rest.readUInt32BE())))
    return frames.slice(1)
  }

  batchAt(index: number): Batch {
    return (this.messages[index] as MessageOf<'have'>).batch
  }

  without(...epochs: number[]): Files {
    return new Map([...this.files].filter(([name]) => !epochs.map(epochFileName).includes(name)))
  }

  withBytes(bytes: Uint8Array, epoch = EPOCH): Files {
    return new Map(this.files).set(epochFileName(epoch), bytes)
  }

  withFrames(frames: readonly Uint8Array[], epoch = EPOCH, { clusterId } = this.genesis): Files {
    return this.withBytes(Buffer.concat([...encodeEpochFile({ clusterId, epoch }, frames)]), epoch)
  }

  withMessages(messages: readonly Message[]): Files {
    const codec = messageCodec(this.genesis.clusterId)
    return this.withFrames([...this.framesOf(EPOCH).slice(0, 1), ...messages.map((one) => encodeMessage(codec, one))])
  }

  /** The retired keys of `EPOCH` place a batch after `height` others on the key `hot`. */
  certify(batch: Batch, height: number, changes: Partial<Value> = {}): Message {
    const { clusterId } = this.genesis
    const value = { base: new Map([['hot', height]]), predecessors: [], tallies: null, ...changes }
    const signed = this.#sign(acceptDigest({ clusterId, epoch: EPOCH }, batch.id, 0, valueDigest(clusterId, value)))
    return {
      type: 'have',
      batch,
      certificate: { type: 'slow', epoch: EPOCH, batchId: batch.id, ballot: 0, value, ...signed },
    }
  }

  /** A variant of the fourth batch, which its root signer has signed. */
  forgeBatch(changes: Partial<Transaction>, sequence = 999): Batch {
    const { time, ms, transactions } = this.batchAt(3)
    const { link } = present(this.written.cluster.keys[0], 'a key')
    return makeBatch(FAKE.ed25519, this.genesis.clusterId, link, {
      ...{ epoch: EPOCH, initiator: 0, sequence, time, ms },
      transactions: transactions.map((transaction) => ({ ...transaction, ...changes })),
    })
  }

  /** The retired keys replace the closing certificate with one for these batches. */
  close(messages: readonly Message[]): Message[] {
    const { closing } = messages.at(-1) as MessageOf<'closed'>
    const set = new SetDigest()
    for (const message of messages.slice(0, -2)) if (message.type === 'have') set.add(message.batch.id)
    const statement = {
      ...closing,
      executed: closing.executed + messages.length - this.messages.length,
      digest: set.digest,
    }
    return messages.with(-1, {
      type: 'closed',
      closing: { ...statement, ...this.#sign(closingDigest(this.genesis, statement)) },
    })
  }

  #sign(digest: Uint8Array): { signers: Uint8Array; signature: Uint8Array } {
    const signatures = this.written.cluster.keys.slice(0, QUORUM.length).map(({ bls }) => FAKE.bls.sign(bls, digest))
    return { signers: bitmapOf(4, QUORUM), signature: present(FAKE.bls.aggregate(signatures), 'a signature') }
  }
}
