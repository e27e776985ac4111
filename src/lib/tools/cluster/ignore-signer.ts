/** Gives an operator's own signers the order to ignore another one. */
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { safeReason } from '../../base/sanitize-output.js'
import { Client } from '../../client/client.js'
import { readToken } from '../../client/platform/cluster-file.js'
import { requireIgnorable } from '../../node/signer/mutes.js'
import { activeSigners, ClusterFolder, findSigner } from './cluster-folder.js'
import type { ClusterLocation } from './open-cluster-client.js'
import { refuseRunningCopy } from './running-copy.js'

export interface IgnoreOptions extends ClusterLocation {
  signer: number | string
  /** 0 lifts the order. */
  seconds: number
  /** The signers that get the order. The default is all others. */
  at: readonly (number | string)[] | undefined
  tokenFile: string | undefined
}

/** What became of the order at one signer. */
export type OrderOutcome =
  | { at: number; state: 'ignoring' | 'skipped'; until: string }
  | { at: number; state: 'lifted' }
  | { at: number; state: 'failed'; error: string }

export interface IgnoreResult {
  cluster: string
  signer: number
  name: string
  publicKey: string
  outcomes: OrderOutcome[]
}

/** Throws `BAD_INPUT` for an impossible order, and the first signer's error if none has taken it. */
export async function ignoreSigner(options: IgnoreOptions): Promise<IgnoreResult> {
  const { home, cluster, seconds, tokenFile } = options
  const folder = new ClusterFolder(home, cluster)
  const record = folder.read()
  requireIgnorable(folder.manifest(record))
  const target = findSigner(record, options.signer)
  const named = options.at?.map((one) => findSigner(record, one))
  const own = [...new Set(named ?? activeSigners(record).filter((one) => one !== target))]
  const evicted = [target, ...own].find(({ evictedIn }) => evictedIn !== null)
  if (evicted) throw new MusigError('BAD_INPUT', `signer ${evicted.index} was evicted; name a current signer`)
  if (own.length === 0 || own.includes(target))
    throw new MusigError('BAD_INPUT', `signer ${target.index} cannot ignore itself; name your own signer with --at`)
  await refuseRunningCopy(folder)
  const client = new Client({ clusterFile: folder.file, token: tokenFile && readToken(tokenFile) })
  const publicKey = toHex(target.publicKey)
  const errors: MusigError[] = []
  const giveOrder = async (at: number): Promise<OrderOutcome> => {
    try {
      const { order } = await client.ignoreSigner(at, publicKey, seconds)
      return order
        ? { at, state: order.isSkipped ? 'skipped' : 'ignoring', until: order.until }
        : { at, state: 'lifted' }
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      errors.push(error)
      return { at, state: 'failed', error: safeReason(error.message) }
    }
  }
  const outcomes = await Promise.all(own.map(({ index }) => giveOrder(index))).finally(() => client.close())
  if (errors.length === own.length) throw errors[0]
  return { cluster, signer: target.index, name: target.name, publicKey, outcomes }
}
