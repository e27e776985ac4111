/**
 * Test fixture: a cluster of real processes with Byzantine signers. It submits transactions through
 * all signers, kills one honest signer, pauses another, and checks the invariants.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { Client } from '../../../src/lib/client/client.js'
import { readCertificateFile, verifyCertificate } from '../../../src/lib/inspect/verification/verify-certificate.js'
import { judgeEvidence } from '../../../src/lib/inspect/verification/verify-evidence.js'
import type { PeerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { killNodes, pauseNodes, resumeNodes } from '../../../src/lib/tools/cluster/local/kill-pause-restart.js'
import { launchPeers, newPeerRecords } from '../../../src/lib/tools/cluster/local/launch-peers.js'
import { isPeer, processesOf, setPaused } from '../../../src/lib/tools/cluster/process-control.js'
import { type ClusterStatus, clusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'
import { waitAtNode } from '../../wait-at-node.js'

/** Timeout for executing a transaction on a busy machine when every batch needs a recovery. */
const PATIENCE_MS = 60_000
const ACCOUNTS = 3

const crypto = loadCrypto()

interface SevenOptions {
  isStuck?: boolean
  /** Flags of `cluster up`. */
  more?: readonly string[]
  /**
   * The number of rounds, before and after the faults, in which every signer gets a transaction.
   */
  rounds?: number
}

export class LyingCluster extends LiveCluster {
  /** The Byzantine signers. */
  liars: ReadonlySet<number> = new Set()
  /** Transactions that must be executed in the end. */
  readonly #owed: string[] = []
  #client: Client | undefined

  get files(): ClusterFolder {
    return new ClusterFolder(this.home, 'default')
  }

  get manifest(): Manifest {
    return this.files.manifest(this.files.read())
  }

  /** Starts n signers of the documents state machine. `byzantine` is the value of `--byzantine`. */
  async lie(n: number, byzantine: string, more: readonly string[] = []): Promise<void> {
    await this.good([
      'cluster',
      'up',
      '-n',
      String(n),
      ...(more.includes('--tolerance') ? [] : ['--tolerance', '1/2']),
      '--pack',
      '1',
      '--machine',
      'documents',
      '--byzantine',
      byzantine,
      ...more,
    ])
    this.liars = new Set(this.files.read().liars.flatMap(({ signers }) => signers))
    this.#client = this.client()
  }

  get honest(): number[] {
    return this.manifest.signers.flatMap((_, index) => (this.liars.has(index) ? [] : [index]))
  }

