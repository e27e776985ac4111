/** One run of the verifier over a history (reference/stores.md, *What an audit verifies*). */
import { writeFile } from 'node:fs/promises'
import type { Crypto } from '../../base/bls/backend.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { GENESIS_FILE } from '../../node/execution/genesis-state.js'
import { readMachineCode } from '../../node/execution/machine-code.js'
import { findMachineFile, listMachineFiles } from '../../node/execution/machine-files.js'
import { openExportFile } from '../../node/execution/state-export-file.js'
import type { ApplicationConfig } from '../../node/replica/application.js'
import { lacksGenesisState, UnusableGenesisFile } from '../../node/replica/genesis-loader.js'
import { CapturedBase } from '../../node/replica/history/captured-base.js'
import { formatFullHead, formatHead, type HistoryHead } from '../../node/replica/history/history-head.js'
import type { ReplicaConfig } from '../../node/replica/options.js'
import {
  displayName,
  isMachineFile,
  parseMachineName,
  sandboxOf,
} from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { BaseLoader } from './base-loader.js'
import { listCaveats } from './caveats.js'
import { EpochFeeder } from './epoch-feeder.js'
import type { EpochFile } from './epoch-reader.js'
import type { HistoryFiles } from './history-files.js'
import type { HistoryOptions, HistoryProgress, HistoryVerdict, ValidHistory } from './history-verdict.js'
import { OfflinePeer } from './offline-peer.js'
import { PendingExport } from './pending-export.js'
import { Questions } from './questions.js'
import { Inconclusive, Refusal } from './refusal.js'
import { ReplayPlan } from './replay-plan.js'
import type { VersionList } from './version-list.js'

export interface AuditOptions extends HistoryOptions, Pick<ApplicationConfig, 'openVersion'> {
  crypto: Crypto
}

export interface Period {
  genesis: Manifest
  files: HistoryFiles
  store: string
  versions: VersionList
  /** The trusted heads before and at the end of the period. */
  from: HistoryHead | undefined
  head: HistoryHead | undefined
  /** The base to install first. It is checked against `from`. */
  base?: EpochFile | undefined
  /** Where to write the base of the period's end. */
  finalBaseFile?: string
}

export class AuditRun {
  #peer: OfflinePeer | undefined
  #export: PendingExport | undefined
  #questions: Questions | undefined
  /** Whether the store has batches from an earlier run. */
  #isResumed = false
  /** A base that an earlier run has installed is not read again, so it may have such transactions. */
  #mayFollowKeyless = true

  constructor(
    private readonly period: Period,
    private readonly options: AuditOptions,
  ) {}

