/** The signers and peers of one run, as real replicas in virtual time. */
import assert from 'node:assert/strict'
import { following } from '../../../src/lib/node/replica/following.js'
import type { VotingOptions } from '../../../src/lib/node/replica/voting/options.js'
import { type Voting, voting } from '../../../src/lib/node/replica/voting/voting.js'
import { FIRST_STORE_FILE } from '../../../src/lib/node/storage/first-store.js'
import type { Signing } from '../../../src/lib/node/storage/interfaces.js'
import { makeByzantine } from '../../../src/lib/protocol/attacks/attack-catalog.js'
import { ByzantineSigner } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import { verifyEvidence } from '../../../src/lib/protocol/model/evidence.js'
import { type Manifest, makeManifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import type { TraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import { getSigners, type SecretKeys } from '../../../src/lib/simulator/signer-keys.js'
import type { Clock } from '../../../src/lib/system/clock.js'
import { mkdirSync, writeFileSync } from '../../../src/lib/system/disk.js'
import { syncFolderBlocking } from '../../../src/lib/system/fsync-folder.js'
import { Dice } from '../dice.js'
import { machineName } from './application.js'
import { ApiServer } from './clients/api-server.js'
import { History } from './history.js'
import { HonestVotes } from './honest-votes.js'
import { FAKE, Host, type Identity, type World } from './host.js'
import { MutatingSigner } from './mutating-signer.js'
import type { Variation } from './variation.js'
import { VirtualNetwork } from './virtual-network.js'
import { VirtualTime } from './virtual-time.js'

const POLL_MS = 100

function newSigningThread(secretKey: Uint8Array, clock: Clock, { verifyAheadMs }: Variation): Signing {
  return {
    sign: (message, done) => void clock.setTimer(1, () => done(FAKE.bls.sign(secretKey, message))),
    verify: (parts, signature, done) => void clock.setTimer(1, () => done(FAKE.bls.verify(parts, signature))),
    verifyAhead(_, __, done) {
      if (verifyAheadMs > 0) clock.setTimer(verifyAheadMs, done)
      return verifyAheadMs > 0
    },
  }
}

export class Cluster implements World {
  readonly time = new VirtualTime()
  readonly history = new History()
  readonly votes = new HonestVotes()
  readonly dice: Dice
  readonly network: VirtualNetwork
  readonly genesis: Manifest
  /** The manifest of the latest epoch that an honest node has reached. */
  manifest: Manifest
  /** The signers of the genesis manifest, followed by the spare ones. */
  readonly signers: Host<Voting>[]
  readonly keys: SecretKeys[]
  readonly peers: Host[]
  /** The latest API of each signer, in a run with real clients. */
  readonly apiServers = new Map<Host, ApiServer>()
  readonly totals = {
    'state syncs': 0,
    'verified receipts': 0,
    'verified reads': 0,
    'refused forgeries': 0,
    'streamed transactions': 0,
    mutations: 0,
    'successful calls': 0,
    'failed calls': 0,
    'watched values': 0,
    'pages of lists': 0,
    'false responses': 0,
  }
  /** What has happened in this run, for the summary of a sweep. */
  readonly traits: Record<string, boolean> = {}
  /** The documented exceptions to liveness that this run has met. */
  readonly exceptions: string[] = []
  readonly watchers = new Set<(host: Host, moment: string) => void>()
  /** Rejects at the first failure of a replica or of a check. */
  readonly failure: Promise<never>
  fail: (error: unknown) => void = () => {}
  isOver = false
  /** What to undo when the run is over. */
  readonly cleanUps: (() => void)[] = []
  readonly #mutating: MutatingSigner | undefined

  constructor(
    readonly variation: Variation,
    private readonly trace?: (line: TraceLine) => void,
  ) {
    const { seed, n, deltaMs, fanout, retentionSeconds, timeBoundMs, hopTimeoutMs, isFair, attack } = variation
    const { manifest, keys } = getSigners(FAKE, {
      ...{ n, deltaMs, fanout, retentionSeconds, timeBoundMs, order: isFair ? 'fair' : 'default' },
      ...{ spare: variation.spareSigners, tolerance: variation.tolerance, regions: [], priority: 'epoch' },
      timing: { hopTimeoutMs, recoveryTimeoutMs: 5 * hopTimeoutMs, ...variation.timing },
      treeBytes: variation.treeBytes,
    })
    this.dice = new Dice(`cluster/${seed}`)
    this.keys = keys
    this.manifest = this.genesis = makeManifest({ ...manifest, machine: machineName(0) })
    this.network = new VirtualNetwork(this.time, variation, this.genesis.clusterId, trace)
    const byzantine = attack && this.dice.upTo(n - 1)
    this.signers = keys.map((secrets, index) => this.#newSigner(secrets, index, index === byzantine))
    this.peers = Array.from({ length: variation.peers }, (_, index) => this.#newPeer(index))
    const mutating = attack === 'mutate' && this.signers.find(({ identity }) => identity.isByzantine)
    this.network.interceptor = this.#mutating = mutating ? new MutatingSigner(this, mutating) : undefined
    this.failure = new Promise((_, reject) => {
      this.fail = reject
    })
  }

  get hosts(): Host[] {
    return [...this.signers, ...this.peers]
  }

  /** The signers of the latest epoch. */
  get members(): Host<Voting>[] {
    return this.signers.filter(({ identity }) => signerIndexOf(this.manifest, identity.publicKey) >= 0)
  }

  get honestMembers(): Host<Voting>[] {
    return this.members.filter(({ identity }) => !identity.isByzantine)
  }

  /** Starts a further peer from a snapshot. */
  addPeer(): Host {
    const peer = this.#newPeer(this.peers.length)
    this.peers.push(peer)
    peer.fromSnapshot = true
    peer.start()
    return peer
  }

  serve(host: Host): ApiServer | undefined {
    const signer = this.signers.find((one) => one === host)
    if (!this.variation.hasRealClients || !signer?.replica) return undefined
    return this.apiServers.set(host, new ApiServer(this, signer, signer.replica)).get(host)
  }

  /** Returns what a host sends a client in place of a true response, or undefined for nothing. */
  responseOf<T>({ identity }: Host, kind: string, response: T): T | undefined {
    return identity.isByzantine && this.#mutating ? this.#mutating.mutator.respond(kind, response) : response
  }

  #newSigner({ bls, link }: SecretKeys, index: number, isByzantine: boolean): Host<Voting> {
    const { n, batchSize, snapshotEvery, hasSigningThread } = this.variation
    const key = { publicKey: FAKE.bls.publicKey(bls), secretKey: bls, linkSecretKey: link }
    const own = { key, batchSize, snapshotEvery, self: index < n ? index : -1 }
    const corrupt = isByzantine ? this.#newAttack() : undefined
    const roleOf: Identity<Voting>['roleOf'] = (
      { config, clock },
      { starts, findings, acceptsLoss: acceptLostHistory },
    ) => {
      if (starts === 0) {
        mkdirSync(config.store)
        writeFileSync(`${config.store}/${FIRST_STORE_FILE}`, '')
        syncFolderBlocking(config.store)
      }
      return voting({
        config: { ...config, ...own, acceptLostHistory, history: `${config.store}.history` },
        corrupt,
        findings,
        signing: hasSigningThread ? newSigningThread(bls, clock, this.variation) : undefined,
      })
    }
    return new Host({ name: `signer ${index}`, publicKey: key.publicKey, isSigner: true, isByzantine, roleOf }, this)
  }

  #newAttack(): VotingOptions['corrupt'] {
    const { attack: strategy, seed } = this.variation
    if (strategy === 'mutate')
      return (signer) => {
        // Otherwise the signer would take its mutated statements for a loss of its records.
        signer.journal.apply({ type: 'rejoin' })
        return new ByzantineSigner(signer, (_, effects) => effects)
      }
    const shared = { random: new Dice(`attack/${seed}`), sentMessages: [] as Message[], twinsKeepSigning: true }
    const misleadsPeers = shared.random.chance(0.5)
    return strategy && ((signer, options) => makeByzantine(signer, options, { ...shared, strategy, misleadsPeers }))
  }

  #newPeer(index: number): Host {
    const { dice, genesis } = this
    const publicKey = dice.bytes(32)
    const { seed, isSynchronous, isFocused } = this.variation
    const attacker = isFocused && dice.chance(0.8) && this.signers.findIndex(({ identity }) => identity.isByzantine)
    const confirm = (index + seed) % 2 === 0 && !isSynchronous ? 0 : genesis.syncByzantineBound + 1
    const roleOf = (_: unknown, { starts, fromSnapshot }: Host) =>
      following({
        publicKey,
        confirm,
        fromSnapshot: fromSnapshot ?? (starts > 0 && dice.chance(0.5)),
        firstSource: attacker === false ? dice.upTo(genesis.n - 1) : attacker,
      })
    return new Host({ name: `peer ${index}`, publicKey, isSigner: false, isByzantine: false, roleOf }, this)
  }

  log({ name }: Pick<Host, 'name'>, text: string, fields?: object): void {
    this.trace?.({ at: this.time.now, signer: null, what: `${name}: ${text}`, data: fields })
    if (text.startsWith('this signer rolls back')) this.traits['a rollback'] = true
    if (text.startsWith('starting from a snapshot')) this.totals['state syncs']++
  }

  onMoment(host: Host, moment: string): void {
    const journal = host.replica?.journal
    if (journal && moment === 'epoch') {
      this.history.onEpoch(journal.manifest, journal.epochStartPosition)
      if (journal.manifest.epoch > this.manifest.epoch) this.manifest = journal.manifest
    }
    if (journal && moment === 'record vote')
      this.votes.add(journal.manifest, host.identity.publicKey, host.votedBatches)
    for (const watcher of this.watchers) watcher(host, moment)
  }

  readonly onAccused: World['onAccused'] = (host, { evidence }) => {
    this.traits['evidence against a Byzantine signer'] = true
    const honest = this.signers.filter(({ identity }) => !identity.isByzantine)
    for (const manifest of host.replica?.journal.epochs.manifests ?? []) {
      const verdict = verifyEvidence(FAKE, manifest, evidence)
      if (verdict.type !== 'guilty') continue
      const accused = honest.find(({ identity }) =>
        verdict.signers.includes(signerIndexOf(manifest, identity.publicKey)),
      )
      if (accused) this.fail(new Error(`${host.name} has evidence against ${accused.name}: ${verdict.text}`))
    }
  }

  /** Whether these hosts run, and have executed the whole history. Their states must then agree. */
  haveCaughtUp(hosts: readonly Host[]): boolean {
    const replicas = hosts.map(({ replica }) => replica)
    if (!replicas.every((replica) => replica?.state === 'running' && replica.executor.queue.lag === 0)) return false
    if (!replicas.every((replica) => replica?.executor.executedBatches === this.history.batches.size)) return false
    assert.equal(new Set(replicas.map((replica) => replica?.executor.machineDigest)).size, 1, 'the states differ')
    return true
  }

  /** Runs a task beside the course of the run. */
  spawn(task: Promise<unknown>): void {
    task.catch(this.fail)
  }

  /** Never resolves once the run is over, which ends every task. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.time.after(delayMs, () => this.isOver || resolve()))
  }

  /** Resolves with whether a condition became true within `limitMs`. */
  async within(limitMs: number, holds: () => boolean): Promise<boolean> {
    for (const end = this.time.now + limitMs; !holds() && this.time.now < end; ) await this.sleep(POLL_MS)
    return holds()
  }
}