  /**
   * Puts conflicting documents through these signers concurrently and returns the transaction ids.
   * Each transaction must eventually be executed.
   */
  async put(through: readonly number[], wait: 'executed' | 'none' = 'executed'): Promise<string[]> {
    const results = await Promise.all(through.map((to, i) => this.#submit(to, `doc-${i % ACCOUNTS}`, wait)))
    const txIds = results.map(({ txId }) => txId)
    this.#owed.push(...txIds)
    return txIds
  }

  /**
   * Submits such transactions through the Byzantine signers. These transactions need not be
   * executed.
   */
  async tempt(): Promise<void> {
    await Promise.all(
      [...this.liars].flatMap((to) => [0, 1].map((i) => this.#submit(to, `doc-${i}`, 'none').catch(() => undefined))),
    )
  }

  /**
   * Kills one honest signer and then pauses another while transactions arrive. Both signers run
   * again afterwards.
   */
  async hurt(killed: number, paused: number): Promise<void> {
    await killNodes(this.home, 'default', [killed])
    await this.put(
      this.honest.filter((index) => index !== killed),
      'none',
    )
    await this.good(['cluster', 'restart', String(killed)])
    await pauseNodes(this.home, 'default', [paused])
    await this.put(
      this.honest.filter((index) => index !== paused),
      'none',
    )
    await resumeNodes(this.home, 'default', [paused])
  }

  /** Starts another peer with an empty store and returns its index without waiting for it. */
  async addPeer(confirm: number): Promise<number> {
    const { files } = this
    const record = files.read()
    const [port = 0] = await freePorts(1)
    const peers = newPeerRecords([port], record.peers.length, { confirm, sinks: [] })
    record.peers.push(...peers)
    await launchPeers(files, record, peers, [])
    return record.peers.length - 1
  }

  /** Waits until a peer responds with a status that satisfies `holds`, and returns that status. */
  async peer(index: number, what: string, holds: (peer: PeerStatusResponse) => boolean): Promise<PeerStatusResponse> {
    const client = this.client()
    try {
      let peer: PeerStatusResponse | undefined
      await until(
        `peer ${index}: ${what}`,
        async () => {
          peer = await client.peerStatus(index).catch(() => undefined)
          return peer !== undefined && holds(peer)
        },
        PATIENCE_MS,
      )
      assert.ok(peer)
      return peer
    } finally {
      client.close()
    }
  }

  /** Checks that a peer's data on every required transaction verifies with the manifest alone. */
  async verify(peer: number): Promise<void> {
    const { manifest } = this
    const client = this.client()
    try {
      for (const txId of this.#owed) {
        const answer = await client.certificate(txId, { from: { peer } })
        const { valid, reason } = verifyCertificate(
          crypto,
          manifest,
          readCertificateFile({ schema: 1, ...answer }, `certificate of ${txId}`),
        )
        assert.ok(valid, `peer ${peer} has a certificate of ${txId} that does not hold: ${reason}`)
      }
    } finally {
      client.close()
    }
  }

  /** Leaves these signers running and pauses all others. */
  async awake(signers: readonly number[]): Promise<void> {
    const names = new Set(signers.map(String))
    const processes = (await processesOf(this.files)).filter(({ name }) => !isPeer(name))
    await setPaused(
      processes.filter(({ name }) => names.has(name)),
      false,
    )
    await setPaused(
      processes.filter(({ name }) => !names.has(name)),
      true,
    )
  }

  /** Waits until all honest signers and all peers have the same order and state. */
  async agree(): Promise<ClusterStatus> {
    let status: ClusterStatus | undefined
    await until(
      'honest signers and peers agree',
      async () => {
        status = await clusterStatus(this.files)
        const honest = [...status.signers.filter(({ lie }) => lie === null), ...status.peers]
        const states = new Set(
          honest.map(({ executed, orderDigest, machineDigest }) => [executed, orderDigest, machineDigest].join('/')),
        )
        return states.size === 1 && honest.every(({ executed }) => executed !== null)
      },
      PATIENCE_MS,
    )
    assert.ok(status)
    return status
  }

  /** Waits until every required transaction is executed. */
  async settle(): Promise<void> {
    const client = this.#mustRun()
    const [from = 0] = this.honest
    for (const txId of this.#owed) assert.is((await waitAtNode(client, txId, from, PATIENCE_MS)).status, 'executed')
  }

  /**
   * Checks that the evidence at honest signers verifies on its own and accuses only Byzantine
   * signers. Returns the kinds of evidence.
   */
  evidence(): string[] {
    const { manifest } = this
    const record = this.files.read()
    return this.honest.flatMap((index) => {
      const folder = join(this.files.resolve(record.signers[index]?.store ?? ''), 'evidence')
      return (existsSync(folder) ? readdirSync(folder) : []).map((name) => {
        const { verdict } = judgeEvidence(
          crypto,
          [manifest],
          JSON.parse(readFileSync(join(folder, name), 'utf8')),
          name,
        )
        assert.ok(verdict.valid, `${name} of signer ${index}: ${verdict.reason}`)
        assert.ok(
          verdict.signers.every((guilty) => this.liars.has(guilty)),
          `${name} of signer ${index} names ${verdict.signers.join()}: ${verdict.reason}`,
        )
        return verdict.kind
      })
    })
  }

  /** Removes this cluster, so that the next cluster starts clean. */
  async away(): Promise<void> {
    this.#client?.close()
    this.#client = undefined
    this.#owed.length = 0
    await this.good(['cluster', 'rm'])
  }

  override async end(): Promise<void> {
    this.#client?.close()
    await super.end()
  }

  #submit(to: number, id: string, wait: 'executed' | 'none') {
    const payload = utf8(JSON.stringify({ op: 'put', id, document: { by: to } }))
    const transaction = {
      deps: [`doc:${id}`],
      payload,
      client: null,
      nonce: randomBytes(16),
      expiry: null,
      signature: null,
    }
    return this.#mustRun().submit(transaction, { to, wait, timeoutMs: PATIENCE_MS })
  }

  #mustRun(): Client {
    if (!this.#client) throw new Error('the cluster is not up')
    return this.#client
  }
}

/**
 * Runs seven signers, including the given Byzantine signers, through transactions, a kill and a
 * pause of honest signers. The honest signers must keep one order and state, and evidence must
 * accuse only Byzantine signers. `isStuck` means that so many signers are Byzantine that
 * transactions submitted to honest signers need not be executed.
 */
export async function sevenLive(
  byzantine: string,
  { isStuck = false, more = [], rounds = 4 }: SevenOptions = {},
): Promise<void> {
  const cluster = new LyingCluster()
  try {
    await cluster.lie(7, byzantine, more)
    console.log(`${byzantine}: lies follow from ${cluster.files.read().liars.map(({ seed }) => seed)}`)
    const { honest } = cluster
    const submit = async () => {
      for (let i = 0; i < rounds; i++) {
        await cluster.tempt()
        await cluster.put(honest, isStuck ? 'none' : 'executed')
      }
    }
    await submit()
    const [killed = 0, paused = 0] = honest
    await cluster.hurt(killed, paused)
    await submit()
    if (!isStuck) await cluster.settle()
    await cluster.agree()
    const kinds = new Set(cluster.evidence())
    console.log(`${byzantine}: evidence of ${[...kinds].join(', ') || 'nothing'}`)
  } finally {
    await cluster.end()
  }
}
