/** Runs the result protocol of a few nodes in virtual time, with results that a test sets. */

import type { Crypto } from '../../../src/lib/base/bls/backend.js'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { type Id, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { decodeMessage, encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import type { ResultMessage, Subject } from '../../../src/lib/protocol/model/result-messages.js'
import { OwnReceiptFact, type ReceiptFact, type ValueFact } from '../../../src/lib/protocol/results/facts.js'
import type { ResultCertificate } from '../../../src/lib/protocol/results/result-certificate.js'
import type { Audience, CertifyFailure, NodeAddress, ShareKeys } from '../../../src/lib/protocol/results/result-host.js'
import { ResultProtocol } from '../../../src/lib/protocol/results/result-protocol.js'
import type { ResultRules } from '../../../src/lib/protocol/results/result-rules.js'
import { pagesSubtree, receiptsSubtree, type Subtree, subjectName } from '../../../src/lib/protocol/results/subjects.js'
import { getSigners, type Signers, type SignersOptions } from '../../../src/lib/simulator/signer-keys.js'
import { Timeline } from '../../../src/lib/simulator/virtual-clock.js'

export const FAKE: Crypto = { bls: fake, ed25519: fakeEd25519 }
/** The delay of every message. */
export const HOP_MS = 1
/** The address of the cluster's one peer. */
export const PEER = 'peer'

export const idOf = (name: string): Id => toHex(sha256(utf8(name)))

export function signersOf(n: number, options: Partial<SignersOptions> = {}, crypto = FAKE): Signers {
  return getSigners(crypto, { n, tolerance: '1/2', deltaMs: 50, fanout: 2, regions: [], timing: {}, ...options })
}

/** Returns the subject and the subtree of a batch whose transactions have these results. */
export function batchWith(name: string, results: readonly unknown[] = [1, 2, 3]) {
  const batchId = idOf(name)
  const receipts = results.map((result, index): ReceiptFact => {
    const txId = idOf(`${name}/${index}`)
    return { type: 'receipt', batchId, index, txId, position: { key: 1 }, receipt: { ok: true, result } }
  })
  const subject: Subject = { type: 'receipts', batchId }
  return { subject, subtree: receiptsSubtree({ batchId, epoch: 0, rootSigner: 0, sequence: 0 }, receipts) }
}

/** Like `batchWith`, for the `pages` subject of the same batch. */
export function pagedBatchWith(name: string, results: readonly unknown[] = [1, 2, 3]) {
  const [batchId, heights] = [idOf(name), new Map([['key', 1]])]
  const receipts = results.map(
    (result, index) =>
      new OwnReceiptFact(batchId, index, idOf(`${name}/${index}`), { ok: true, result }, ['key'], heights),
  )
  const subject: Subject = { type: 'pages', batchId }
  const subtree = pagesSubtree({ batchId, epoch: 0, rootSigner: 0, sequence: 0 }, receipts)
  if (!subtree) throw new Error(`a page of the batch ${name} is too long`)
  return { subject, subtree }
}

interface Sent {
  from: NodeAddress
  to: NodeAddress
  message: ResultMessage
}

interface TestNode {
  protocol: ResultProtocol
  subtrees: Map<string, Subtree | 'never'>
  isLogVerified: boolean
  signatures: number
  verifications: number
}

export class ResultCluster {
  readonly timeline = new Timeline()
  readonly signers: Signers
  readonly sent: Sent[] = []
  readonly disconnected = new Set<number>()
  /** The keys that calls prefer, and the signers that give only BLS shares. */
  preferred: ShareKeys = 'bls'
  audience: Audience = 'unrestricted'
  newSalts = (_count: number): ValueFact[] | undefined => undefined
  /** Changes a message in flight, or drops it by returning undefined. */
  intercept = ({ message }: Sent): ResultMessage | undefined => message
  readonly #nodes = new Map<NodeAddress, TestNode>()
  readonly #codec

  constructor(
    readonly n: number,
    private readonly rules: Partial<ResultRules> = {},
  ) {
    this.signers = signersOf(n)
    this.#codec = messageCodec(this.signers.manifest.clusterId)
    for (const address of [...this.signers.keys.keys(), PEER]) this.#nodes.set(address, this.#makeNode(address))
  }

  node(address: NodeAddress): TestNode {
    return this.#nodes.get(address) as TestNode
  }

  /** Gives these nodes, by default all, their results for a subject. */
  execute(
    { subject, subtree }: { subject: Subject; subtree: Subtree | 'never' },
    addresses: Iterable<NodeAddress> = this.#nodes.keys(),
  ): Subject {
    for (const address of addresses) {
      this.node(address).subtrees.set(subjectName(subject), subtree)
      this.node(address).protocol.onProgress()
    }
    return subject
  }

  /** Starts a call. The returned object gets the outcome, and the time that the call took. */
  certify(address: NodeAddress, ...subjects: Subject[]) {
    const call: { outcome?: ResultCertificate | CertifyFailure; tookMs?: number } = {}
    const startedAt = this.timeline.now
    this.node(address).protocol.certify(
      subjects,
      (outcome) => {
        if (call.outcome) throw new Error('a call got two outcomes')
        Object.assign(call, { outcome, tookMs: this.timeline.now - startedAt })
      },
      this.preferred,
      this.audience,
    )
    return call
  }

  run(ms: number): void {
    const until = this.timeline.now + ms
    this.timeline.at(until, () => {})
    while (this.timeline.nextAt <= until) this.timeline.step()
  }

  send(from: NodeAddress, to: NodeAddress, original: ResultMessage): void {
    this.sent.push({ from, to, message: original })
    const message = this.intercept({ from, to, message: original })
    if (!message) return
    const decoded = decodeMessage(this.#codec, encodeMessage(this.#codec, message)) as ResultMessage
    this.timeline.after(HOP_MS, () => this.#nodes.get(to)?.protocol.receive(from, decoded))
  }

  /** Returns the receivers of the sent messages of one type. */
  receiversOf(type: ResultMessage['type']): NodeAddress[] {
    return this.sent.filter(({ message }) => message.type === type).map(({ to }) => to)
  }

  #makeNode(address: NodeAddress): TestNode {
    const self = typeof address === 'number' ? address : undefined
    const node = (): TestNode => this.node(address)
    const protocol = new ResultProtocol({
      manifest: this.signers.manifest,
      self,
      rules: this.rules,
      host: {
        bls: fake,
        link:
          self === undefined
            ? undefined
            : {
                sign: (digest) => fakeEd25519.sign(this.signers.keys[self]?.link as Uint8Array, digest),
                verify: fakeEd25519.verify,
              },
        subtreeOf: (subject) => node().subtrees.get(subjectName(subject)) ?? 'later',
        newSalts: (count) => this.newSalts(count),
        isLogVerified: () => node().isLogVerified,
        isConnected: (signer) => !this.disconnected.has(signer),
        sign: (digest, done) => {
          node().signatures++
          done(fake.sign(this.signers.keys[self ?? -1]?.bls ?? new Uint8Array(), digest))
        },
        verify: (parts, signature, done) => {
          node().verifications++
          done(fake.verify(parts, signature))
        },
        send: (to, message) => this.send(address, to, message),
        now: () => this.timeline.now,
        setTimer: (delayMs, ring) => {
          let isCancelled = false
          this.timeline.after(delayMs, () => isCancelled || ring())
          return () => {
            isCancelled = true
          }
        },
        onDiverged: () => {},
      },
    })
    return { protocol, subtrees: new Map(), isLogVerified: true, signatures: 0, verifications: 0 }
  }
}
