/** `musig sign`: signs a message with a BLS key from the key folder. */
import { join } from 'node:path'
import { Args, Flags } from '@oclif/core'
import { fromHex, toHex } from '../lib/base/bytes.js'
import { MusigError } from '../lib/base/errors.js'
import { parseMessage } from '../lib/inspect/verification/verify-signature.js'
import { Keyring } from '../lib/node/keys/keyring.js'
import { loadCrypto } from '../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../lib/tools/cli/base-command.js'
import { keysFlag, passphraseFlag } from '../lib/tools/cli/keyring-flag.js'
import { readPassphrase } from '../lib/tools/cli/passphrase-prompt.js'
import { pathOf } from '../lib/tools/cli/path-flags.js'
import { readInput } from '../lib/tools/cli/read-input.js'

/** The length of all digests that the protocol signs. */
const DIGEST_BYTES = 32

export default class Sign extends MusigCommand {
  static override summary = 'Sign a message with a signer’s BLS key.'
  static override description =
    'MESSAGE is text, or hex bytes if it starts with 0x. The message is signed as it is, without the domain separation tag that protocol messages have. With --json, the output can be piped into “musig verify sig -”. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> sign "hello" --key alice',
    '<%= config.bin %> sign 0xdeadbeef --key alice',
    '<%= config.bin %> sign deadbeef --hex',
    '<%= config.bin %> sign release.tar.gz --file --json',
    '<%= config.bin %> sign hello --json | <%= config.bin %> verify sig -',
  ]
  static override args = {
    message: Args.string({
      ignoreStdin: true,
      description: 'The message; with --file, the file that contains it, or - for stdin.',
      required: true,
    }),
  }
  static override flags = {
    key: Flags.string({
      description:
        'The key, by name or by the first 6 or more digits of its public key (optional if there is only one key).',
      helpValue: 'NAME',
    }),
    hex: Flags.boolean({ description: 'MESSAGE is hex.', exclusive: ['file'] }),
    file: Flags.boolean({ description: 'MESSAGE is the name of a file whose bytes are signed.' }),
    ...keysFlag,
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(Sign)
    const message = flags.file
      ? await readInput(pathOf(args.message))
      : flags.hex
        ? fromHex(args.message, 'the message')
        : parseMessage(args.message)
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const stored = await ring.find(flags.key)
    if (stored.kind !== 'signer')
      throw new MusigError('BAD_INPUT', `${stored.name} is a client’s key; BLS signatures are made with a signer’s key`)
    if (message.length === DIGEST_BYTES)
      this.warn(
        'the message has 32 bytes: if it is the digest of a protocol statement, this signature counts as the signer’s signature on that statement',
      )
    const crypto = loadCrypto()
    const key = await ring.open(stored, crypto, (locked) =>
      readPassphrase(flags['passphrase-file'], locked, this.homePath(flags)),
    )
    const signature = toHex(crypto.bls.sign(key.secretKey, message))
    if (!this.jsonEnabled()) this.log(signature)
    return { key: stored.name, publicKeys: [toHex(key.publicKey)], messages: [`0x${toHex(message)}`], signature }
  }
}
