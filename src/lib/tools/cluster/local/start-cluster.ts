/**
 * Implements `cluster up`: creates a cluster or starts the stopped nodes of an existing one, and
 * waits until the cluster accepts transactions. Updates the settings and ports of an existing
 * cluster where possible. `check-immutable-settings.ts` checks the settings that cannot change,
 * `create-cluster.ts` writes the folder, and `launch-signers.ts` starts the processes.
 */

import { rm } from 'node:fs/promises'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { settingsOf } from '../../../base/settings.js'
import type { NodeRef } from '../../../client/client.js'
import { checkMachineFile } from '../../../node/execution/state-machine-loader.js'
import { defaultConfirm } from '../../../node/peer/default-confirm.js'
import { SHARED_SETTINGS, type SharedSettings } from '../../../node/replica/signer-settings.js'
import { resolveSinkPaths } from '../../../node/replica/sinks/sink-flag-parser.js'
import { DEFAULT_MACHINE } from '../../../protocol/machines/state-machine-versions.js'
import { boundsOf, parseTolerance } from '../../../protocol/model/manifest.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import {
  activeSigners,
  ClusterFolder,
  type ClusterRecord,
  clusterFlagSuffix,
  clustersOf,
  type PeerRecord,
  portOf,
  type SignerRecord,
} from '../cluster-folder.js'
import { withLock } from '../cluster-lock.js'
import { inheritImports } from '../import/inherited-records.js'
import { localConsensusSettings, newSalt } from '../new-cluster-defaults.js'
import { type ClusterProcess, processesOf, type StartedProcess } from '../process-control.js'
import { requireLocalCluster } from '../remote-cluster.js'
import { requireSandbox } from '../require-sandbox.js'
import { inheritRules } from '../state-export/cluster-settings.js'
import { checkSameGenesis, genesisWarnings, inheritClientKey, prepareGenesis } from '../state-export/import-state.js'
import { refuseUnseenNodes } from '../unseen-nodes.js'
import { awaitReady } from './await-ready.js'
import { checkImmutableSettings, checkSameMachine } from './check-immutable-settings.js'
import { checkOpenFileLimit } from './check-open-file-limit.js'
import {
  checkByzantineSigners,
  describeByzantineSigners,
  haveSameAttacks,
  logOf,
  processName,
} from './configure-byzantine-signers.js'
import {
  type ClusterSettings,
  createCluster,
  defaultPack,
  MAX_SIGNERS_IN_OWN_PROCESSES,
  type RequestedSettings,
  withAttackSeeds,
  writeAddresses,
} from './create-cluster.js'
import { canRebuildStores, type DamagedNode, damagedNodes } from './diagnose-damaged-node-stores.js'
import { freePorts, portsFrom } from './find-free-ports.js'
import { sendFaults } from './inject-network-faults.js'
import { awaitPeersCaughtUp, checkPeers, launchPeers, newPeerRecords, peerProcessName } from './launch-peers.js'
import { abortStart, launch, processGroups, StartFailed, withPortInUse } from './launch-signers.js'
import { stopIsolatedSigners } from './move-signer-to-own-process.js'
import { formatSignerRanges, readFaults } from './saved-network-faults.js'

export interface UpOptions {
  home: string
  name: string
  wanted: RequestedSettings
  signal: AbortSignal
  /** Called with a line about each unusual event. */
  warn: (line: string) => void
  endGenesisEpoch: (folder: ClusterFolder, record: ClusterRecord, signal: AbortSignal) => Promise<void>
}

/** One step of the start. `run` reports its progress through the callback. */
export interface UpStep {
  title: string
  run(report: (detail: string, isSlow?: boolean) => void): Promise<void>
}

/** A running cluster. */
export interface UpResult {
  folder: ClusterFolder
  record: ClusterRecord
  /** Whether this command created the cluster. */
  created: boolean
  /**
   * The numbers of signers and peers that this command started; the others were already running.
   */
  started: number
  startedPeers: number
  /** The nodes that stay down because their keys or stores are unusable. */
  damaged: NodeRef[]
}

/** How often a new cluster tries to start, if other programs take the ports that it has chosen. */
const MAX_PORT_ATTEMPTS = 5

/** The defaults of a new cluster that do not depend on its other settings. */
export const DEFAULTS: Omit<
  ClusterSettings,
  'seed' | 'salt' | 'machineFile' | 'pack' | 'n' | 'tolerance' | 'deltaMs' | 'fanout'
