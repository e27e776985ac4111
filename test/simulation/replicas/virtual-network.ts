/**
 * The links between simulated replicas. As with real links, two signers connect if each is in the
 * other's manifest, frames arrive in order, and a signer numbers its peers after the signers.
 * In each phase of a batch, some nodes hear at once and the others after almost Δ.
 */

import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import type { Links, Network } from '../../../src/lib/node/replica/options.js'
import type { TransportHandlers } from '../../../src/lib/node/storage/interfaces.js'
import { OWN_CAPABILITIES } from '../../../src/lib/protocol/contract/capabilities.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  batchIdOf,
  decodeMessage,
  encodeMessage,
  type Message,
  messageCodec,
} from '../../../src/lib/protocol/model/message.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import type { TraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import type { Sender } from '../../../src/lib/simulator/persist-before-send-checker.js'
import { Dice } from '../dice.js'
import { deceive } from './deceiver.js'
import { DELTA_MS, type Variation } from './variation.js'
import type { Freezer, VirtualTime } from './virtual-time.js'

interface Node {
  name: string
  publicKey: Uint8Array
  isSigner: boolean
  isByzantine: boolean
}

/** The network of one process. An abrupt end loses the frames in flight, and is noticed late. */
export type Plug = Network & { unplug(isAbrupt: boolean): void }

/** An attacker that sees every message, and may take over those of the Byzantine signer. */
export interface Interceptor {
  observe(message: Message): void
  intercept(to: number, message: Message): boolean
}

/** One direction of a connection. */
interface Wire {
  to: Endpoint
  /** The number by which the receiver knows the sender. */
  as: number
  busyUntil: number
  isBroken?: true
}

/** The links of one node for one manifest. */
interface Endpoint {
  node: Node
  freezer: Freezer
  isSigner: boolean
  manifest: Manifest
  handlers: TransportHandlers
  wires: Map<number, Wire>
  nextPeer: number
}

const AT_ONCE_MS = 0.5
/** Δ also covers the disk writes and signatures that a message waits for. */
const LATE_MS = DELTA_MS - 10
const MAX_STALL_MS = 3_000
const LAG_MS = 700
const REDIAL_MS = 250
/** Longer than state sync waits for links before it chooses a source. */
const HEAD_START_MS = 700

export class VirtualNetwork {
  /** The share of frames that hold up their link for much longer than Δ. */
  stallShare: number
  /** Certificates leave late for these nodes, so that they vote in time and yet lag. */
  lagging: readonly Node[] = []
  interceptor: Interceptor | undefined
  /** Lets a scenario replace a message between two named nodes, or drop it by returning undefined. */
  tamper: ((from: string, to: string, message: Message) => Message | undefined) | undefined
  readonly #open = new Set<Endpoint>()
  readonly #dice: Dice
  readonly #codec: ReturnType<typeof messageCodec>
  readonly #delays = new Map<string, number>()
  #latest: { frame: Uint8Array; message: Message | undefined } | undefined
  #side: readonly Node[] = []

  constructor(
    private readonly time: VirtualTime,
    private readonly variation: Variation,
    clusterId: Id,
    private readonly trace?: (line: TraceLine) => void,
  ) {
    this.stallShare = variation.stallShare
    this.#dice = new Dice(`network/${variation.seed}`)
    this.#codec = messageCodec(clusterId)
  }

