/**
 * Test fixture: a cluster with one signer that crashes on request. It starts the cluster, sends
 * transfers, drives the signer to a crash point, restarts it and checks the result. It is
 * responsible for the processes that it starts in addition to the cluster's own.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { invariant, MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { randomSecretKey } from '../../../src/lib/node/keys/key-derivation.js'
import { openSecret } from '../../../src/lib/node/keys/keystore.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { openPayload, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { type Manifest, readManifest, type SignerEntry, signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { type ReconfigurationStep, signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { signTransaction, type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { decodeRecord, recordCodec } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import {
  findCombinedEvidence,
  type OwnedRecord,
  recordsOf,
} from '../../../src/lib/simulator/find-provable-misbehaviour.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { activeSigners, ClusterFolder, nodeRecord } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { writeAddresses } from '../../../src/lib/tools/cluster/local/create-cluster.js'
import { isFree } from '../../../src/lib/tools/cluster/local/find-free-ports.js'
import {
  type LocalReconfiguration,
  withReconfiguration,
} from '../../../src/lib/tools/cluster/reconfiguration/local-reconfiguration.js'
import { Bench } from '../../commands/musig.js'
import { bundleSigner } from '../../node/bundle-signer.js'
import { until } from '../../until.js'
import { FIRST_ORDER, type Met, type Order, type Said } from './crash-point.js'
import { compareStores } from './stored-statements.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))
/** The folder is inside the package, so that Node finds the modules that are not bundled. */
const bundles = join(root, 'node_modules', '.cache', `musig-crash-test-${process.pid}`)
const SECRET = new Uint8Array(32).fill(9)
const OPENING = 100_000
/** The name of a signer that is admitted but never started. */
const ABSENT = 'absent'
/** Ends a wait that hangs. It is far above the time that any step takes on a busy machine. */
const WAIT_LIMIT_MS = 180_000
/** Status requests slow down the signers, so they are not sent more often than this. */
const POLL_MS = 100
/**
 * Blocks of ports below the range that `cluster up` searches. In that range, the cluster of another
 * test could take the port of a signer that is down.
 */
const PORT_BLOCKS = { first: 10_000, count: 200, size: 10 }

/** The bundled crashing signer: it starts in a fraction of the time that the sources take. */
export function bundleCrashingSigner(): Promise<string> {
  return bundleSigner('test/tools/cluster/crashing-signer.ts', bundles)
}

export function removeBundles(): void {
  rmSync(bundles, { recursive: true, force: true })
}

/** Waits for a condition that takes requests to the signers to check. */
export function poll(what: string | (() => string), holds: () => Promise<boolean>): Promise<void> {
  return until(what, holds, WAIT_LIMIT_MS, POLL_MS)
}

/** The first port of a block in which all ports are free. */
async function findPortBlock(): Promise<number> {
  const { first, count, size } = PORT_BLOCKS
  for (let i = 0; i < count; i++) {
    const base = first + ((process.pid + i) % count) * size
    const areFree = await Promise.all(Array.from({ length: size }, (_, offset) => isFree(base + offset)))
    if (areFree.every(Boolean)) return base
  }
  throw new Error(`no ${size} consecutive ports are free from port ${first} on`)
}

/** How a process ended. */
export interface End {
  code: number | null
  signal: NodeJS.Signals | null
}

/** A signer process that this fixture started. */
export interface Crashing {
  child: ChildProcess
  output: () => string
  ended: Promise<End>
  isOver: () => boolean
  /** The steps that the signer reported while it was watched. */
  steps: string[]
}

/** The signer's report of reaching its crash point, or undefined if it has not reached it. */
export function metOf(crashing: Crashing): Met | undefined {
  const line = crashing
    .output()
    .split('\n')
    .find((text) => text.startsWith('{"type":"met"'))
  return line === undefined ? undefined : (JSON.parse(line) as Met)
}

/**
 * Waits for a signer that is about to exit. If it does not exit, it is killed and the test fails.
 */
export async function endOf({ child, ended, output }: Crashing): Promise<End> {
  return await inTime(ended, () => {
    child.kill('SIGKILL')
    return `process ${child.pid} does not end: ${output().slice(-1000)}`
  })
}

/** Kills a signer and waits until it has exited. */
export async function kill(crashing: Crashing): Promise<void> {
  crashing.child.kill('SIGKILL')
  await endOf(crashing)
}

export class CrashBench {
  readonly bench = new Bench()
  /** The number of signers in the first epoch. */
  readonly n: number
  /** Transfers that were acknowledged to a client as executed. */
  readonly acknowledged: TransactionResult[] = []
  readonly #bundle: string
  readonly #basePort: number
  #manifest: Manifest | undefined
  /** One client per signer, because a client of all signers would fail over when a signer dies. */
  readonly #clients = new Map<number, Client>()
  readonly #started = new Set<ChildProcess>()
  #nonces = 0

