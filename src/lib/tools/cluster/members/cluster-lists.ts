/** Reads the members' lists from all signers of a remote cluster, and sends statements to them. */
import { equalBytes, type Id } from '../../../base/bytes.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import { resolveOptions } from '../../../client/client-options.js'
import { Unauthorized } from '../../../client/connections/http-call.js'
import { NodeConnections } from '../../../client/connections/node-connections.js'
import { accessFromJson } from '../../../node/api/access/token-file.js'
import type { MemberListDocument, MembersResponse } from '../../../protocol/contract/members.js'
import { type Entry, entryId } from '../../../protocol/members/entries.js'
import { listQuorum, pullLists, readDigests, sendList } from '../../../protocol/members/list-transfer.js'
import type { MemberList } from '../../../protocol/members/member-list.js'
import { type ListDigests, MemberLists } from '../../../protocol/members/member-lists.js'
import { entriesOfFile, type Membership, type OwnedEntry } from '../../../protocol/members/owned-entries.js'
import { listIdOf } from '../../../protocol/members/statements.js'
import type { Manifest, SignerEntry } from '../../../protocol/model/manifest.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import type { ClusterFolder } from '../cluster-folder.js'

const SUMMARY_MS = 3_000
/** The time in which one signer must deliver or store all lists. */
const TRANSFER_MS = 15_000

/** What one signer says. Nothing proves its file or its uses. */
export interface SignerReport {
  signer: SignerEntry
  digests: ListDigests
  file: Entry[]
  lastUseMs: (id: Id) => number | undefined
  recordedSinceMs: number | undefined
}

/** A signer that has not done what it was asked. */
export interface Lapse {
  name: string
  reason: string
}

/** An entry of the access files of some signers. */
export interface FileEntry extends OwnedEntry {
  at: SignerEntry[]
}

/** Which signers have stored a list. */
export interface Delivery {
  stored: string[]
  lacking: Lapse[]
  needed: number
}

export class ClusterLists implements Membership {
  readonly manifest: Manifest
  /** A cluster that was registered in a later epoch has no known founders. */
  readonly genesis: Pick<Manifest, 'signers'>
  readonly lists: MemberLists
  readonly reports: SignerReport[] = []
  readonly silent: Lapse[] = []
  /** The signers that have sent the caller's own list, but not all others. */
  readonly incomplete: Lapse[] = []
  readonly #nodes: NodeConnections
  readonly #numbers: readonly Uint8Array[]

  /**
   * Runs `work` with the lists of all signers that respond. `token` replaces the registered one.
   * With `ownKey`, a signer needs to send only the list of that member. Throws `UNREACHABLE` if none responds.
   */
  static async with<T>(
    folder: ClusterFolder,
    token: string | undefined,
    work: (cluster: ClusterLists) => Promise<T>,
    ownKey?: Uint8Array,
  ): Promise<T> {
    const cluster = new ClusterLists(folder, token)
    try {
      await cluster.#readAll(ownKey)
      return await work(cluster)
    } finally {
      cluster.#nodes.close()
    }
  }

  private constructor(folder: ClusterFolder, token: string | undefined) {
    const record = folder.read()
    const first = folder.manifest(record, 0)
    this.manifest = folder.manifest(record)
    this.genesis = first.epoch === 0 ? first : { signers: [] }
    this.lists = new MemberLists(record.id, nodeEd25519)
    this.#numbers = record.signers.map(({ publicKey }) => publicKey)
    this.#nodes = new NodeConnections(resolveOptions({ clusterFile: folder.file, token }).nodes)
  }

  /** The entries that signers say their files still add, with the rights that each reports. */
  get fileEntries(): FileEntry[] {
    const found = new Map<string, FileEntry>()
    for (const { signer, file } of this.reports)
      for (const { entry, owner, hasEnded } of entriesOfFile(file, this)) {
        if (hasEnded) continue
        const text = JSON.stringify({ ...entry, sha256: entryId(entry) })
        const at = found.get(text)?.at ?? []
        found.set(text, { entry, owner, at: at.includes(signer) ? at : [...at, signer] })
      }
    return [...found.values()]
  }

  /** Sends whole lists, in this order, to every signer that has responded. */
  async send(lists: readonly MemberList[]): Promise<Delivery> {
    const delivery: Delivery = { stored: [], lacking: [...this.silent], needed: listQuorum(this.manifest) }
    const sendTo = async ({ signer }: SignerReport): Promise<void> => {
      const deadline = performance.now() + TRANSFER_MS
      const write = (id: Id, statements: readonly unknown[]) =>
        this.#request(signer, `/api/members/${id}`, deadline, { statements })
      try {
        // A signer that shows the same digest may not have stored the list yet, so it is asked too.
        for (const list of lists) await sendList(list, write)
        delivery.stored.push(signer.name)
      } catch (error) {
        delivery.lacking.push({ name: signer.name, reason: explain(error) })
      }
    }
    await Promise.all(this.reports.map(sendTo))
    delivery.stored.sort()
    return delivery
  }

