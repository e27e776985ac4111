/**
 * `musig keys gen`: generates keys, encrypted by default, with proofs of possession for signers.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { unlink } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { Flags } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError, shellWord } from '../../lib/base/errors.js'
import { encryptKeys, type KeyToEncrypt } from '../../lib/node/keys/encrypt-keys.js'
import {
  describedWith,
  generatedPassphraseOf,
  generatePassphrase,
  passphrasePath,
} from '../../lib/node/keys/generated-passphrases.js'
import {
  derivePath,
  mnemonicSeed,
  newMnemonic,
  randomSecretKey,
  signerPath,
} from '../../lib/node/keys/key-derivation.js'
import { Keyring, type PublicKeyFile, publicKeyFields, publicKeyFile } from '../../lib/node/keys/keyring.js'
import { insecureKey, type KeyFile, type KeyKind, openSecret } from '../../lib/node/keys/keystore.js'
import { LIMITS } from '../../lib/protocol/model/protocol-limits.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { findOtherOwner, isRoot } from '../../lib/system/file-owner.js'
import { isInside } from '../../lib/system/is-inside.js'
import { readPrivateFile, writePrivateFile } from '../../lib/system/private-files.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { passphraseFlag, regionFlag } from '../../lib/tools/cli/keyring-flag.js'
import {
  canPrompt,
  promptForOptionalPassphrase,
  promptForSecret,
  readNewPassphrase,
} from '../../lib/tools/cli/passphrase-prompt.js'
import { fileFlag, folderFlag } from '../../lib/tools/cli/path-flags.js'
import { readTextInput } from '../../lib/tools/cli/read-input.js'
import { privateFolder } from '../../lib/tools/cli/user-data-folder.js'
import { ClusterFolder, clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { exampleSubmitCommand } from '../../lib/tools/cluster/submission/suggest-command-for-first-transaction.js'

export default class KeysGen extends MusigCommand {
  static override summary = 'Generate keys: BLS keys for signers, ed25519 keys for clients.'
  static override description =
    'A signer’s key is stored as an EIP-2335 keystore, encrypted with a passphrase. If you press Enter at the prompt, or there is neither a terminal nor --passphrase-file, the passphrase is a random one, which later commands find by themselves. NAME.pub.json, in the same folder, holds the public data that you can share. Secrets are never printed. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys gen',
    '<%= config.bin %> keys gen --name alice',
    '<%= config.bin %> keys gen --name bank --kind client',
    '<%= config.bin %> keys gen -n 4 --passphrase-file pass.txt --json',
    '<%= config.bin %> keys gen -n 4 --new-mnemonic words.txt',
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
      description:
        'The account index of the first key in the derivation path m/12381/3600/INDEX/0/0. A key that the folder already has is refused.',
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
    const home = this.homePath(flags)
    const protection = flags.insecure ? undefined : await protectionOf(ring, names, flags['passphrase-file'], home)
    // These secrets are removed again if their keys are not stored.
    const newFiles = protection?.generated?.isNew ? [protection.generated.path] : []
    try {
      const seed = fromMnemonic ? await this.seed(flags) : undefined
      if (flags['new-mnemonic'] !== undefined) newFiles.push(flags['new-mnemonic'])
      if (seed) await refuseStoredKeys(ring, seed, flags.index, flags.count)
      const publicFiles = await this.make(ring, names, kind, seed, protection, flags)
      newFiles.length = 0
      const result = this.show(ring, publicFiles, protection)
      const [name = ''] = names
      if (kind === 'signer') for (const line of signerAdvice(ring, name, flags['passphrase-file'], home)) this.log(line)
      else if (flags.out === undefined && !this.jsonEnabled())
        for (const line of clientAdvice(ring, name, home)) this.log(line)
      return result
    } finally {
      for (const path of newFiles) await unlink(path).catch(() => undefined)
    }
  }

  private async make(
    ring: Keyring,
    names: readonly string[],
    kind: KeyKind,
    seed: Uint8Array | undefined,
    protection: Protection | undefined,
    { index, region }: { index: number; region: string },
  ): Promise<PublicKeyFile[]> {
    const passphraseName = protection?.generated && basename(protection.generated.path)
    const crypto = loadCrypto()
    const made = names.map((name, i) => {
      const path = seed ? signerPath(index + i) : ''
      const secret = seed
        ? derivePath(seed, path)
        : kind === 'signer'
          ? randomSecretKey()
          : Uint8Array.from(randomBytes(32))
      const key = openSecret(kind, secret, crypto)
      const description = describedWith(`musig ${kind} ${name}`, passphraseName)
      return { key, path, description, half: publicKeyFile(crypto, key, name, region) }
    })
    const files = protection ? await this.encrypt(made, protection.passphrase) : made.map(({ key }) => insecureKey(key))
    await ring.add(made.map(({ half: publicFile }, i) => ({ half: publicFile, file: files[i] as KeyFile })))
    if (!protection)
      this.warn(
        `${names.length === 1 ? 'this key is' : 'these keys are'} not encrypted: anyone who can read the file can act as the ${kind}`,
      )
    return made.map(({ half: publicFile }) => publicFile)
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

  private show(ring: Keyring, publicFiles: readonly PublicKeyFile[], protection: Protection | undefined): object {
    this.table(
      ['name', 'kind', 'public key'],
      publicFiles.map((publicFile) => [publicFile.name, publicFile.kind, toHex(publicFile.publicKey)]),
      { cut: ['public key'] },
    )
    this.log(`in ${ring.folder}`)
    const passphraseFile = protection?.generated?.path
    if (passphraseFile !== undefined)
      this.note(
        `A random passphrase encrypts the ${publicFiles.length === 1 ? 'key' : 'keys'}. Commands find it by themselves. Back it up apart from the keys: ${passphraseFile}`,
      )
    return {
      keys: publicFiles.map((publicFile) => ({
        ...publicKeyFields(publicFile),
        file: ring.secretPath(publicFile.name),
        insecure: protection === undefined,
      })),
      ...(passphraseFile !== undefined && { passphraseFile }),
    }
  }
}

/** Throws `ALREADY_EXISTS` if the mnemonic gives a key of the folder, which would then pass for another signer. */
async function refuseStoredKeys(ring: Keyring, seed: Uint8Array, firstIndex: number, count: number): Promise<void> {
  const { keys } = await ring.list()
  if (keys.length === 0) return
  const { bls } = loadCrypto()
  const names = new Map(keys.map(({ publicKey, name }) => [toHex(publicKey), name]))
  let clash: string | undefined
  let unusedFrom = firstIndex
  for (let index = firstIndex; index < unusedFrom + count; index++) {
    const name = names.get(toHex(bls.publicKey(derivePath(seed, signerPath(index)))))
    if (name === undefined) continue
    clash ??= `the mnemonic’s key with the index ${index} is already stored as “${name}” in ${ring.folder}`
    unusedFrom = index + 1
  }
  if (clash) throw new MusigError('ALREADY_EXISTS', `${clash}; for further keys, give --index ${unusedFrom}`)
}