> = {
  machine: DEFAULT_MACHINE,
  tree: 'random',
  distanceMs: 0,
  regions: [],
  liars: [],
  ...settingsOf(SHARED_SETTINGS, {}),
  archive: [],
  retentionSeconds: 0,
}

/**
 * Creates or starts a cluster. `show` runs the steps and displays their progress. Throws
 * `BAD_INPUT`, `BUSY` or `StartFailed`, after stopping all processes that this command started.
 *
 * A node with an unusable key or store stays down with a warning, and the other nodes start. If
 * they are not a quorum, the function throws `UNREACHABLE` but leaves them running, because the
 * recovery needs them.
 */
export async function startCluster(
  options: UpOptions,
  show: (steps: readonly UpStep[]) => Promise<void>,
): Promise<UpResult> {
  const folder = new ClusterFolder(options.home, options.name)
  return withLock(options.home, folder, async () => {
    await refuseUnseenNodes(folder)
    return new ClusterStarter(options, folder).run(show)
  })
}

class ClusterStarter {
  readonly #options: UpOptions
  readonly #folder: ClusterFolder
  readonly #started: StartedProcess[] = []
  readonly #damaged: DamagedNode[] = []
  #record: ClusterRecord | undefined
  #created = false
  #running: ClusterProcess[] = []

  constructor(options: UpOptions, folder: ClusterFolder) {
    this.#options = options
    this.#folder = folder
  }

