/** What the commands that change an operator's list have in common. */
import { join } from 'node:path'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import { Keyring } from '../../../node/keys/keyring.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import { MusigCommand } from '../../cli/base-command.js'
import { readPassphrase } from '../../cli/passphrase-prompt.js'
import { ClusterFolder } from '../cluster-folder.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { requireStored, type Survivor } from './change-own-list.js'
import { type Delivery, describeLapses } from './cluster-lists.js'
import { type OwnKeys, OwnList } from './own-list.js'

interface KeyFlags {
  key?: string | undefined
  keys?: string | undefined
  'passphrase-file'?: string | undefined
}

interface TargetFlags {
  home?: string | undefined
  cluster: string
  file?: string | undefined
}

export function ownKeysOf(home: string, flags: KeyFlags): OwnKeys {
  return {
    ring: new Keyring(flags.keys ?? join(home, 'keys')),
    crypto: loadCrypto(),
    name: flags.key,
    passphrase: (key) => readPassphrase(flags['passphrase-file'], key, home),
  }
}

export abstract class AccessCommand extends MusigCommand {
  /** Returns the remote cluster that the flags name, if they name one. Throws if `--cluster` names another kind. */
  protected remoteCluster(flags: TargetFlags): ClusterLocation | undefined {
    // MUSIG_CLUSTER may be meant for other commands, and name a local cluster or none.
    if (this.argv.some((word) => /^--cluster(=|$)/.test(word))) return this.requireRemoteCluster(flags)
    if (flags.file !== undefined) return undefined
    const folder = new ClusterFolder(this.homePath(flags), flags.cluster)
    return folder.hasRecord() && isRemoteCluster(folder.read()) ? this.requireRemoteCluster(flags) : undefined
  }

  /** Returns the access file to change, or undefined if the command is to change the operator's list. */
  protected accessFile(flags: TargetFlags): string | undefined {
    return flags.file ?? (this.remoteCluster(flags) ? undefined : 'access.json')
  }

  protected requireRemoteCluster(flags: TargetFlags): ClusterLocation {
    const home = this.home(flags)
    const folder = new ClusterFolder(home, flags.cluster)
    if (isRemoteCluster(folder.read())) return { home, cluster: flags.cluster }
    throw new MusigError(
      'BAD_INPUT',
      `“${folder.name}” is a local cluster, which has an access file instead of lists; use “musig access add” or “remove” with --file ${folder.resolve('access.json')}`,
    )
  }

  protected withOwnList<T>(flags: TargetFlags & KeyFlags, work: (own: OwnList) => Promise<T>): Promise<T> {
    const location = this.requireRemoteCluster(flags)
    return OwnList.with(location, ownKeysOf(location.home, flags), (own) => {
      const { incomplete } = own.cluster
      if (incomplete.length > 0)
        this.warn(
          `this command may miss entries of other members, because these signers have not sent all lists: ${describeLapses(incomplete)}`,
        )
      return work(own)
    })
  }

  /** Says which signers have stored a change. Throws `NO_QUORUM` if they are too few. */
  protected reportDelivery(delivery: Delivery, next?: string): Pick<Delivery, 'stored' | 'lacking'> {
    const { stored, lacking } = delivery
    requireStored(delivery, next)
    this.log(`Stored by ${lacking.length === 0 ? 'all signers' : `the signers of ${listOf(stored)}`}.`)
    if (lacking.length > 0)
      this.warn(
        `these signers have not stored it, and go on as before until they hear of it: ${describeLapses(lacking)}`,
      )
    return { stored, lacking }
  }

  /** A revoked entry that still works makes the exit code 1. */
  protected reportSurvivors(survivors: readonly Survivor[]): void {
    for (const { name, members, files } of survivors) {
      this.markCheckFailed()
      if (members.length > 0) this.log(`“${name}” still works, because it is also in the list of ${listOf(members)}.`)
      if (files.length > 0)
        this.log(
          `“${name}” still works at the signers of ${listOf(files)}, which say that their access files have it. Their operators can run: musig access ignore-file`,
        )
    }
  }
}
