/**
 * Stores a signer's evidence against faulty signers. Each proof is a JSON file in the `evidence`
 * folder of the store, for `musig verify evidence`; an index of the proofs is kept in memory and
 * rebuilt from the files after a restart.
 *
 * Proofs are never evicted. Their number is limited per signer and kind, so that one Byzantine
 * signer cannot crowd out the proofs against others.
 */

import { existsSync, readdirSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Id, toHex } from '../../base/bytes.js'
import { fromJson, toCbor, toJson } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import { parseJson } from '../../base/json-depth.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { EvidenceSummary } from '../../protocol/contract/status.js'
import {
  type Evidence,
  type EvidenceSlot,
  type EvidenceVerdict,
  evidenceCodec,
  slotOf,
} from '../../protocol/model/evidence.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { makePrivateFolder, writePrivateFile } from '../../system/private-files.js'
import { readLimited } from '../../system/size-limited-read.js'

/**
 * The maximum size of a stored proof in CBOR, and of its file. A Byzantine signer can pad a proof so
 * that JSON needs eleven characters per byte, and a longer text could not even be built.
 */
const MAX_PROOF_BYTES = 2 * LIMITS.messageBytes
const MAX_FILE_BYTES = 3 * LIMITS.recordBytes

/** Verifies a stored proof. `epoch` is the epoch that its file names, if any. */
type VerifyStored = (evidence: Evidence, epoch: number | undefined) => EvidenceVerdict & Pick<EvidenceOrigin, 'keys'>

/** The epoch of a proof. `epoch` and `reconfigurations` are written to its file. */
interface EvidenceOrigin {
  epoch?: number | undefined
  /** The chain from the genesis manifest to `epoch`. */
  reconfigurations?: unknown[] | undefined
  /** The public keys of the accused signers, because an index may pass to another signer. */
  keys?: readonly string[] | undefined
}

export class EvidenceStore {
  readonly held: EvidenceSummary[] = []
  /** For each accused signer, the slot of each proof against it. */
  readonly #slots = new Map<string, EvidenceSlot[]>()
  readonly #folder: string
  readonly #clusterId: Id
  readonly #failed: (error: unknown) => void
  #writes: Promise<void> = Promise.resolve()
  /** The total size of the stored proofs, in bytes. */
  #bytes = 0

  /** `failed` is called if a file cannot be written or loaded. The signer keeps running. */
  constructor(signerFolder: string, clusterId: Id, failed: (error: unknown) => void) {
    this.#folder = join(signerFolder, 'evidence')
    this.#clusterId = clusterId
    this.#failed = failed
  }

  /**
   * Adds a proof to the index immediately, and writes its file in the background. Returns false if
   * the limits leave no room for the proof.
   */
  keep(evidence: Evidence, signers: number[], batchIds: Id[], origin: EvidenceOrigin = {}): boolean {
    const { epoch, reconfigurations, keys = signers.map(String) } = origin
    const codec = evidenceCodec(this.#clusterId)
    const bytes = toCbor(codec, evidence)
    const name = `${evidence.type}-${toHex(digestOf(bytes)).slice(0, 16)}.json`
    if (this.#holds(name)) return true
    if (bytes.length > MAX_PROOF_BYTES) return false
    const text = `${JSON.stringify({ schema: 1, clusterId: this.#clusterId, epoch, reconfigurations, evidence: toJson(codec, evidence) }, null, 2)}\n`
    const slot = slotOf(this.#clusterId, evidence)
    if (!this.#hasRoom(slot, keys, text.length)) return false
    this.#hold(
      { kind: evidence.type, signers, batchIds, file: join('evidence', name), since: new Date().toISOString() },
      slot,
      keys,
      text.length,
    )
    this.#writes = this.#writes.then(() => this.#write(name, text)).catch(this.#failed)
    return true
  }

  /**
   * Whether the limits allow another proof against these signers. The first proof against a signer
   * always has room, and so does the first that is not large.
   */
  #hasRoom(slot: EvidenceSlot, keys: readonly string[], bytes: number): boolean {
    const against = keys.map((key) => this.#slots.get(key) ?? [])
    const isLarge = (one: EvidenceSlot) => one.startsWith('large ')
    if (against.some((held) => held.every((one) => isLarge(one) && !isLarge(slot)))) return true
    return (
      this.held.length < LIMITS.accusations &&
      this.#bytes + bytes <= LIMITS.evidenceBytes &&
      against.some((held) => held.filter((one) => one === slot).length < LIMITS.proofsOfAKind)
    )
  }

  #hold(held: EvidenceSummary, slot: EvidenceSlot, keys: readonly string[], bytes: number): void {
    for (const key of keys) getOrAdd(this.#slots, key, () => []).push(slot)
    this.held.push(held)
    this.#bytes += bytes
  }

  /**
   * Loads and verifies the proofs that were stored before a restart. An invalid proof is reported,
   * and its file is left in place.
   */
  async load(verify: VerifyStored): Promise<void> {
    const names = existsSync(this.#folder) ? readdirSync(this.#folder).filter((name) => name.endsWith('.json')) : []
    for (const name of names) {
      try {
        await this.#loadFile(name, verify)
      } catch (error) {
        this.#failed(error)
      }
    }
  }

  async #loadFile(name: string, verify: VerifyStored): Promise<void> {
    const path = join(this.#folder, name)
    const { size, mtime } = await stat(path)
    if (size > MAX_FILE_BYTES)
      throw new MusigError('BAD_INPUT', `${path} has ${size} bytes, which is too large for a proof`)
    const json = parseJson(String(await readLimited(path, MAX_FILE_BYTES)))
    const evidence = fromJson(evidenceCodec(this.#clusterId), json?.evidence, name)
    const verdict = verify(evidence, Number.isInteger(json.epoch) ? json.epoch : undefined)
    if (verdict.type === 'fault') throw new MusigError('BAD_INPUT', `${path} is not a valid proof: ${verdict.fault}`)
    const { signers, batchIds, keys = signers.map(String) } = verdict
    const slot = slotOf(this.#clusterId, evidence)
    // The signer may have obtained the same proof again while this file was being read.
    if (this.#holds(name) || !this.#hasRoom(slot, keys, size)) return
    this.#hold(
      { kind: evidence.type, signers, batchIds, file: join('evidence', name), since: mtime.toISOString() },
      slot,
      keys,
      size,
    )
  }

  /** Returns the content of the proof file with this name. Throws `NOT_FOUND` if there is none. */
  async read(name: string): Promise<object> {
    await this.#writes
    if (!this.#holds(name)) throw new MusigError('NOT_FOUND', `this signer holds no proof named ${excerpt(name)}`)
    return parseJson(String(await readLimited(join(this.#folder, name), MAX_FILE_BYTES)))
  }

  #holds(name: string): boolean {
    return this.held.some(({ file }) => file === join('evidence', name))
  }

  async #write(name: string, text: string): Promise<void> {
    await makePrivateFolder(this.#folder)
    try {
      await writePrivateFile(join(this.#folder, name), text)
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'ALREADY_EXISTS') throw error
    }
  }

  /** Resolves when all proofs are written. */
  async flushed(): Promise<void> {
    await this.#writes
  }
}