  async run(show: (steps: readonly UpStep[]) => Promise<void>): Promise<UpResult> {
    const folder = this.#folder
    const hasPeers = (this.#options.wanted.peers ?? 0) > 0 || (folder.hasRecord() && folder.read().peers.length > 0)
    try {
      await show([
        { title: 'Keys, manifest and ports', run: () => this.#prepare() },
        { title: 'Signer processes', run: (report) => this.#launch(report) },
        { title: 'Ready to take transactions', run: (report) => this.#awaitReady(report) },
        ...(this.#endsGenesisEpoch()
          ? [
              {
                title: 'First garbage-collection epoch',
                run: (report: (detail: string) => void) => this.#endGenesisEpoch(report),
              },
            ]
          : []),
        ...(hasPeers
          ? [
              {
                title: 'Peers caught up with the signers',
                run: (report: (detail: string) => void) => this.#startPeers(report),
              },
            ]
          : []),
      ])
    } catch (error) {
      await this.#undo()
      throw error
    } finally {
      await this.#warnOfDamage()
    }
    const record = this.#prepared()
    await this.#checkQuorumRemains(record)
    const names = new Set(this.#started.map(({ name }) => name))
    const started = [...processGroups(record)].reduce(
      (sum, [name, signers]) => sum + (names.has(name) ? signers.length : 0),
      0,
    )
    const startedPeers = record.peers.filter((peer) => names.has(peerProcessName(peer))).length
    const damaged = this.#damaged.map(({ node: nodeRef }) => nodeRef)
    return { folder, record, created: this.#created, started, startedPeers, damaged }
  }

  async #prepare(): Promise<void> {
    const folder = this.#folder
    this.#running = await processesOf(folder)
    if (folder.hasRecord()) {
      const record = folder.read()
      requireLocalCluster(record, `check their status with: musig cluster status${clusterFlagSuffix(folder.name)}`)
      // An interrupted command may have left isolated signers in their shared process.
      await stopIsolatedSigners(folder, record)
      this.#record = await this.#reuse(record)
      await this.#addPeers(this.#record)
      return
    }
    if (this.#running.length > 0)
      throw new MusigError(
        'BAD_INPUT',
        `processes of the cluster “${folder.name}” are running, but its folder is gone; stop them with: musig cluster rm${clusterFlagSuffix(folder.name)}`,
      )
    const { wanted, signal } = this.#options
    await resolveSinkPaths(wanted.sinks ?? [])
    const choices = await completeSettings(wanted)
    checkOpenFileLimit(choices.n, choices.pack)
    checkByzantineSigners(choices.liars, choices.n)
    checkArchive(choices.archive, choices.n)
    checkPeers(wanted.peers ?? 0, wanted, boundsOf(choices.n, parseTolerance(choices.tolerance)).quorum)
    const ports =
      wanted.basePort === undefined ? await this.#findPorts(choices.n) : await portsFrom(wanted.basePort, choices.n)
    this.#record = await createCluster(folder, choices, ports, loadCrypto(), signal)
    this.#created = true
    if (choices.genesis) {
      for (const line of genesisWarnings(choices.genesis, folder.manifest(this.#record))) this.#options.warn(line)
      await inheritClientKey(this.#options.home, choices.genesis.source.clusterId, folder)
      await inheritImports(folder, choices.genesis, choices.genesis.source.clusterId)
    }
    await this.#addPeers(this.#record)
  }

  /** Adds the requested peers that do not exist yet to the record. */
  async #addPeers(record: ClusterRecord): Promise<void> {
    const { basePort, confirm, sinks: requestedSinks, peers = record.peers.length } = this.#options.wanted
    const sinks = requestedSinks && (await resolveSinkPaths(requestedSinks))
    const { length } = record.peers
    const conflictError = (flag: string, value: number, other: number) =>
      new MusigError(
        'BAD_INPUT',
        `the cluster “${record.name}” already exists with ${flag} ${value}, not ${other}; leave ${flag} out, or remove the cluster with: musig cluster rm${clusterFlagSuffix(record.name)}`,
      )
    if (peers < length) throw conflictError('--peers', length, peers)
    const other = record.peers.find((peer) => confirm !== undefined && peer.confirm !== confirm)
    if (other && confirm !== undefined) throw conflictError('--confirm', other.confirm, confirm)
    checkPeers(peers, { confirm, sinks }, this.#folder.manifest(record).quorum)
    if (sinks) this.#replaceSinks(record, sinks)
    if (peers === length) return sinks && this.#folder.write(record)
    const ports =
      basePort === undefined
        ? await this.#findPorts(peers - length, record)
        : await portsFrom(basePort + record.n + length, peers - length)
    const [first] = record.peers
    const usual = first?.confirm ?? defaultConfirm(this.#folder.manifest(record, 0), activeSigners(record).length)
    record.peers.push(
      ...newPeerRecords(ports, length, { confirm: confirm ?? usual, sinks: sinks ?? first?.sinks ?? [] }),
    )
    await this.#folder.write(record)
  }

  /** Replaces the sinks of existing peers. Throws `BAD_INPUT` if an affected peer is running. */
  #replaceSinks(record: ClusterRecord, sinks: string[]): void {
    const others = record.peers.filter((peer) => peer.sinks.join('\n') !== sinks.join('\n'))
    const running = new Set(this.#running.map(({ name }) => name))
    const runs = others.find((peer) => running.has(peerProcessName(peer)))
    if (runs)
      throw new MusigError(
        'BAD_INPUT',
        `peer ${runs.index} runs with other sinks; stop it first with: musig cluster kill peer:${runs.index}${clusterFlagSuffix(record.name)}`,
      )
    for (const peer of others) peer.sinks = sinks
  }

  /**
   * Checks an existing cluster against the requested settings, applies the settings that can
   * change, and replaces ports that are in use.
   */
  async #reuse(record: ClusterRecord): Promise<ClusterRecord> {
    const { wanted } = this.#options
    const manifest = this.#folder.manifest(record)
    checkImmutableSettings(wanted, record, manifest)
    if (wanted.machineFile !== undefined) await checkSameMachine(wanted.machineFile, manifest)
    if (wanted.genesisFile !== undefined) await checkSameGenesis(wanted.genesisFile, manifest)
    this.#regroup(record)
    this.#changeSharedSettings(record)
    const { archive = record.archive } = wanted
    checkArchive(archive, record.signers.length)
    if (`${archive}` !== `${record.archive}`) this.#requireStopped(record, 'other archive signers')
    record.archive = [...archive]
    const missing = this.#stoppedProcesses(record)
    for (const name of missing)
      checkOpenFileLimit(activeSigners(record).length, processGroups(record).get(name)?.length ?? 1)
    const blocked = await withPortInUse(missing.flatMap((name) => processGroups(record).get(name) ?? []))
    const [first] = blocked
    if (!first) return record
    if (this.#running.length > 0) {
      // The running signers read the old address when they started.
      throw new MusigError(
        'BUSY',
        `${first.url} of signer ${first.index} is in use by another process; free it, or take new ports with: musig cluster down${clusterFlagSuffix(record.name)} && musig cluster up${clusterFlagSuffix(record.name)}`,
      )
    }
    await this.#takeNewPorts(record, blocked, 'signer')
    await this.#folder.write(record)
    return record
  }

  /** Gives new ports to signers or peers whose ports other processes use. */
  async #takeNewPorts(
    record: ClusterRecord,
    blocked: readonly (SignerRecord | PeerRecord)[],
    role: 'signer' | 'peer',
  ): Promise<void> {
    const ports = await this.#findPorts(blocked.length, record)
    blocked.forEach((nodeRef, i) => {
      const url = `http://127.0.0.1:${ports[i]}`
      this.#options.warn(`${nodeRef.url} is in use by another process; ${role} ${nodeRef.index} now listens on ${url}`)
      nodeRef.url = url
    })
  }

  /**
   * Throws `BAD_INPUT` if nodes are running, because a running node keeps the settings that it
   * started with.
   */
  #requireStopped({ name }: ClusterRecord, withWhat: string): void {
    if (this.#running.length > 0)
      throw new MusigError(
        'BAD_INPUT',
        `the cluster “${name}” runs with ${withWhat}; stop it first with: musig cluster down${clusterFlagSuffix(name)}`,
      )
  }

  #changeSharedSettings(record: ClusterRecord): void {
    const { wanted } = this.#options
    const { snapshotEvery } = record
    for (const name of Object.keys(SHARED_SETTINGS) as (keyof SharedSettings)[]) {
      if (wanted[name] === undefined || wanted[name] === record[name]) continue
      const setting = SHARED_SETTINGS[name]
      const flag = `--${setting.flag.name}`
      this.#requireStopped(record, 'default' in setting ? `${flag} ${record[name]}` : `another value of ${flag}`)
      Object.assign(record, { [name]: wanted[name] })
    }
    // Without snapshots, peers would need the first batches again, which no signer has any more.
    if (snapshotEvery > 0 && record.snapshotEvery === 0)
      throw new MusigError(
        'BAD_INPUT',
        `the signers of the cluster “${record.name}” have pruned, with --snapshot-every ${snapshotEvery}, so pruning cannot be turned off; give a larger number, or remove the cluster with: musig cluster rm${clusterFlagSuffix(record.name)}`,
      )
  }

  /**
   * Updates which signers are Byzantine and which share a process. Throws `BAD_INPUT` if that
   * changes a running cluster.
   */
  #regroup(record: ClusterRecord): void {
    const { pack = record.pack, liars: byzantine = record.liars, seed } = this.#options.wanted
    const isOther = !haveSameAttacks(byzantine, record.liars)
    checkByzantineSigners(byzantine, record.signers.length)
    const isChanged = pack !== record.pack || isOther
    if (isChanged) this.#requireStopped(record, isOther ? 'different Byzantine signers' : `--pack ${record.pack}`)
    // When the whole cluster starts, isolated signers return to their shared processes.
    const canRejoin = record.apart.length > 0 && this.#running.length === 0
    if (!isChanged && !canRejoin) return
    record.pack = pack
    if (canRejoin) record.apart = []
    if (isOther) record.liars = withAttackSeeds(byzantine, seed)
    for (const signer of record.signers) signer.log = logOf(signer.index, record)
  }

  /**
   * Finds free ports that no other cluster in this state folder has reserved, even a stopped one.
   */
  async #findPorts(count: number, own?: ClusterRecord): Promise<number[]> {
    const portsOf = ({ signers, peers }: ClusterRecord) => [...signers, ...peers].map(({ url }) => portOf(url))
    const taken = new Set(own ? portsOf(own) : [])
    for (const other of clustersOf(this.#options.home)) {
      try {
        for (const port of portsOf(other.read())) taken.add(port)
      } catch {
        // The damaged file of another cluster must not prevent this start.
      }
    }
    return freePorts(count, taken, this.#folder.path)
  }

  #stoppedProcesses(record: ClusterRecord): string[] {
    const running = new Set(this.#running.map(({ name }) => name))
    return [...processGroups(record).keys()].filter((name) => !running.has(name))
  }

  async #launch(report: (detail: string) => void): Promise<void> {
    const record = this.#prepared()
    this.#options.signal.throwIfAborted()
    const missing = this.#stoppedProcesses(record)
    report(`${missing.length} to start`)
    const byzantine = describeByzantineSigners(record, this.#folder.manifest(record))
    if (byzantine !== undefined) this.#options.warn(byzantine)
    const { partition, links } = readFaults(this.#folder)
    if (partition.length > 0)
      this.#options.warn(
        `the cluster is partitioned, ${partition.map(formatSignerRanges).join(' / ')}; end that with: musig cluster heal${clusterFlagSuffix(record.name)}`,
      )
    if (links.length > 0)
      this.#options.warn(
        `${links.length} links are late or lose messages; end that with: musig cluster heal${clusterFlagSuffix(record.name)}`,
      )
    if (missing.length === 0) return
    await writeAddresses(this.#folder, record)
    await launch(this.#folder, record, missing, this.#started)
  }

  async #startPeers(report: (detail: string) => void): Promise<void> {
    const record = this.#prepared()
    const { signal } = this.#options
    const running = new Set(this.#running.map(({ name }) => name))
    const missing = record.peers.filter((peer) => !running.has(peerProcessName(peer)))
    // No node connects to a peer, so a peer may move to any port.
    await this.#takeNewPorts(record, await withPortInUse(missing), 'peer')
    report(`${missing.length} to start`)
    await launchPeers(this.#folder, record, missing, this.#started)
    const onProgress = (caughtUpCount: number) => report(`${caughtUpCount} of ${missing.length}`)
    await this.#awaitNodes('peer', () =>
      awaitPeersCaughtUp(this.#folder, record, { started: this.#started, signal, onProgress }),
    )
  }

  /** Runs `wait` for the signers or peers that were just started, and overcomes the failures that it can. */
  async #awaitNodes<T>(role: 'signer' | 'peer', wait: () => Promise<T>): Promise<T> {
    const { wanted, signal } = this.#options
    const hasChosenPorts = this.#created && wanted.basePort === undefined
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#withoutDamaged(this.#prepared(), wait)
      } catch (error) {
        if (!hasChosenPorts || signal.aborted || attempt === MAX_PORT_ATTEMPTS) throw error
        if (!(await this.#restartOnFreePorts(role))) throw error
      }
    }
  }

  /**
   * Stops the signers or peers of a new cluster, and starts them again if another program has taken one
   * of their ports since it was chosen. All signers restart, because each has read the others' addresses.
   */
  async #restartOnFreePorts(role: 'signer' | 'peer'): Promise<boolean> {
    const record = this.#prepared()
    const nodes: readonly (SignerRecord | PeerRecord)[] = role === 'signer' ? record.signers : record.peers
    const processes = this.#started.filter(({ pid }) => nodes.some((node) => node.pid === pid))
    await abortStart(this.#folder, record, processes)
    for (const process of processes) this.#started.splice(this.#started.indexOf(process), 1)
    const blocked = await withPortInUse(nodes)
    if (blocked.length === 0) return false
    await this.#takeNewPorts(record, blocked, role)
    await writeAddresses(this.#folder, record)
    if (role === 'peer') await launchPeers(this.#folder, record, record.peers, this.#started)
    else await launch(this.#folder, record, [...processGroups(record).keys()], this.#started)
    return true
  }

  /** Runs `wait` until it succeeds, and leaves out each node whose key or store is unusable. */
  async #withoutDamaged<T>(record: ClusterRecord, wait: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await wait()
      } catch (error) {
        // In a new cluster the cause is the machine, such as a full disk, and not one node.
        const [node] =
          error instanceof StartFailed && !this.#created ? damagedNodes(this.#folder, record, this.#started) : []
        if (!node) throw error
        await this.#leaveOut(record, node)
      }
    }
  }

  /** Records that a node is down, and starts the signers that shared its process without it. */
  async #leaveOut(record: ClusterRecord, node: DamagedNode): Promise<void> {
    const { node: nodeRef, process } = node
    this.#damaged.push(node)
    this.#started.splice(this.#started.indexOf(process), 1)
    for (const each of [...record.signers, ...record.peers]) if (each.pid === process.pid) each.pid = null
    const isShared = (processGroups(record).get(process.name)?.length ?? 0) > 1
    if (typeof nodeRef !== 'number' || !isShared) return this.#folder.write(record)
    record.apart = [...record.apart, nodeRef]
    for (const signer of record.signers) signer.log = logOf(signer.index, record)
    // Colluding Byzantine signers cannot be separated, so they all stay down.
    const names = processName(nodeRef, record) === process.name ? [] : [process.name]
    await launch(this.#folder, record, names, this.#started)
  }

  /** The advice depends on the other signers, so it is chosen after they have started. */
  async #warnOfDamage(): Promise<void> {
    if (this.#damaged.length === 0) return
    const canRebuild = await canRebuildStores(this.#folder, this.#prepared())
    for (const node of this.#damaged) {
      if (canRebuild && node.rebuildMessage !== undefined) node.message = node.rebuildMessage
      this.#options.warn(node.message)
    }
  }

  /** Throws `UNREACHABLE` if unusable files leave fewer running signers than a quorum. */
  async #checkQuorumRemains(record: ClusterRecord): Promise<void> {
    const damaged = this.#damaged.find(({ node: nodeRef }) => typeof nodeRef === 'number')
    if (!damaged) return
    const groups = processGroups(record)
    const running = (await processesOf(this.#folder)).flatMap(({ name }) => groups.get(name) ?? []).length
    const { quorum } = this.#folder.manifest(record)
    if (running < quorum)
      throw new MusigError(
        'UNREACHABLE',
        `the quorum is ${quorum} signers, but only ${running} can run; ${damaged.message}`,
      )
  }

  async #awaitReady(report: (detail: string, isSlow?: boolean) => void): Promise<void> {
    const record = this.#prepared()
    const { quorum } = this.#folder.manifest(record)
    const waiting = await this.#awaitNodes('signer', () =>
      awaitReady(this.#folder, record, {
        started: this.#started,
        quorum,
        signal: this.#options.signal,
        onProgress: (ready, percent) =>
          percent === undefined
            ? report(`${ready} of ${activeSigners(record).length}`)
            : report(`loading the genesis state: ${percent - (percent % 10)}%`, true),
      }),
    )
    if (waiting > 0)
      this.#options.warn(
        `${waiting} signers still wait for batches that were in flight when they stopped: some transactions may be delayed until those batches are decided`,
      )
    const groups = processGroups(record)
    const started = this.#started.flatMap(({ name }) => groups.get(name) ?? [])
    // A signer's configuration file can carry network faults only in the genesis epoch.
    if (record.epochs.length > 0) await sendFaults(this.#folder, record, started)
  }

  /** In a small cluster, the first transaction hardly notices the epoch change. Attackers could stall it. */
  #endsGenesisEpoch(): boolean {
    const { n = 0, retentionSeconds = 0, liars = [] } = this.#options.wanted
    return !this.#folder.hasRecord() && retentionSeconds > 0 && n > MAX_SIGNERS_IN_OWN_PROCESSES && liars.length === 0
  }

  async #endGenesisEpoch(report: (detail: string) => void): Promise<void> {
    const { signal, warn, endGenesisEpoch } = this.#options
    await endGenesisEpoch(this.#folder, this.#prepared(), signal).catch((error: unknown) => {
      signal.throwIfAborted()
      warn(`the first transaction may be slow, because the first epoch has not ended: ${reasonOf(error)}`)
    })
    await this.#awaitReady(report)
  }

  /**
   * Stops the started processes. Removes a new cluster if the user interrupted its creation, but
   * keeps it and its logs after an error.
   */
  async #undo(): Promise<void> {
    if (this.#record && this.#started.length > 0) await abortStart(this.#folder, this.#record, this.#started)
    if (!this.#created || !this.#options.signal.aborted) return
    await rm(this.#folder.path, { recursive: true, force: true })
    await rm(this.#folder.passphraseFile, { force: true })
  }

  #prepared(): ClusterRecord {
    if (!this.#record) throw new MusigError('INTERNAL', 'the cluster was not prepared')
    return this.#record
  }
}

/**
 * Returns all settings of a new cluster. It checks the state machine and the genesis state, so that
 * an error in them is reported once, and before anything is created.
 */
async function completeSettings(wanted: RequestedSettings): Promise<ClusterSettings> {
  const { seed, machineFile, genesisFile } = wanted
  const consensus = localConsensusSettings(wanted)
  if (machineFile !== undefined) await requireSandbox(machineFile, wanted)
  const machine = machineFile === undefined ? (wanted.machine ?? DEFAULTS.machine) : await checkMachineFile(machineFile)
  const genesis = genesisFile === undefined ? undefined : await prepareGenesis(genesisFile, wanted)
  const given = Object.entries({ ...wanted, ...inheritRules(wanted, genesis) }).filter(
    ([, value]) => value !== undefined,
  )
  const pack = wanted.pack ?? defaultPack(consensus.n, machine)
  return {
    ...DEFAULTS,
    ...Object.fromEntries(given),
    ...consensus,
    seed,
    salt: newSalt(seed),
    machine,
    machineFile,
    pack,
    ...(genesis && { genesis }),
  }
}

/** Throws `BAD_INPUT` if `--archive` names a signer that does not exist. */
function checkArchive(archive: readonly number[], signers: number): void {
  const unknown = archive.find((signer) => signer >= signers)
  if (unknown !== undefined)
    throw new MusigError('BAD_INPUT', `--archive ${unknown} is not a signer; they are numbered 0 to ${signers - 1}`)
}