  /**
   * Another member decides how large its list is, when its successor changes, and how much work its
   * signer's responses cause. None of that may keep a revocation from an honest signer. Each round
   * therefore ends before the next begins, and the successors of other members are never read.
   */
  async #readAll(ownKey: Uint8Array | undefined): Promise<void> {
    const { signers } = this.manifest
    const own = signers.filter(({ publicKey }) => ownKey && equalBytes(publicKey, ownKey))
    const readOwn = (report: SignerReport) => this.#pull(report, own, report.digests)
    const readMembers = (report: SignerReport) =>
      this.#pull(report, signers, Object.fromEntries(signers.map(listIdOf).map((id) => [id, report.digests[id]])))
    const asked = signers.map((signer) => ({ signer }))
    const responding = await askEach(asked, this.silent, ({ signer }) => this.#summaryOf(signer))
    const withOwnList = await askEach(responding, this.silent, readOwn)
    const withAllLists = await askEach(withOwnList, ownKey ? this.incomplete : this.silent, readMembers)
    this.reports.push(...(ownKey ? withOwnList : withAllLists))
    if (this.reports.length === 0)
      throw new MusigError('UNREACHABLE', `no signer has sent the members’ lists: ${describeLapses(this.silent)}`)
  }

  async #summaryOf(signer: SignerEntry): Promise<SignerReport> {
    const summary = (await this.#request(signer, '/api/members', performance.now() + SUMMARY_MS)) as MembersResponse
    const digests = readDigests(summary.digests)
    const { tokens, peers } = accessFromJson(summary.file, 'its access file')
    const lastUseMs = (id: Id) => timeIn(summary.lastUseMs?.[id])
    return { signer, digests, file: [...tokens, ...peers], lastUseMs, recordedSinceMs: timeIn(summary.recordedSinceMs) }
  }

  async #pull(report: SignerReport, signers: Manifest['signers'], digests: unknown): Promise<SignerReport> {
    const deadline = performance.now() + TRANSFER_MS
    const read = async (id: Id) =>
      ((await this.#request(report.signer, `/api/members/${id}`, deadline)) as MemberListDocument).statements
    await pullLists(this.lists, { signers }, readDigests(digests), read)
    return report
  }

  async #request({ publicKey }: SignerEntry, path: string, deadline: number, body?: object): Promise<unknown> {
    const number = this.#numbers.findIndex((known) => equalBytes(known, publicKey))
    if (number < 0) throw new MusigError('UNREACHABLE', 'its address is not known')
    const timeoutMs = deadline - performance.now()
    if (timeoutMs <= 0) throw new MusigError('TIMED_OUT', 'it responds too slowly')
    const order = [this.#nodes.endpointOf(number)]
    return this.#nodes.request({ method: body ? 'POST' : 'GET', path, body, timeoutMs, order })
  }
}

/** Asks signers at once, and returns their reports. Those that fail are added to `lapses`. */
async function askEach<Asked extends { signer: SignerEntry }>(
  asked: readonly Asked[],
  lapses: Lapse[],
  ask: (one: Asked) => Promise<SignerReport>,
): Promise<SignerReport[]> {
  const reports: SignerReport[] = []
  for (const [index, outcome] of (await Promise.allSettled(asked.map(ask))).entries())
    if (outcome.status === 'fulfilled') reports.push(outcome.value)
    else lapses.push({ name: asked[index]?.signer.name ?? '', reason: explain(outcome.reason) })
  return reports
}

/** Returns a reported time if a date can hold it. */
function timeIn(reported: unknown): number | undefined {
  return typeof reported === 'number' && reported >= 0 && reported < 1e14 ? reported : undefined
}

function explain(error: unknown): string {
  if (error instanceof Unauthorized) return 'it does not accept your token or key, or has not been upgraded'
  const isUnknown = error instanceof MusigError && error.code === 'NOT_FOUND'
  return isUnknown ? 'it has not been upgraded, or does not know this member yet' : reasonOf(error)
}

/** Names signers with their reasons, each reason once. */
export function describeLapses(lapses: readonly Lapse[]): string {
  const namesWith = (reason: string) => lapses.filter((lapse) => lapse.reason === reason).map(({ name }) => name)
  return [...new Set(lapses.map(({ reason }) => reason))]
    .map((reason) => `${listOf(namesWith(reason))} (${reason})`)
    .join('; ')
}
