/** Checks the arguments of an audit, and finds the point from which it starts. */
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { idPrefix } from '../../base/normalize-user-input.js'
import { baseFileName } from '../../node/replica/history/base-file.js'
import { type HistoryHead, requireHead } from '../../node/replica/history/history-head.js'
import { BASE_FILE } from '../../node/storage/checkpoint-files.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { type AuditOptions, AuditRun, type Period } from './audit-run.js'
import { HistoryFiles } from './history-files.js'
import type { HistoryVerdict } from './history-verdict.js'
import { checkPeriod } from './list-period.js'
import { checkOutputFiles } from './output-files.js'
import { VersionList } from './version-list.js'
import { withStore } from './work-folder.js'

/** Implements `verifyHistory`, for a manifest whose proofs of possession are verified. */
export async function auditHistory(
  genesis: Manifest,
  folders: readonly string[],
  options: AuditOptions,
): Promise<HistoryVerdict> {
  const versions = new VersionList()
  try {
    const verdict = await auditIntoList(genesis, folders, options, versions)
    if (!verdict.valid || options.key === undefined) return verdict
    if (!options.onVersion) return { ...verdict, versions: [...versions] }
    for (const version of versions) await options.onVersion(version)
    return verdict
  } finally {
    await versions.close()
  }
}

/** Like `auditHistory`, but leaves the key's versions in a list. They count only if it is valid. */
export async function auditIntoList(
  genesis: Manifest,
  folders: readonly string[],
  given: AuditOptions,
  versions: VersionList,
): Promise<HistoryVerdict> {
  // A later manifest states its cluster's id instead of hashing to it, so anyone can make one.
  if (genesis.epoch !== 0 || genesis.succeeds)
    throw new MusigError(
      'BAD_INPUT',
      `the manifest of epoch ${genesis.epoch} is not a genesis manifest; give the one with which the cluster was created`,
    )
  const head = given.head === undefined ? undefined : requireHead(given.head)
  const from = given.from === undefined ? undefined : requireStart(given.from, head)
  const txId = given.txId === undefined ? undefined : idPrefix(given.txId, 'transaction')
  const options = { ...given, key: given.key?.normalize('NFC'), txId }
  checkPeriod(options)
  checkOutputFiles(options)
  const files = await HistoryFiles.list(folders)
  // An earlier run may have reached the head already.
  if (!head || options.workFolder === undefined) files.requireAny()
  return withStore(options.workFolder, genesis, from, (store) => {
    const period = { genesis, files, store, versions, head, from }
    if (!from || existsSync(join(store, BASE_FILE))) return new AuditRun(period, options).run()
    const base = files.findBase(from.epoch)
    if (base?.epoch === from.epoch) return new AuditRun({ ...period, base }, options).run()
    return auditWithDerivedBase({ ...period, base }, from, options)
  })
}

function requireStart(typed: string, end: HistoryHead | undefined): HistoryHead {
  const from = requireHead(typed)
  if (from.pastDigest === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `the starting head of epoch ${from.epoch} has three parts, which do not cover all of a base; give the full head EPOCH:ORDER:STATE:PAST, from “musig cluster status” or from the verdict of your own audit up to that epoch`,
    )
  if (end && end.epoch < from.epoch)
    throw new MusigError(
      'BAD_INPUT',
      `the period starts after epoch ${from.epoch}, but ends with epoch ${end.epoch}; swap the heads`,
    )
  return from
}

/**
 * Makes the base for a head that has none, by executing from an earlier base or from genesis. No
 * head covers the earlier base, and its forgeries could live on in the store. The audit therefore
 * starts with another store, and checks the new base like a stranger's.
 */
async function auditWithDerivedBase(period: Period, from: HistoryHead, options: AuditOptions): Promise<HistoryVerdict> {
  const store = await mkdtemp(join(period.store, 'approach-'))
  try {
    const base = { epoch: from.epoch, file: join(store, baseFileName(from.epoch)) }
    const approach = await new AuditRun(
      { ...period, store, from: undefined, head: from, finalBaseFile: base.file },
      { ...options, key: undefined, txId: undefined, exportFile: undefined, listFile: undefined },
    ).run()
    if (approach.valid) return await new AuditRun({ ...period, base }, options).run()
    const origin = period.base ? `${period.base.file}, which no head covers` : 'genesis'
    return {
      ...approach,
      reason: `epoch ${from.epoch} has no base, and cannot be reached from ${origin}: ${approach.reason}`,
    }
  } finally {
    await rm(store, { recursive: true, force: true })
  }
}