  private constructor(n: number, bundle: string, basePort: number) {
    this.n = n
    this.#basePort = basePort
    this.#bundle = bundle
  }

  /**
   * Starts a cluster of `n` signers through the command line, with the accounts `a`, `b` and `c`.
   */
  static async up(n: number, bundle: string, ownFlags: Record<string, string | number> = {}): Promise<CrashBench> {
    const made = new CrashBench(n, bundle, await findPortBlock())
    const flags = { '-n': n, '--pack': n, '--fanout': 2, '--base-port': made.#basePort, ...ownFlags }
    await made.musig('up', ...Object.entries(flags).flat().map(String))
    made.#manifest = made.folder.manifest(made.folder.read())
    for (const name of ['a', 'b', 'c'])
      assert.is((await made.submit(made.signed(openPayload(name, OPENING)), 0))?.status, 'executed')
    return made
  }

  /** The signers of the present epoch. */
  get all(): number[] {
    return activeSigners(this.folder.read()).map(({ index }) => index)
  }

  get folder(): ClusterFolder {
    return new ClusterFolder(this.bench.home, 'default')
  }

  /** The manifest of the first epoch. */
  get manifest(): Manifest {
    assert.ok(this.#manifest)
    return this.#manifest as Manifest
  }

  async musig(...args: string[]): Promise<void> {
    const { code, stdout, stderr } = await this.bench.here(['cluster', ...args])
    assert.is(code, 0, `musig cluster ${args.join(' ')}: ${stdout}${stderr}`)
  }

  /** Stops all processes and removes the cluster. */
  async end(): Promise<void> {
    for (const child of this.#started) child.kill('SIGKILL')
    for (const client of this.#clients.values()) client.close()
    await this.bench.here(['cluster', 'rm'])
    this.bench.remove()
  }

  store(signer: number): string {
    return this.folder.resolve(this.folder.read().signers[signer]?.store ?? '')
  }

  #client(signer: number): Client {
    let client = this.#clients.get(signer)
    if (!client) {
      const token = readFileSync(this.folder.resolve('token'), 'utf8').trim()
      client = new Client({ addresses: [this.folder.read().signers[signer]?.url ?? ''], token, verify: false })
      this.#clients.set(signer, client)
    }
    return client
  }

  /**
   * Starts a stopped signer as a crashing signer, and waits until it is linked to all other signers
   * or to the given number of them.
   */
  async start(
    signer: number,
    { count, flags = [] }: { count?: number; flags?: readonly string[] } = {},
  ): Promise<Crashing> {
    const crashing = this.spawn(signer, process.execPath, [this.#bundle, ...flags])
    await this.linked(signer, crashing, count)
    return crashing
  }

  /**
   * Starts a signer without its records and its rollback-protection file, as if it had never run.
   * `order` is the instruction that it gets before it starts.
   */
  startAnew(signer: number, order: Order): Crashing {
    const { key } = this.folder.read().signers[signer] ?? {}
    rmSync(this.store(signer), { recursive: true, force: true })
    rmSync(`${this.folder.resolve(key ?? '')}.${this.manifest.clusterId.slice(0, 8)}.history`, { force: true })
    return this.spawn(signer, process.execPath, [this.#bundle], { [FIRST_ORDER]: JSON.stringify(order) })
  }

  /**
   * Starts a signer process. Its command line names the cluster's file, so the cluster's own
   * commands know it.
   */
  spawn(signer: number, command: string, args: readonly string[], env: Record<string, string> = {}): Crashing {
    const pack = join(this.folder.processesFolder, `${signer}.json`)
    const child = spawn(command, [...args, '--pack', pack], {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: { ...process.env, ...env },
    })
    this.#started.add(child)
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => {
        output += text
      })
    const steps: string[] = []
    child.on('message', (said: Said) => {
      if (said.type === 'step') steps.push(said.step)
    })
    let over = false
    const ended = new Promise<End>((resolve) => {
      child.once('close', (code, signal) => {
        over = true
        this.#started.delete(child)
        // The client would submit its pending transactions again after the restart, which would
        // hide the loss of a batch.
        this.#clients.get(signer)?.close()
        this.#clients.delete(signer)
        resolve({ code, signal })
      })
    })
    return { child, output: () => output, ended, isOver: () => over, steps }
  }

  /** Waits until a signer has links to all other signers or to the given number of them. */
  async linked(signer: number, { isOver, output }: Crashing, count?: number): Promise<void> {
    await poll(`signer ${signer} is linked`, async () => {
      assert.not.ok(isOver(), `signer ${signer} ended: ${output().slice(-1000)}`)
      return (await this.status(signer)).connected.length >= (count ?? this.all.length - 1)
    })
  }

  /**
   * Evicts the newest signer, or admits a new signer if one is missing. The evicted signer's
   * process is stopped, unless other signers share it.
   */
  async change(): Promise<void> {
    const last = this.all.at(-1) ?? 0
    if (this.all.length < this.n) return await this.musig('admit', '--force')
    await this.musig('evict', String(last), '--force')
    const cluster = this.folder.read()
    const { pid } = cluster.signers[last] ?? {}
    if (pid && !activeSigners(cluster).some((signer) => signer.pid === pid)) process.kill(pid, 'SIGKILL')
  }

  /**
   * Admits a signer that is never started, or evicts it again, with the first signer as the root.
   * This is several times cheaper than `change`, because no process replays the earlier epochs.
   */
  async changeAbsentSigner(): Promise<void> {
    const options = { signal: new AbortController().signal, force: true }
    await withReconfiguration(this.bench.home, 'default', options, async (reconfiguration) => {
      const listed = reconfiguration.manifest.signers.find(({ name }) => name === ABSENT)
      const step: ReconfigurationStep = listed
        ? { type: 'evict', publicKey: listed.publicKey }
        : { type: 'admit', signer: await this.#makeAbsentSigner(reconfiguration) }
      // An eviction needs all five running signers. The command gives up when it sees one of them
      // down, to free the cluster's lock. This fixture restarts the signer without the lock.
      reconfiguration.whileQuorumRuns = (wait) => wait(options.signal)
      // The signer that receives the step is picked at random.
      const { random } = Math
      Math.random = () => 0
      try {
        await reconfiguration.apply(step)
      } finally {
        Math.random = random
      }
    })
  }

  /** Makes the manifest entry of a new signer, and gives it an unused port of this cluster. */
  async #makeAbsentSigner({ folder, record, crypto }: LocalReconfiguration): Promise<SignerEntry> {
    const key = openSecret('signer', randomSecretKey(), crypto)
    invariant(key.kind === 'signer', 'a signer key')
    const entry = signerEntry(crypto, key.secretKey, key.linkSecretKey, ABSENT)
    const url = `http://127.0.0.1:${this.#basePort + this.n}`
    const absent = { ...nodeRecord(record, 0), index: this.n, name: ABSENT, publicKey: entry.publicKey, url }
    await writeAddresses(folder, { ...record, signers: [...record.signers, absent] })
    return entry
  }

  /** Sends an instruction to a crashing signer. Resolves when the signer has acknowledged it. */
  async tell(crashing: Crashing, order: Order): Promise<void> {
    assert.ok(await instruct(crashing, order), `the signer has exited: ${crashing.output().slice(-2000)}`)
  }

  /**
   * Withdraws a signer's crash point, and returns whether the signer had reached it and died. Any
   * other exit fails the test.
   */
  async hasDied(crashing: Crashing): Promise<boolean> {
    if (await instruct(crashing, { type: 'rest' })) return false
    const { code, signal } = await endOf(crashing)
    assert.ok(
      signal === 'SIGKILL' && metOf(crashing),
      `ended with ${code} ${signal}: ${crashing.output().slice(-2000)}`,
    )
    return true
  }

  transfer(from = 'a', to = 'b'): Transaction {
    return this.signed(transferPayload(from, to, 1))
  }

  /** Submits a transaction to one signer. Returns undefined if there was no response. */
  async submit(
    transaction: Transaction,
    to: number,
    timeoutMs = WAIT_LIMIT_MS,
  ): Promise<TransactionResult | undefined> {
    const result = await this.#client(to)
      .submit(transaction, { timeoutMs })
      .catch(() => undefined)
    if (result?.status === 'executed') this.acknowledged.push(result)
    return result
  }

  /** A signer's result for a transaction, or undefined if it has none. Waits for a response. */
  async show(txId: string, from: number): Promise<TransactionResult | undefined> {
    let result: TransactionResult | undefined
    await poll(`signer ${from} responds about ${txId}`, async () => {
      result = await this.showOnce(txId, from)
      return true
    })
    return result
  }

  /** Like `show`, but throws if the signer is down. */
  async showOnce(txId: string, from: number): Promise<TransactionResult | undefined> {
    try {
      return await this.#client(from).show(txId, { timeoutMs: WAIT_LIMIT_MS })
    } catch (error) {
      if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
      throw error
    }
  }

  idOf(transaction: Transaction): string {
    return transactionId(this.manifest.clusterId, transaction)
  }

  async status(from: number): Promise<SignerStatusResponse> {
    return await this.#client(from).status({ timeoutMs: WAIT_LIMIT_MS })
  }

  /**
   * Checks L1, A1, A2 and K2: waits until no batch is undecided and all signers have verified their
   * logs and have one order and one state. No signer may be accused or have lost records. The wait
   * also ends when `crashing` exits.
   */
  async settled(signers: readonly number[] = this.all, crashing?: Crashing): Promise<void> {
    let progress = ''
    await poll(
      () => `all have executed everything: ${progress}`,
      async () => {
        if (crashing?.isOver()) return true
        const states = await Promise.all(signers.map((signer) => this.status(signer)))
        for (const { index, evidence, lost } of states) {
          assert.equal(evidence, [], `signer ${index} accuses`)
          assert.is(lost, null, `signer ${index} follows`)
        }
        progress = JSON.stringify(states.map(({ executed, undecided, health }) => [executed, undecided, health]))
        const digests = new Set(states.map(({ orderDigest, machineDigest }) => `${orderDigest} ${machineDigest}`))
        return digests.size === 1 && states.every(({ undecided, health }) => undecided === 0 && health !== 'compares')
      },
    )
  }

  /** Checks D1: every signer has each acknowledged transaction at the acknowledged position. */
  async nothingLost(): Promise<void> {
    for (const { txId, position, receipt } of this.acknowledged)
      for (const from of this.all) {
        const again = await this.show(txId, from)
        assert.equal(
          [again?.status, again?.position, again?.receipt],
          ['executed', position, receipt],
          `${txId} at signer ${from}`,
        )
      }
  }

  /**
   * Checks the stores of all current and former signers after the cluster has stopped. Reports
   * contradictory statements of a signer, statements that are missing from their author's store,
   * and evidence files. The list is empty if all is well.
   */
  async faultsInStores(): Promise<{ faults: string[]; compared: number }> {
    const records: OwnedRecord[] = []
    const { clusterId } = this.manifest
    const codec = recordCodec(clusterId)
    const cluster = this.folder.read()
    for (const { index: signer, publicKey, store: path } of cluster.signers) {
      const store = await openStore(this.folder.resolve(path), { clusterId, publicKey })
      for (const record of await store.load()) records.push({ signer, record: decodeRecord(codec, record) })
      await store.close()
    }
    const epochs = new Map(
      records.flatMap(({ record }) =>
        record.type === 'batch' ? [[record.batch.id, record.batch.epoch] as const] : [],
      ),
    )
    const compared = [0, ...cluster.epochs.map(({ epoch }) => epoch)].map((epoch) => {
      const manifest = readManifest(JSON.parse(readFileSync(this.folder.manifestFile(cluster, epoch), 'utf8')))
      const seatIn = (signer: number) => signerIndexOf(manifest, cluster.signers[signer]?.publicKey ?? new Uint8Array())
      const own = recordsOf(manifest, records, (batchId) => epochs.get(batchId), seatIn)
      const proved = findCombinedEvidence(loadCrypto(), manifest, own).map(
        ({ type }) => `evidence of a ${type} in the stores together`,
      )
      const { compared: count, missing } = compareStores(manifest, own)
      return { count, faults: [...missing, ...proved] }
    })
    const files = cluster.signers
      .map(({ store }) => join(this.folder.resolve(store), 'evidence'))
      .filter((folder) => existsSync(folder))
    return {
      faults: [...compared.flatMap(({ faults }) => faults), ...files.map((folder) => `${folder} is there`)],
      compared: compared.reduce((sum, { count }) => sum + count, 0),
    }
  }

  /** The final check: nothing is lost, and the stores of the stopped cluster show no fault. */
  async stopAndCheckStores(): Promise<void> {
    await this.nothingLost()
    await this.musig('down')
    const { faults, compared } = await this.faultsInStores()
    console.log(`${compared} statements compared with their authors' stores`)
    assert.equal(faults, [])
  }

  private signed({ deps, payload }: { deps: string[]; payload: Uint8Array }): Transaction {
    const nonce = utf8(`crash ${++this.#nonces}`)
    return signTransaction(nodeEd25519, this.manifest.clusterId, SECRET, {
      deps,
      payload,
      client: null,
      nonce,
      expiry: null,
      signature: null,
    })
  }
}

/** Sends an instruction. Returns true once the signer acknowledges it, and false if it exits. */
async function instruct({ child, ended }: Crashing, order: Order): Promise<boolean> {
  const acknowledged = new Promise<true>((resolve) => {
    const listen = (said: Said) => {
      if (said.type !== 'ready') return
      child.off('message', listen)
      resolve(true)
    }
    child.on('message', listen)
  })
  // Sending fails if the signer has died, which `ended` reports.
  child.send(order, () => undefined)
  return await inTime(
    Promise.race([acknowledged, ended.then(() => false)]),
    () => `process ${child.pid} does not acknowledge an instruction`,
  )
}

async function inTime<T>(work: Promise<T>, failure: () => string): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not within ${WAIT_LIMIT_MS} ms: ${failure()}`)), WAIT_LIMIT_MS)
  })
  return await Promise.race([work, late]).finally(() => clearTimeout(timer))
}
