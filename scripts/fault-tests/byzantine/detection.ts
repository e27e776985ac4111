/**
 * Polls a cluster with the library function behind `musig inspect faults`. Records which signers
 * are proved faulty or only suspected, for what reason, and after how long.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../src/lib/client/client.js'
import type { ClusterLocation } from '../../../src/lib/cluster/open-cluster-client.js'
import { FaultReportCollector, type NodeFaultReport } from '../../../src/lib/cluster/status/fault-reports.js'
import { verifiedEpochs } from '../../../src/lib/cluster/status/load-and-verify-manifests.js'
import { loadCrypto } from '../../../src/lib/crypto/load-crypto.js'
import { FaultCollector } from '../../../src/lib/inspect/faults/fault-collector.js'

/** The numbers of signers and peers, and the indexes of the Byzantine signers. */
interface ClusterRoles {
  n: number
  peers: number
  liars: readonly number[]
}

/** The evidence and suspicions observed during a run. */
export interface DetectionResult {
  evidence: ReadonlySet<string>
  suspicion: ReadonlySet<string>
  /**
   * Seconds from the start until every Byzantine signer was proved faulty or, if none was, until
   * one was suspected. Null if neither happened.
   */
  namedAfter: number | null
  /**
   * Seconds from the start until some signer held evidence against each Byzantine signer, whether
   * or not it had been queried. Null if evidence against one is missing.
   */
  heldAfter: number | null
  /** The number of Byzantine signers that were proved faulty. */
  named: number
  slandered: boolean
}

/** The polling interval. It is long, because each poll adds load to every signer. */
const POLL_MS = 1000

export class FaultDetector {
  readonly #roles: ClusterRoles
  readonly #faults: FaultCollector<NodeFaultReport>
  readonly #observers: ReadonlySet<string>
  /** For each provably faulty signer, the Unix time in ms at which evidence was first held. */
  readonly #provedFaultySince = new Map<number, number>()
  readonly #evidence = new Set<string>()
  readonly #suspicion = new Set<string>()
  readonly #begun = Date.now()
  #provedAfter: number | null = null
  #suspectedAfter: number | null = null

  constructor(client: Client, place: ClusterLocation, roles: ClusterRoles) {
    const { n, peers, liars } = roles
    const crypto = loadCrypto()
    this.#roles = roles
    this.#faults = new FaultCollector(
      crypto,
      verifiedEpochs(place, crypto.bls),
      new FaultReportCollector(client, n, peers),
    )
    const signers = [...Array(n).keys()].filter((signer) => !liars.includes(signer))
    this.#observers = new Set([
      ...signers.map((i) => `signer ${i}`),
      ...[...Array(peers).keys()].map((i) => `peer ${i}`),
    ])
  }

  /** Whether there is evidence against every Byzantine signer. */
  get isDone(): boolean {
    const { liars } = this.#roles
    return liars.length > 0 && liars.every((liar) => this.#provedFaultySince.has(liar))
  }

  get seen(): DetectionResult {
    const { liars } = this.#roles
    return {
      evidence: this.#evidence,
      suspicion: this.#suspicion,
      namedAfter: this.#provedFaultySince.size > 0 ? this.#provedAfter : this.#suspectedAfter,
      heldAfter: this.isDone
        ? (Math.max(...liars.map((liar) => this.#provedFaultySince.get(liar) ?? 0)) - this.#begun) / 1000
        : null,
      named: liars.filter((liar) => this.#provedFaultySince.has(liar)).length,
      slandered: [...this.#provedFaultySince.keys()].some((signer) => !liars.includes(signer)),
    }
  }

  /** Polls until `over` aborts, and then one last time. */
  async watch(over: AbortSignal): Promise<DetectionResult> {
    for (let last = false; !last; ) {
      last = over.aborted
      await this.poll()
      if (!last) await sleep(POLL_MS, undefined, { signal: over }).catch(() => undefined)
    }
    return this.seen
  }

  async poll(): Promise<void> {
    const data = await this.#faults.collect().catch(() => undefined)
    const after = (Date.now() - this.#begun) / 1000
    for (const { kind, signers, since } of data?.evidence ?? []) {
      this.#evidence.add(kind)
      for (const signer of signers)
        this.#provedFaultySince.set(
          signer,
          Math.min(this.#provedFaultySince.get(signer) ?? Number.POSITIVE_INFINITY, Date.parse(since)),
        )
    }
    if (this.isDone) this.#provedAfter ??= after
    for (const { signer, reason, observers } of data?.suspicion ?? []) {
      if (
        !this.#roles.liars.includes(signer) ||
        !observers.some((by) => this.#observers.has(by)) ||
        reason === 'does not answer'
      )
        continue
      this.#suspicion.add(reason.replace(/\b([0-9a-f]{8,}|\d+)\b/g, '…'))
      this.#suspectedAfter ??= after
    }
  }
}