/** The passphrase of new keys, and its file if musig chose it. */
interface Protection {
  passphrase: string
  generated?: { path: string; isNew: boolean }
}

/** Reads the passphrase from the file or the terminal. If neither gives one, it is a generated one. */
async function protectionOf(
  ring: Keyring,
  names: readonly string[],
  file: string | undefined,
  home: string,
): Promise<Protection> {
  const prompt = `Passphrase for ${names.length === 1 ? names[0] : `${names.length} keys`}`
  if (file) return { passphrase: await readNewPassphrase(file, prompt) }
  const typed = canPrompt() ? await promptForOptionalPassphrase(prompt) : undefined
  if (typed !== undefined) return { passphrase: typed }
  // A deployment stores one passphrase, so the keys of a folder share theirs.
  const { keys } = await ring.list()
  const [existing] = keys.flatMap((key) => generatedPassphraseOf(home, key.file) ?? [])
  const path = existing ?? passphrasePath(home)
  if (isInside(path, ring.folder))
    throw new MusigError(
      'BAD_INPUT',
      `no passphrase was given, and a generated one would be stored with the keys, in ${ring.folder}; give --passphrase-file or another --out`,
    )
  const owner = isRoot() ? findOtherOwner(ring.folder) : undefined
  if (owner && owner.uid !== findOtherOwner(home)?.uid)
    throw new MusigError(
      'BAD_INPUT',
      `the keys in ${ring.folder} would belong to user ${owner.uid}, who could not read their generated passphrase in ${home}; run the command as that user, or give --passphrase-file`,
    )
  privateFolder(home)
  const passphrase = existing ? await readNewPassphrase(existing, prompt) : await generatePassphrase(path)
  return { passphrase, generated: { path, isNew: existing === undefined } }
}

/** Suggests sharing the public file of a signer's key, or starting a new local cluster with the key. */
function signerAdvice(ring: Keyring, name: string, passphraseFile: string | undefined, home: string): string[] {
  const usual = process.env['MUSIG_CLUSTER'] || 'default'
  let cluster = usual
  for (let i = 2; existsSync(join(home, 'clusters', cluster)); i++) cluster = `cluster-${i}`
  // A pipe cannot be read again.
  const isReadable = passphraseFile && statSync(passphraseFile, { throwIfNoEntry: false })?.isFile()
  const passphrase = isReadable ? ` --passphrase-file ${shellWord(passphraseFile)}` : ''
  return [
    `To run a signer with other operators, send them ${ring.publicPath(name)}`,
    `Next: musig cluster up --keys ${shellWord(ring.folder)}${passphrase}${clusterFlagSuffix(cluster)}`,
  ]
}

/** Suggests sharing the public file of a client's key, or trying the key in a cluster. */
function clientAdvice(ring: Keyring, name: string, home: string): string[] {
  const folder = new ClusterFolder(home, process.env['MUSIG_CLUSTER'] ?? 'default')
  const trial = folder.hasRecord()
    ? exampleSubmitCommand(folder, name)
    : `musig cluster up${clusterFlagSuffix(folder.name)}`
  return [`To name the key in a cluster’s initial values, use ${ring.publicPath(name)}`, `Next: ${trial}`]
}
