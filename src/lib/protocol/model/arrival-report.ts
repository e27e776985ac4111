/**
 * Defines the signed report in which a signer states when it received the transactions that it has
 * not executed yet (protocol/fair-order.md, *Reports*). `fair-order.ts` derives an order from them.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import { bytesOfIds, type Id, toHex } from '../../base/bytes.js'
import { bytes, type Codec, type Decoded, id, mapped, object, rejectValue, toCbor, uint } from '../../base/codec.js'
import { statementDigest, statementId } from '../../base/hash.js'
import type { Manifest } from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import { epochCodec, linkSignatureCodec } from './signed-statement-digests.js'

const ID_BYTES = 32
const TIME_BYTES = 8
export const RUN_BYTES = 8
/** The latest time that a report can state, in Unix microseconds. */
export const MAX_TIME_US = Number.MAX_SAFE_INTEGER

/** Encodes ids as one byte string, which is several times as fast as a CBOR list. */
const idColumn: Codec<Id[]> = mapped(
  bytes({ max: ID_BYTES * LIMITS.arrivalsPerReport }),
  (packed, path) => {
    if (packed.length % ID_BYTES !== 0) rejectValue(path, 'an id that is cut short')
    const txIds: Id[] = []
    for (let at = 0; at < packed.length; at += ID_BYTES) txIds.push(toHex(packed.subarray(at, at + ID_BYTES)))
    return txIds
  },
  bytesOfIds,
)

/** Encodes times as one byte string of big-endian 64-bit numbers. */
const timeColumn: Codec<number[]> = mapped(
  bytes({ max: TIME_BYTES * LIMITS.arrivalsPerReport }),
  (packed, path) => {
    if (packed.length % TIME_BYTES !== 0) rejectValue(path, 'a time that is cut short')
    const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
    const times: number[] = []
    for (let at = 0; at < packed.length; at += TIME_BYTES) {
      const time = 2 ** 32 * view.getUint32(at) + view.getUint32(at + 4)
      times.push(time <= MAX_TIME_US ? time : rejectValue(path, `a time above ${MAX_TIME_US}`))
    }
    return times
  },
  (times) => {
    const view = new DataView(new ArrayBuffer(TIME_BYTES * times.length))
    times.forEach((time, i) => {
      view.setUint32(TIME_BYTES * i, Math.floor(time / 2 ** 32))
      view.setUint32(TIME_BYTES * i + 4, time % 2 ** 32)
    })
    return new Uint8Array(view.buffer)
  },
)

const contentFields = {
  /** The only root signer that may put the report into a batch. */
  root: uint(LIMITS.signers),
  /** The report lists every unexecuted transaction that arrived until this time. */
  upToUs: uint(MAX_TIME_US),
  /** The transactions in arrival order, and their arrival times in Unix microseconds. */
  txIds: idColumn,
  timesUs: timeColumn,
}
const contentCodec = object(contentFields)

/** The fields that number a report. An honest signer uses each number once in an epoch. */
export const reportNumberFields = {
  signer: uint(LIMITS.signers),
  /** Distinguishes the starts of a signer, because `sequence` begins at 0 with each start. */
  run: bytes(RUN_BYTES),
  sequence: uint(),
}

/** The fields that a report's signature covers. `content` is the digest of the other fields. */
const statementCodec = object({ epoch: epochCodec, ...reportNumberFields, content: id })

export const reportCodec = object({ ...reportNumberFields, ...contentFields, signature: linkSignatureCodec })

export type ArrivalReport = Decoded<typeof reportCodec>
export type ReportStatement = Decoded<typeof statementCodec>
type UnsignedReport = Omit<ArrivalReport, 'signature'>
/** Receives the signed part of a valid report, so that the report need not be hashed again. */
export type ReportObserver = (statement: ReportStatement, signature: Uint8Array) => void

/** Returns the number of transactions that a report may list. All n reports then fit one batch. */
export function arrivalsPerReport(n: number): number {
  return Math.min(LIMITS.arrivalsPerReport, Math.floor(LIMITS.arrivalsPerBatch / n))
}

export function statementOf({ clusterId, epoch }: Manifest, report: UnsignedReport): ReportStatement {
  const { signer, run, sequence } = report
  const content = statementId('musig/v1/arrivals', clusterId, toCbor(contentCodec, report))
  return { epoch, signer, run, sequence, content }
}

/** Returns the digest that a signer signs with its link key. */
export function reportDigest(clusterId: Id, statement: ReportStatement): Uint8Array {
  return statementDigest('musig/v1/report', clusterId, toCbor(statementCodec, statement))
}

export function signReport(
  ed25519: Ed25519,
  manifest: Manifest,
  linkSecretKey: Uint8Array,
  report: UnsignedReport,
): ArrivalReport {
  const digest = reportDigest(manifest.clusterId, statementOf(manifest, report))
  return { ...report, signature: ed25519.sign(linkSecretKey, digest) }
}

/** Returns the reason why a report is invalid in the manifest's epoch, or undefined. */
export function validateReport(
  ed25519: Ed25519,
  manifest: Manifest,
  report: ArrivalReport,
  observe?: ReportObserver,
): string | undefined {
  const { signer, txIds, timesUs, upToUs, signature } = report
  const linkKey = manifest.signers[signer]?.linkKey
  if (!linkKey) return `a report of signer ${signer}, which does not exist`
  const name = `the report of signer ${signer}`
  if (txIds.length !== timesUs.length) return `${name} has ${txIds.length} ids but ${timesUs.length} times`
  const limit = arrivalsPerReport(manifest.n)
  if (txIds.length > limit) return `${name} lists more than ${limit} transactions`
  if (!timesUs.every((time, i) => time > (timesUs[i - 1] ?? -1) && time <= upToUs))
    return `${name} has times that do not increase, or that are later than its end`
  const statement = statementOf(manifest, report)
  if (!ed25519.verify(linkKey, reportDigest(manifest.clusterId, statement), signature))
    return `${name} has an invalid signature`
  observe?.(statement, signature)
  return undefined
}