  plugIn(node: Node, freezer: Freezer, onSend: (message: Message, sender: Sender) => void): Plug {
    const started = new Set<Endpoint>()
    let isPlugged = true
    const newLinks = (manifest: Manifest, isOwn: boolean, isIdle: boolean): Links => {
      const sender = { epoch: manifest.epoch, signerIndex: signerIndexOf(manifest, node.publicKey) }
      let own: Endpoint | undefined
      return {
        start: async (handlers) => {
          if (isIdle || !isPlugged) return
          const isSigner = node.isSigner && isOwn
          own = { node, freezer, isSigner, manifest, handlers, wires: new Map(), nextPeer: manifest.n }
          started.add(own)
          const mayBeLured = this.interceptor ? !isSigner : !isOwn && this.variation.moves.hasDeceiver
          const isLured = mayBeLured && this.#dice.chance(0.7)
          for (const other of this.#open)
            this.#dial(own, other, isLured && !other.node.isByzantine ? HEAD_START_MS : undefined)
          this.#open.add(own)
        },
        send: (to, frame) => {
          const wire = own?.wires.get(to)
          if (!wire) return
          const message = this.#decode(frame)
          this.trace?.({ at: this.time.now, signer: null, what: `${node.name} to ${wire.to.node.name}`, data: message })
          if (message && this.#isDeceiver(node)) return this.#sendDeceit(wire, message)
          if (message) this.interceptor?.observe(message)
          if (message && node.isByzantine && own?.isSigner && this.interceptor?.intercept(to, message)) return
          const sent = message && this.tamper ? this.tamper(node.name, wire.to.node.name, message) : message
          const delayMs = this.#delayOf(message, wire.to.node)
          if (sent?.type === 'certificate' && this.lagging.includes(wire.to.node))
            this.time.after(LAG_MS, () => own?.wires.get(to) === wire && this.#send(wire, frame, delayMs))
          else if (sent === message) this.#send(wire, frame, delayMs)
          else if (sent) this.#send(wire, encodeMessage(this.#codec, sent), delayMs)
          if (message) onSend(message, sender)
        },
        capabilitiesOf: (signer) => (own?.wires.has(signer) ? OWN_CAPABILITIES : undefined),
        stop: async () => own && this.#close(own, false),
      }
    }
    return {
      refresh: async () => {},
      ownLinks: (manifest, isIdle) => newLinks(manifest, true, isIdle),
      temporaryLinks: (manifest) => newLinks(manifest, false, false),
      unplug: (isAbrupt) => {
        isPlugged = false
        for (const endpoint of started) this.#close(endpoint, isAbrupt)
      },
    }
  }

  /** The numbers of a signer's open links. */
  linksOf(node: Node): number[] {
    return [...(this.#wiresOf(node)?.keys() ?? [])]
  }

  /** Sends a message of a Byzantine signer at once. */
  inject(node: Node, to: number, message: Message): void {
    const wire = this.#wiresOf(node)?.get(to)
    if (!wire) return
    this.trace?.({
      at: this.time.now,
      signer: null,
      what: `${node.name} injects to ${wire.to.node.name}`,
      data: message,
    })
    this.#send(wire, encodeMessage(this.#codec, message), AT_ONCE_MS)
  }

  #wiresOf(node: Node): Map<number, Wire> | undefined {
    return [...this.#open].find((endpoint) => endpoint.node === node && endpoint.isSigner)?.wires
  }

  /** Separates these nodes from all others, and ends any earlier partition. */
  partition(side: readonly Node[]): void {
    this.#side = side
    for (const endpoint of this.#open)
      for (const wire of endpoint.wires.values()) {
        if (wire.isBroken || !this.#open.has(wire.to) || !this.isCut(endpoint.node, wire.to.node)) continue
        this.#hangUp(wire, true)
        if (side.includes(endpoint.node)) this.#dial(endpoint, wire.to)
      }
  }

  isCut(a: Node, b: Node): boolean {
    return this.#side.includes(a) !== this.#side.includes(b) && !this.#isDeceiver(a) && !this.#isDeceiver(b)
  }

  #isDeceiver({ isByzantine }: Node): boolean {
    return isByzantine && this.variation.moves.hasDeceiver
  }

  #sendDeceit(wire: Wire, honest: Message): void {
    const message = deceive(honest, this.#side.includes(wire.to.node))
    if (message) this.#send(wire, encodeMessage(this.#codec, message), AT_ONCE_MS)
  }

  #dial(a: Endpoint, b: Endpoint, delayMs = 1 + this.#dice.upTo(DELTA_MS)): void {
    if (a.node === b.node || !(a.isSigner || b.isSigner)) return
    this.time.after(delayMs, () => {
      if (!this.#open.has(a) || !this.#open.has(b)) return
      const [atA, atB] = [numberAt(a, b), numberAt(b, a)]
      if (atA < 0 || atB < 0) return
      if (this.isCut(a.node, b.node) || a.freezer.isFrozen || b.freezer.isFrozen) return this.#dial(a, b, REDIAL_MS)
      // One side has not noticed yet that the previous connection is closed.
      if (a.wires.has(atA) || b.wires.has(atB)) return this.#dial(a, b)
      a.wires.set(atA, { to: b, as: atB, busyUntil: 0 })
      b.wires.set(atB, { to: a, as: atA, busyUntil: 0 })
      a.handlers.connected(atA)
      b.handlers.connected(atB)
    })
  }

  /** Decodes a broadcast only once. A Byzantine signer's frame may hold no message. */
  #decode(frame: Uint8Array): Message | undefined {
    if (this.#latest?.frame === frame) return this.#latest.message
    this.#latest = { frame, message: undefined }
    try {
      this.#latest.message = decodeMessage(this.#codec, frame)
    } catch {}
    return this.#latest.message
  }

  #send(wire: Wire, frame: Uint8Array, delayMs: number): void {
    const [{ handlers, manifest }, copy] = [wire.to, new Uint8Array(frame)]
    this.#carry(wire, delayMs, () => {
      if (wire.isBroken) return
      if (wire.as < manifest.n || !handlers.peers) return handlers.message(wire.as, copy)
      for (const steps = handlers.peers.serve(wire.as, copy); !steps.next().done; );
    })
  }

  #delayOf(message: Message | undefined, { name }: Node): number {
    if (this.#dice.chance(this.stallShare)) return this.#dice.upTo(MAX_STALL_MS)
    const draw = () => (this.#dice.chance(this.variation.lateShare) ? LATE_MS : AT_ONCE_MS)
    const batchId = message && batchIdOf(message)
    return batchId ? getOrAdd(this.#delays, `${batchId} ${message.type} ${name}`, draw) : draw()
  }

  #close(endpoint: Endpoint, isAbrupt: boolean): void {
    this.#open.delete(endpoint)
    for (const wire of endpoint.wires.values()) if (!wire.isBroken) this.#hangUp(wire, isAbrupt)
    endpoint.wires.clear()
  }

  #hangUp(wire: Wire, isAbrupt: boolean): void {
    if (isAbrupt) wire.isBroken = true
    this.#carry(wire, isAbrupt ? this.#dice.pick([LATE_MS, 1_000]) : AT_ONCE_MS, () => {
      wire.to.wires.delete(wire.as)
      wire.to.handlers.disconnected(wire.as)
    })
  }

  #carry(wire: Wire, delayMs: number, arrive: () => void): void {
    wire.busyUntil = Math.max(wire.busyUntil, this.time.now + delayMs)
    this.time.at(wire.busyUntil, () => wire.to.freezer.run(() => this.#open.has(wire.to) && arrive()))
  }
}

/** Returns the number of a new link from `other` at `own`, or −1 if `own` refuses it. */
function numberAt(own: Endpoint, other: Endpoint): number {
  return other.isSigner ? signerIndexOf(own.manifest, other.node.publicKey) : own.nextPeer++
}