  get #firstEpoch(): number {
    return ((this.period.from ?? this.period.base)?.epoch ?? -1) + 1
  }

  get #lastEpoch(): number {
    return this.period.head?.epoch ?? Math.max(this.period.files.lastEpoch, this.#firstEpoch - 1, 0)
  }

  async run(): Promise<HistoryVerdict> {
    try {
      this.#prepareExport()
      return await this.#verify(await this.#openPeer())
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      const advice = this.#isResumed
        ? '; if the earlier run had false or too few files, start again with a new work folder'
        : ''
      const { epoch, file } = error.place
      return { valid: false, inconclusive: error instanceof Inconclusive, epoch, file, reason: error.message + advice }
    } finally {
      this.#export?.close()
      await this.#peer?.stop()
      await this.#questions?.close()
      await this.#peer?.close()
    }
  }

  #prepareExport(): void {
    const { exportFile, exportEpoch = this.#lastEpoch } = this.options
    if (exportFile === undefined) return
    const earliest = Math.max(0, this.#firstEpoch - 1)
    if (!Number.isInteger(exportEpoch) || exportEpoch < earliest || exportEpoch > this.#lastEpoch)
      throw new MusigError(
        'BAD_INPUT',
        `epoch ${exportEpoch} cannot be exported; choose one from ${earliest} to ${this.#lastEpoch}`,
      )
    this.#export = new PendingExport(exportFile, exportEpoch)
  }

  async #openPeer(): Promise<OfflinePeer> {
    const { genesis: manifest, store, files, base } = this.period
    const { crypto, signal, openVersion } = this.options
    const isFromGenesis = this.#firstEpoch === 0
    // A history that began late lacks the first code too, but the missing epoch explains more.
    if (isFromGenesis && this.options.workFolder === undefined) files.fileOf(0)
    if (isFromGenesis) await this.#requireCode(manifest.machine, 0)
    await this.#checkStoredCode()
    const genesisFile = isFromGenesis ? files.findGenesisState(manifest) : ''
    const machineFile = await findMachineFile(store, manifest.machine)
    const config = {
      manifest,
      store,
      genesisFile,
      machineFile,
      archive: false,
      sinks: [],
      ...(openVersion && { openVersion }),
    }
    if (base) await this.#installBase(base, config)
    if (lacksGenesisState(config))
      throw new Inconclusive({ epoch: 0, file: null }, `the genesis state, ${GENESIS_FILE}, is missing`)
    this.#peer = new OfflinePeer({ config, crypto, signal })
    await this.#peer.open().catch(async (error: unknown) => {
      if (genesisFile !== '') await requireExportHeader(genesisFile)
      const isOfGenesis = error instanceof UnusableGenesisFile && error.file === genesisFile
      throw isOfGenesis ? new Refusal({ epoch: 0, file: genesisFile }, error.message) : error
    })
    return this.#peer
  }

  async #installBase(base: EpochFile, config: ReplicaConfig): Promise<void> {
    const loader = new BaseLoader(base, {
      config,
      crypto: this.options.crypto,
      head: this.period.from,
      requireCode: (version) => this.#requireCode(version, base.epoch),
      onProgress: () => {
        this.options.signal?.throwIfAborted()
        this.#report('chain', base.epoch)
      },
    })
    await loader.install()
    this.#mayFollowKeyless = loader.hasKeyless
  }

  async #requireCode(version: string, epoch: number): Promise<void> {
    const refusal = await this.#installCode(version, epoch)
    if (refusal) throw refusal
  }

  /** The peer starts with the code that an earlier run has installed, perhaps with other options. */
  async #checkStoredCode(): Promise<void> {
    for (const { digest, path } of this.options.allowUnsandboxed ? [] : listMachineFiles(this.period.store)) {
      // The peer ignores a damaged file too.
      const code = await readMachineCode(digest, path).catch(() => undefined)
      if (code && !code.sandbox) throw unsandboxedCode(`an earlier run has installed ${path}`)
    }
  }

  /** The peer runs only the files that pass through here. */
  async #installCode(version: string, epoch: number): Promise<Refusal | undefined> {
    if (this.options.openVersion) return undefined
    if (isMachineFile(version) && !sandboxOf(version) && !this.options.allowUnsandboxed)
      throw unsandboxedCode(`epoch ${epoch} needs the application ${displayName(version)}`)
    return this.period.files.installCode(this.period.store, version, epoch)
  }

  async #verify(peer: OfflinePeer): Promise<ValidHistory> {
    const { journal, executor } = peer.replica
    const { versions, store, from } = this.period
    const resumedEpochs = journal.manifest.epoch - this.#firstEpoch
    this.#isResumed = journal.recordCount > 0
    this.#requireUnpassed(peer)
    const plan = await this.#makePlan(journal.manifest)
    const questions = new Questions(peer.replica, this.options)
    this.#questions = questions
    await questions.start(this.#firstEpoch, this.#mayFollowKeyless, (version) => versions.add(version, store))
    await this.#execute(peer, plan)
    const head = await this.#compareHead(peer)
    await this.#writeFinalBase(peer)
    const { pastDigest: _, ...digests } = head
    const coverage = {
      anchored: this.period.head !== undefined,
      firstEpoch: this.#firstEpoch,
      epoch: head.epoch,
      resumedEpochs,
    }
    const { unclosedEpoch } = plan
    const result = await questions.answer()
    const verdict: ValidHistory = {
      ...{
        valid: true,
        clusterId: this.period.genesis.clusterId,
        head: formatHead(head),
        fullHead: formatFullHead(head),
        ...digests,
        ...coverage,
      },
      from: from ? formatFullHead(from) : null,
      batches: executor.executedBatches,
      transactions: executor.executedTransactions,
      caveats: listCaveats({
        ...coverage,
        ...result,
        epochs: journal.epochs,
        lastFileEpoch: this.period.files.lastEpoch,
        unclosedEpoch,
        hasLowerBound: versions.hasLowerBound || result.transaction?.isTimeLowerBound === true,
        list: questions.list,
      }),
      ...result,
    }
    if (this.#export) verdict.export = await this.#export.publish(this.options.signal)
    // The list comes last, so that no later failure leaves it behind.
    if (questions.list) verdict.list = await questions.list.publish(verdict)
    return verdict
  }

  async #writeFinalBase({ replica }: OfflinePeer): Promise<void> {
    const { finalBaseFile } = this.period
    if (finalBaseFile === undefined) return
    const base = new CapturedBase(replica, this.#lastEpoch, replica.options)
    await writeFile(finalBaseFile, base.encode(), { mode: 0o600 }).finally(() => base.close())
  }

  /** Throws `BAD_INPUT` if an earlier run has gone past a point that this run has to see. */
  #requireUnpassed({ replica: { journal } }: OfflinePeer): void {
    const { key, txId, listFile, workFolder } = this.options
    const refuse = (why: string): never => {
      throw new MusigError('BAD_INPUT', `${why}; give a new work folder, or none`)
    }
    if (this.#isResumed && (key ?? txId ?? listFile) !== undefined)
      refuse(
        `a list or a search for a key or a transaction starts at genesis or at a base, but ${workFolder} holds an earlier run`,
      )
    const needed = this.#export?.epoch ?? this.#lastEpoch
    const reached = journal.manifest.epoch - (journal.logs.count > journal.epochStartPosition ? 0 : 1)
    if (needed < reached)
      refuse(`the earlier run in ${workFolder} has reached epoch ${reached}, which is after epoch ${needed}`)
  }

  async #makePlan(first: Manifest): Promise<ReplayPlan> {
    const plan = new ReplayPlan(this.options.crypto, first)
    for (let { epoch } = first; epoch <= this.#lastEpoch; epoch++) {
      this.options.signal?.throwIfAborted()
      this.#report('chain', epoch)
      await plan.add(this.period.files.fileOf(epoch))
    }
    for (const { version, epoch } of plan.epochs) {
      const refusal = version && (await this.#installCode(version, epoch))
      if (!refusal) continue
      // A repair can make a step void, whose file no node ever had (UPGRADE-10).
      if (refusal.place.file !== null || epoch >= plan.lastRepairEpoch) throw refusal
      plan.missingCode.set(parseMachineName(version).machine, refusal)
    }
    return plan
  }

  async #execute(peer: OfflinePeer, plan: ReplayPlan): Promise<void> {
    const { replica } = peer
    const feeder = new EpochFeeder(peer, plan, async () => {
      this.#report('execution', replica.journal.manifest.epoch)
      await this.#questions?.settle()
    })
    const exportIfDue = async (epoch: number): Promise<void> => {
      if (this.#export?.epoch !== epoch) return
      if (feeder.awaitedRepair === undefined)
        return this.#export.capture(replica, this.period.head && formatHead(this.period.head))
      throw new MusigError(
        'BAD_INPUT',
        `epoch ${epoch} ends between a fatal transaction and its repair, so it has no state; export epoch ${feeder.awaitedRepair}`,
      )
    }
    const { epoch: first } = replica.journal.manifest
    await feeder.awaitLag(0, { epoch: first, file: null })
    await exportIfDue(first - 1)
    for (const planned of plan.epochs) {
      await feeder.feed(planned)
      await exportIfDue(planned.epoch)
    }
  }

  /** Returns the head that the execution has led to. Throws a `Refusal` unless it is the trusted one. */
  async #compareHead({ replica }: OfflinePeer): Promise<HistoryHead> {
    const place = { epoch: this.#lastEpoch, file: null }
    const found = await replica.heads.capture(place.epoch)
    if (!found) throw new Inconclusive(place, 'the application gives no digest of its state at the end of the epoch')
    const { orderDigest, stateDigest } = this.period.head ?? found
    if (found.orderDigest !== orderDigest)
      throw new Refusal(
        place,
        `the files lead to the order digest ${found.orderDigest}, but the head has ${orderDigest}, so this or an earlier epoch was reordered or rewritten, unless the head is wrong; an earlier head narrows it down`,
      )
    if (found.stateDigest !== stateDigest)
      throw new Refusal(
        place,
        `the order matches the head, but executing it gives the state digest ${found.stateDigest} instead of ${stateDigest}, so the application is not deterministic, or the head is wrong`,
      )
    const pastDigest = await replica.heads.computePastDigest(place.epoch)
    if (pastDigest !== (this.period.head?.pastDigest ?? pastDigest))
      throw new Refusal(
        place,
        `the order and the state match the head, but its last part should be ${pastDigest}, so other transactions count as executed, unless the head is wrong`,
      )
    return { ...found, pastDigest }
  }

  #report(stage: HistoryProgress['stage'], epoch: number): void {
    const [lastEpoch, transactions] = [this.#lastEpoch, this.#peer?.replica.executor.executedTransactions ?? 0]
    this.options.onProgress?.({ stage, epoch: Math.min(epoch, lastEpoch), lastEpoch, transactions })
  }
}

function unsandboxedCode(subject: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `${subject}, which runs outside the sandbox, with all your rights; if you trust that file, give --allow-unsandboxed`,
  )
}

/** Throws a `Refusal`. Some errors in a header, such as an unknown version, do not name the file. */
async function requireExportHeader(file: string): Promise<void> {
  const state = await openExportFile(file).catch((error: unknown) => {
    throw new Refusal({ epoch: 0, file }, `the genesis state is unusable: ${reasonOf(error)}`)
  })
  await state.close()
}
