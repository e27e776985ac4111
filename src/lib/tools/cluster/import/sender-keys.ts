/**
 * Finds the key that signs each item of a bulk submission. A retry file labels its unsigned items
 * with the key of `--as`, because they would otherwise get another sender when the import resumes.
 */
import { createHmac } from 'node:crypto'
import { MusigError, present } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { openSigningKey, type SubmitSettings } from '../submission/submit-one.js'

interface Sender {
  secretKey: Uint8Array
  publicKey: Uint8Array
  /** The cluster's default key has no label. */
  label: string | undefined
}

/** `--as` overrides the labels. Opening a key throws `NOT_FOUND` or `BAD_INPUT`. */
export class Senders {
  readonly #byLabel = new Map<string, Sender>()

  private constructor(
    private readonly connection: ClusterConnection,
    private readonly settings: SubmitSettings,
    /** The key of `--as`, or the default key. */
    readonly given: Sender,
  ) {}

  static async open(connection: ClusterConnection, settings: SubmitSettings): Promise<Senders> {
    return new Senders(connection, settings, await openSender(connection, settings))
  }

  /** Whether `openFor` must be called before `of`. */
  isUnknown(item: TransactionLine): boolean {
    return this.#find(item) === undefined
  }

  async openFor({ line, senderLabel = '' }: TransactionLine): Promise<void> {
    const name = senderLabel.replace(/ \w+$/, '')
    const sender = await openSender(this.connection, { ...this.settings, as: name })
    if (sender.label !== senderLabel)
      throw new MusigError(
        'BAD_INPUT',
        `line ${line} was saved for another cluster, or another key named “${excerpt(name)}”; check --cluster, or choose the sender with --as`,
      )
    this.#byLabel.set(senderLabel, sender)
  }

  of(item: TransactionLine): Sender {
    return present(this.#find(item), 'the sender of an item')
  }

  #find({ senderLabel }: TransactionLine): Sender | undefined {
    return senderLabel === undefined || this.settings.as !== undefined ? this.given : this.#byLabel.get(senderLabel)
  }
}

async function openSender(connection: ClusterConnection, settings: SubmitSettings): Promise<Sender> {
  const { secretKey } = await openSigningKey(connection, settings)
  // With a name alone, somebody else's file could choose any key of the keyring.
  const tag = createHmac('sha256', secretKey).update(`musig retry file ${connection.manifest.clusterId}`)
  const label = settings.as && `${settings.as} ${tag.digest('hex').slice(0, 16)}`
  return { secretKey, publicKey: nodeEd25519.publicKey(secretKey), label }
}
