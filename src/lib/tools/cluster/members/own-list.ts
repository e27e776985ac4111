/** Lets an operator sign statements for its own list, and send them to all signers of a remote cluster. */
import { join } from 'node:path'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, type Id } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import type { LockedKey, Passphrase } from '../../../base/passphrase.js'
import type { Keyring, StoredKey } from '../../../node/keys/keyring.js'
import { openStoredLists, type StoredLists } from '../../../node/members/member-files.js'
import { formatToken } from '../../../protocol/contract/credentials.js'
import { type Entry, entryId } from '../../../protocol/members/entries.js'
import type { MemberList } from '../../../protocol/members/member-list.js'
import { type Author, type Content, signStatement } from '../../../protocol/members/statements.js'
import type { SignerEntry } from '../../../protocol/model/manifest.js'
import { resultThreshold } from '../../../protocol/results/proof.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import { withFileLock } from '../../../system/lock-file.js'
import { ClusterFolder } from '../cluster-folder.js'
import { followRemoteCluster } from '../follow-remote-cluster.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { ClusterLists, type Delivery, type FileEntry } from './cluster-lists.js'
import { signerKeysIn } from './successor-key.js'

export type SigningAuthor = Author & { linkSecretKey: Uint8Array }

/** Where an operator's keys are, and how to open them. */
export interface OwnKeys {
  ring: Keyring
  crypto: Crypto
  /** The name of the key, if the keyring has those of several members. */
  name?: string | undefined
  passphrase: (key: LockedKey) => Promise<Passphrase>
}

export async function openSignerKey({ ring, crypto, passphrase }: OwnKeys, stored: StoredKey): Promise<SigningAuthor> {
  const key = await ring.open(stored, crypto, passphrase)
  invariant(key.kind === 'signer', 'a member’s key is the key of a signer')
  return key
}

/** Reads what commands have signed on this machine. A thief of the key cannot add to that. */
export function readSignedHere(folder: ClusterFolder): Promise<StoredLists> {
  return openStoredLists(folder.path, folder.read().id, nodeEd25519, () => {})
}

export class OwnList {
  /**
   * Runs `work` as the member whose key is in the keyring. That key also authorizes the requests, so
   * they work without a valid token. Throws `NOT_FOUND`, `BAD_INPUT` or `UNREACHABLE`.
   */
  static async with<T>(location: ClusterLocation, keys: OwnKeys, work: (own: OwnList) => Promise<T>): Promise<T> {
    const folder = new ClusterFolder(location.home, location.cluster)
    const isCurrent = await followRemoteCluster(location)
    const key = await openSignerKey(keys, await findMemberKey(folder, keys))
    const token = formatToken(key.linkSecretKey)
    if (!isCurrent) await followRemoteCluster(location, token)
    const workAsMember = async (cluster: ClusterLists): Promise<T> => {
      const member = cluster.manifest.signers.find(({ publicKey }) => equalBytes(publicKey, key.publicKey))
      if (!member) throw new MusigError('BAD_INPUT', `your key is no longer that of a signer of “${folder.name}”`)
      const own = new OwnList(folder, cluster, member, key, keys, await readSignedHere(folder))
      // An earlier command may have failed to deliver these.
      for (const { author, statements } of own.signedHere.lists.all) cluster.lists.add(author, statements)
      return work(own)
    }
    return ClusterLists.with(folder, token, workAsMember, key.publicKey)
  }

  private constructor(
    readonly folder: ClusterFolder,
    readonly cluster: ClusterLists,
    readonly member: SignerEntry,
    private readonly key: SigningAuthor,
    private readonly keys: OwnKeys,
    private readonly signedHere: StoredLists,
  ) {}

  get list(): MemberList {
    return this.cluster.lists.of(this.member)
  }

  /** The list of the key that this member has announced as its successor. */
  get successorList(): MemberList | undefined {
    const successor = this.list.get('successor')
    return successor && this.cluster.lists.of(successor)
  }

  /** The entries of access files that the member's own signer reports, or so many signers that one is honest. */
  get believedFileEntries(): FileEntry[] {
    const { fileEntries, manifest } = this.cluster
    return fileEntries.filter(({ at }) => at.includes(this.member) || at.length >= resultThreshold(manifest))
  }

  /** The entries of the member's list, and the tokens that an archive has issued to it. */
  get entries(): Entry[] {
    const issued = this.believedFileEntries.filter(
      ({ entry, owner }) =>
        owner && equalBytes(owner.publicKey, this.member.publicKey) && !this.list.statementOn(entryId(entry)),
    )
    return [...this.list.entries, ...issued.map(({ entry }) => entry)]
  }

  isSignedHere(id: Id): boolean {
    return this.signedHere.lists.of(this.member).statementOn(id) !== undefined
  }

  /** Throws `BAD_INPUT` if a statement could not be signed. */
  check(content: Content): void {
    signStatement(nodeEd25519, this.cluster.lists.clusterId, this.key, content)
  }

  /** Signs statements, and saves them on this machine, so that any later command sends them again. */
  async sign(contents: readonly Content[], key: SigningAuthor = this.key): Promise<void> {
    const { lists } = this.cluster
    const statements = contents.map((content) => signStatement(nodeEd25519, lists.clusterId, key, content))
    await withFileLock(join(this.folder.path, 'members.json'), async () => {
      const saved = await readSignedHere(this.folder)
      saved.lists.add(key, statements)
      await saved.save(null)
    })
    for (const known of [lists, this.signedHere.lists]) known.add(key, statements)
  }

  /** Opens the key of a successor if it is in the keyring. */
  async openSuccessorKey({ publicKey }: Author): Promise<SigningAuthor | undefined> {
    const stored = (await signerKeysIn(this.keys.ring)).find((key) => equalBytes(key.publicKey, publicKey))
    return stored && openSignerKey(this.keys, stored)
  }

  send(): Promise<Delivery> {
    return this.cluster.send([this.list, this.successorList ?? []].flat())
  }
}

async function findMemberKey(folder: ClusterFolder, { ring, name }: OwnKeys): Promise<StoredKey> {
  const { signers } = folder.manifest(folder.read())
  const keys = (await signerKeysIn(ring)).filter(
    (key) => (name ?? key.name) === key.name && signers.some(({ publicKey }) => equalBytes(publicKey, key.publicKey)),
  )
  const [key, ...others] = keys
  if (key && others.length === 0) return key
  if (key)
    throw new MusigError(
      'BAD_INPUT',
      `${ring.folder} has the keys of ${listOf(keys.map((one) => one.name))}; choose one with --key, or change the signers’ access file with --file`,
    )
  throw new MusigError(
    'NOT_FOUND',
    `${ring.folder} has no key${name === undefined ? '' : ` “${name}”`} of a current signer of “${folder.name}”, and only a signer’s operator has a list; give the folder of your key with --keys`,
  )
}
