/**
 * `musig keys gen`: generates keys, encrypted by default, with proofs of possession for signers.
 */
import { randomBytes } from 'node:crypto'
import { unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { Flags } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { homeFlagSuffix } from '../../lib/base/home-flag-for-suggested-commands.js'
import { MusigCommand } from '../../lib/cli/base-command.js'
import { passphraseFlag, regionFlag } from '../../lib/cli/keyring-flag.js'
import { promptForSecret, readNewPassphrase } from '../../lib/cli/passphrase-prompt.js'
import { fileFlag, folderFlag } from '../../lib/cli/path-flags.js'
import { readTextInput } from '../../lib/cli/read-input.js'
import { ClusterFolder, clusterFlagSuffix } from '../../lib/cluster/cluster-folder.js'
import { exampleSubmitCommand } from '../../lib/cluster/submission/suggest-command-for-first-transaction.js'
import { LIMITS } from '../../lib/core/model/protocol-limits.js'
import { loadCrypto } from '../../lib/crypto/load-crypto.js'
import { encryptKeys, type KeyToEncrypt } from '../../lib/node/keys/encrypt-keys.js'
import {
  derivePath,
  mnemonicSeed,
  newMnemonic,
  randomSecretKey,
  signerPath,
} from '../../lib/node/keys/key-derivation.js'
import { Keyring, type PublicKeyFile, publicKeyFields, publicKeyFile } from '../../lib/node/keys/keyring.js'
import { insecureKey, type KeyFile, type KeyKind, openSecret } from '../../lib/node/keys/keystore.js'
import { readPrivateFile, writePrivateFile } from '../../lib/system/private-files.js'

export default class KeysGen extends MusigCommand {
  static override summary = 'Generate keys: BLS keys for signers, ed25519 keys for clients.'
  static override description =
    'A signer’s key is stored as an EIP-2335 keystore, encrypted with a passphrase. The key that authenticates the signer’s links is derived from it. NAME.pub.json, in the same folder, holds the public data: the public key, the proof of possession and the signed link key. Secrets are never printed.'
  static override examples = [
    '<%= config.bin %> keys gen --name alice',
    '<%= config.bin %> keys gen -n 4 --passphrase-file pass.txt --json',
    '<%= config.bin %> keys gen -n 4 --new-mnemonic words.txt',
    '<%= config.bin %> keys gen --name bank --kind client',
    '<%= config.bin %> keys gen -n 31 --insecure --out ./throw-away',
  ]
  static override flags = {
    count: Flags.integer({
      char: 'n',
      description: 'The number of keys to generate.',
      default: 1,
      min: 1,
      max: LIMITS.signers,
      helpValue: 'N',
    }),
    name: Flags.string({
      description: 'The name of the key; several keys are named NAME-0, NAME-1, …',
      helpValue: 'NAME',
    }),
    kind: Flags.string({
      description: 'Whether the keys are for signers or for clients.',
      options: ['signer', 'client'],
      default: 'signer',
    }),
    mnemonic: Flags.boolean({
      description: 'Derive signer keys (EIP-2333) from a mnemonic that you type at a prompt.',
      exclusive: ['mnemonic-file', 'new-mnemonic'],
    }),
    'mnemonic-file': fileFlag({
      description: 'Derive the keys from the mnemonic in this file (mode 0600); use - for stdin.',
      exclusive: ['new-mnemonic'],
    }),
    'new-mnemonic': fileFlag({
      description: 'Derive the keys from a new 24-word mnemonic, and write it to this file (mode 0600).',
    }),
    index: Flags.integer({
      description: 'The account index of the first key in the derivation path m/12381/3600/INDEX/0/0.',
      default: 0,
      min: 0,
      max: 2 ** 32 - 1,
      helpValue: 'INDEX',
    }),
    region: regionFlag({ description: 'The signers’ region, used by the “regional” aggregation tree.' }),
    out: folderFlag({ description: 'Write to this folder (default: the folder “keys” under --home).' }),
    insecure: Flags.boolean({
      description: 'Store the keys unencrypted (mode 0600). Use this only for test clusters.',
      default: false,
    }),
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(KeysGen)
    const kind: KeyKind = flags.kind === 'client' ? 'client' : 'signer'
    const fromMnemonic = flags.mnemonic || flags['mnemonic-file'] !== undefined || flags['new-mnemonic'] !== undefined
    if (fromMnemonic && kind === 'client')
      throw new MusigError(
        'BAD_INPUT',
        'client keys are not derived from a mnemonic; remove the mnemonic flag or --kind client',
      )
    const ring = new Keyring(flags.out ?? join(this.home(flags), 'keys'))
    const names = await ring.newNames(flags.count, flags.name, kind)
    const prompt = `Passphrase for ${names.length === 1 ? `the new key ${names[0]}` : `all ${names.length} new keys`}`
    const passphrase = flags.insecure
      ? undefined
      : await readNewPassphrase(flags['passphrase-file'], prompt, ', or --insecure for an unencrypted test key')
    const seed = fromMnemonic ? await this.seed(flags) : undefined
    try {
      const made = await this.make(ring, names, kind, seed, passphrase, flags)
      if (flags.out === undefined && !this.jsonEnabled())
        this.log(`Next: ${nextStep(kind, names[0] ?? '', this.home(flags))}`)
      return made
    } catch (error) {
      // Remove the new mnemonic, because its keys were not stored.
      if (flags['new-mnemonic'] !== undefined) await unlink(flags['new-mnemonic']).catch(() => undefined)
      throw error
    }
  }

  private async make(
    ring: Keyring,
    names: readonly string[],
    kind: KeyKind,
    seed: Uint8Array | undefined,
    passphrase: string | undefined,
    { index, region }: { index: number; region: string },
  ): Promise<object> {
    const crypto = loadCrypto()
    const made = names.map((name, i) => {
      const path = seed ? signerPath(index + i) : ''
      const secret = seed
        ? derivePath(seed, path)
        : kind === 'signer'
          ? randomSecretKey()
          : Uint8Array.from(randomBytes(32))
      const key = openSecret(kind, secret, crypto)
      return { key, path, description: `musig ${kind} ${name}`, half: publicKeyFile(crypto, key, name, region) }
    })
    const files =
      passphrase === undefined ? made.map(({ key }) => insecureKey(key)) : await this.encrypt(made, passphrase)
    await ring.add(made.map(({ half: publicFile }, i) => ({ half: publicFile, file: files[i] as KeyFile })))
    const insecure = passphrase === undefined
    if (insecure)
      this.warn(
        `${names.length === 1 ? 'this key is' : 'these keys are'} not encrypted: anyone who can read the file can act as the ${kind}`,
      )
    return this.show(
      ring,
      made.map(({ half: publicFile }) => publicFile),
      insecure,
    )
  }

  private async seed(flags: {
    'mnemonic-file'?: string | undefined
    'new-mnemonic'?: string | undefined
  }): Promise<Uint8Array> {
    const [read, write] = [flags['mnemonic-file'], flags['new-mnemonic']]
    if (read !== undefined) return mnemonicSeed(await (read === '-' ? readTextInput(read) : readPrivateFile(read)))
    if (write === undefined)
      return mnemonicSeed(
        await promptForSecret('mnemonic', 'Mnemonic', 'give --mnemonic-file, or --new-mnemonic for a new one'),
      )
    const mnemonic = newMnemonic()
    await writePrivateFile(write, `${mnemonic}\n`)
    this.warn(
      `the mnemonic is in ${write}: anyone who can read it can derive all of its keys; store it away from this machine`,
    )
    return mnemonicSeed(mnemonic)
  }

  private async encrypt(keys: readonly KeyToEncrypt[], passphrase: string): Promise<KeyFile[]> {
    let files: KeyFile[] = []
    const title = `Encrypt ${keys.length} ${keys.length === 1 ? 'key' : 'keys'}`
    await this.interruptible((signal) =>
      this.steps([
        {
          title,
          run: async (report) => {
            files = await encryptKeys(keys, passphrase, {
              signal,
              onDone: (done) => report(`${done} of ${keys.length}`),
            })
          },
        },
      ]),
    )
    return files
  }

  private show(ring: Keyring, publicFiles: readonly PublicKeyFile[], insecure: boolean): object {
    this.table(
      ['name', 'kind', 'public key'],
      publicFiles.map((publicFile) => [publicFile.name, publicFile.kind, toHex(publicFile.publicKey)]),
    )
    if (!this.jsonEnabled()) this.log(`in ${ring.folder}`)
    return {
      keys: publicFiles.map((publicFile) => ({
        ...publicKeyFields(publicFile),
        file: ring.secretPath(publicFile.name),
        insecure,
      })),
    }
  }
}

/**
 * Suggests what to do with a new key: sharing its public file, or trying it. A signer key is tried by signing a
 * message, and a client key by submitting a first transaction or starting a cluster.
 */
function nextStep(kind: KeyKind, name: string, home: string): string {
  const publicPath = new Keyring(join(home, 'keys')).publicPath(name)
  if (kind === 'signer')
    return `to run a signer, send ${publicPath} to the operator who runs musig manifest create; to try the key: musig sign hello --key ${name}${homeFlagSuffix()}`
  const folder = new ClusterFolder(home, process.env['MUSIG_CLUSTER'] ?? 'default')
  const trial = folder.hasRecord()
    ? exampleSubmitCommand(folder, name)
    : `musig cluster up${clusterFlagSuffix(folder.name)}`
  return `to name the key in a cluster’s initial values, use ${publicPath}; to try the key: ${trial}`
}
