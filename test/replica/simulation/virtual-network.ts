/**
 * The links between simulated replicas. As with real links, two signers connect if each is in the
 * other's manifest, frames arrive in order, and a signer numbers its peers after the signers.
 */
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import { OWN_CAPABILITIES } from '../../../src/lib/contract/capabilities.js'
import type { Manifest } from '../../../src/lib/core/model/manifest.js'
import { signerIndexOf } from '../../../src/lib/core/model/reconfiguration.js'
import type { Links, Network } from '../../../src/lib/replica/options.js'
import type { TransportHandlers } from '../../../src/lib/storage/interfaces.js'
import type { VirtualTime } from './virtual-time.js'

/** One direction of a connection. */
interface Wire {
  to: Endpoint
  /** The number by which the receiver knows the sender. */
  as: number
  busyUntil: number
}

/** The links of one node for one manifest. */
interface Endpoint {
  publicKey: Uint8Array
  isSigner: boolean
  manifest: Manifest
  handlers: TransportHandlers
  wires: Map<number, Wire>
  nextPeer: number
}

/** The messages that open a link. */
const HANDSHAKE_HOPS = 4

export class VirtualNetwork {
  readonly #open = new Set<Endpoint>()

  constructor(
    private readonly time: VirtualTime,
    private readonly random: SeededRandom,
    private readonly maxDelayMs: number,
    private readonly onFrame: (frame: Uint8Array) => void,
  ) {}

  /** Returns the network of one run of a node. `unplug` cuts it off permanently. */
  plugIn(publicKey: Uint8Array, isSigner: boolean): Network & { unplug(): void } {
    const started = new Set<Endpoint>()
    let isPlugged = true
    const newLinks = (manifest: Manifest, isOwn: boolean, isIdle: boolean): Links => {
      let own: Endpoint | undefined
      return {
        start: async (handlers) => {
          if (isIdle || !isPlugged) return
          own = { publicKey, isSigner: isSigner && isOwn, manifest, handlers, wires: new Map(), nextPeer: manifest.n }
          started.add(own)
          for (const other of this.#open) this.#dial(own, other)
          this.#open.add(own)
        },
        send: (to, frame) => this.#send(own?.wires.get(to), frame),
        capabilitiesOf: (signer) => (own?.wires.has(signer) ? OWN_CAPABILITIES : undefined),
        stop: async () => own && this.#close(own),
      }
    }
    return {
      refresh: async () => {},
      ownLinks: (manifest, isIdle) => newLinks(manifest, true, isIdle),
      temporaryLinks: (manifest) => newLinks(manifest, false, false),
      unplug: () => {
        isPlugged = false
        for (const endpoint of started) this.#close(endpoint)
      },
    }
  }

  #dial(a: Endpoint, b: Endpoint): void {
    if (a.publicKey === b.publicKey || !(a.isSigner || b.isSigner)) return
    this.time.after(HANDSHAKE_HOPS * this.#delay(), () => {
      if (!this.#open.has(a) || !this.#open.has(b)) return
      const [atA, atB] = [numberAt(a, b), numberAt(b, a)]
      if (atA < 0 || atB < 0) return
      // One side has not noticed yet that the previous connection is closed.
      if (a.wires.has(atA) || b.wires.has(atB)) return this.#dial(a, b)
      a.wires.set(atA, { to: b, as: atB, busyUntil: 0 })
      b.wires.set(atB, { to: a, as: atA, busyUntil: 0 })
      a.handlers.connected(atA)
      b.handlers.connected(atB)
    })
  }

  #send(wire: Wire | undefined, frame: Uint8Array): void {
    if (!wire) return
    const [{ handlers, manifest }, copy] = [wire.to, Uint8Array.from(frame)]
    this.#carry(wire, () => {
      this.onFrame(copy)
      if (wire.as < manifest.n || !handlers.peers) return handlers.message(wire.as, copy)
      for (const steps = handlers.peers.serve(wire.as, copy); !steps.next().done; );
    })
  }

  #close(endpoint: Endpoint): void {
    this.#open.delete(endpoint)
    for (const wire of endpoint.wires.values())
      this.#carry(wire, () => {
        wire.to.wires.delete(wire.as)
        wire.to.handlers.disconnected(wire.as)
      })
    endpoint.wires.clear()
  }

  #carry(wire: Wire, arrive: () => void): void {
    wire.busyUntil = Math.max(wire.busyUntil, this.time.now + this.#delay())
    this.time.at(wire.busyUntil, () => this.#open.has(wire.to) && arrive())
  }

  #delay(): number {
    return 0.1 + this.random.fraction() * this.maxDelayMs
  }
}

/** Returns the number of a new link from `other` at `own`, or −1 if `own` refuses it. */
function numberAt(own: Endpoint, other: Endpoint): number {
  return other.isSigner ? signerIndexOf(own.manifest, other.publicKey) : own.nextPeer++
}
