/** `musig query`: reads from the state machine. */
import { once } from 'node:events'
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../lib/base/errors.js'
import { excerpt, typedText } from '../lib/base/normalize-user-input.js'
import { jsonText } from '../lib/base/sanitize-output.js'
import type { Client, NodeRef, ReadResponse } from '../lib/client/client.js'
import type { WatchedValue } from '../lib/client/watching/watched-values.js'
import { proofFileText } from '../lib/protocol/results/proof-file.js'
import { clusterFlag, MusigCommand } from '../lib/tools/cli/base-command.js'
import { fileFlag } from '../lib/tools/cli/path-flags.js'
import { staleStateWarning } from '../lib/tools/cli/stale-state-warning.js'
import { fromFlag, verifyFlag, verifySettingsOf } from '../lib/tools/cli/transaction-flags.js'
import { readClientPublicKey } from '../lib/tools/cluster/client-public-key.js'
import { type ClusterConnection, withCluster } from '../lib/tools/cluster/open-cluster-client.js'
import { proveQuery } from '../lib/tools/cluster/prove-query.js'
import { watchQuery } from '../lib/tools/cluster/watch-query.js'

export default class Query extends MusigCommand {
  static override summary = 'Read from the state machine.'
  static override description =
    'The value reflects every transaction that was executed before the query, through any signer. If too few signers respond to guarantee that, the command fails. More than half of the signers must confirm the value. In the ledger, the paths are acct:NAME and accounts. The exit code is 2 if the path has no value. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> query acct:alice',
    '<%= config.bin %> query accounts --json',
    '<%= config.bin %> query acct:alice --no-fresh',
    '<%= config.bin %> query acct:alice --watch',
    '<%= config.bin %> query doc:1 --from 3',
    '<%= config.bin %> query docs:order.',
    `<%= config.bin %> query 'invoice:bob:*' --user bob`,
    '<%= config.bin %> query acct:alice --proof proof.json && <%= config.bin %> verify proof proof.json',
  ]
  static override args = {
    path: Args.string({ ignoreStdin: true, description: 'The path to read, such as acct:alice.', required: true }),
  }
  static override flags = {
    fresh: Flags.boolean({
      description:
        'Require that the value is current, which is the default without --from. --no-fresh accepts an earlier state, and reports how old it may be.',
      allowNo: true,
    }),
    proof: fileFlag({
      description:
        'Write a proof of the value to this file, - for stdout. It needs a keyed state machine, and a path that reads named keys; for your own state machine, give the key itself. If the key has no value, the file proves that.',
    }),
    watch: Flags.boolean({
      description:
        'Print the current value, and then each newer one, until Ctrl-C. Each is one line of JSON, or null if there is no value; with --json, the line also has its position and proof. Values in between may be skipped. The path must read one key; for your own state machine, give the key itself.',
      exclusive: ['proof'],
    }),
    user: Flags.string({
      description:
        'Show what this user would get, or why it would be refused, according to one node. Give its public key in hex, or the name of a client key. The path musig:reader:PUBLICKEY lists the user’s own grants.',
      helpValue: 'CLIENT',
      exclusive: ['proof', 'watch'],
    }),
    ...fromFlag,
    ...verifyFlag,
    ...clusterFlag,
  }

  async run(): Promise<object | undefined> {
    const { args, flags } = await this.parse(Query)
    const { cluster, from, fresh } = flags
    if (args.path === '') throw new MusigError('BAD_INPUT', 'the path is empty; give one, as in acct:alice')
    const location = { home: this.home(flags), cluster, ...verifySettingsOf(flags) }
    if (flags.watch) return withCluster(location, (connection) => this.#watch(connection, args.path, from))
    const { proof: file } = flags
    if (file !== undefined) return withCluster(location, (connection) => this.#prove(connection, args.path, file, from))
    const user = flags.user === undefined ? undefined : await readClientPublicKey(location.home, flags.user)
    const read = async (client: Client, path: string): Promise<ReadResponse> => {
      if (user) return { path, value: await client.queryAs(user, path, { from }), ageMs: 0, verified: false }
      // One signer must not be able to suppress the warning about an old value.
      return client.read(path, { from, fresh, verifyAge: fresh === false && from === undefined })
    }
    const { path, value, ageMs, verified, verifiedBy, at } = await withCluster(location, ({ client }) =>
      readAsTyped(args.path, (path) => read(client, path)),
    )
    const warning = staleStateWarning('this value', ageMs)
    if (warning) this.warn(warning)
    if (flags.verify && !verified && !this.jsonEnabled()) this.note('Not verified: this is the report of one node.')
    // Ids that begin with `doc:` are valid, so the path is read as typed. Warn about them, because
    // a doubled prefix otherwise looks like a missing document.
    const [, id] = /^(?:version:|docs:|doc:.*,)doc:([^,]*)/.exec(path) ?? []
    if (id !== undefined)
      this.warn(`this path reads the id “doc:${id}”, not “${id}”; for the document with the key doc:${id}, write ${id}`)
    this.#print(value)
    return { path, value, ageMs, verified, ...(verifiedBy && { verifiedBy }), ...(at && { at }) }
  }

  /** Writes the proof of a path to a file, and prints the value that follows from that proof. */
  async #prove(connection: ClusterConnection, typed: string, file: string, from: NodeRef | undefined): Promise<object> {
    const path = typedText(typed, 'the path')
    const { file: proof, value } = await proveQuery(connection, path, from)
    this.saveDocument('proof', file, proofFileText(proof))
    if (value === undefined) throw new MusigError('NOT_FOUND', `the state machine has nothing at “${excerpt(path)}”`)
    if (file !== '-') this.#print(value)
    const ageMs = from === undefined ? 0 : null
    return { path, value, ageMs, verified: true, verifiedBy: 'proof', ...(file === '-' && { proof }) }
  }

  async #watch(connection: ClusterConnection, typed: string, from: NodeRef | undefined): Promise<undefined> {
    const path = typedText(typed, 'the path')
    const print = ({ value = null, verified, key, epoch, height, text, proof }: WatchedValue) => {
      if (this.jsonEnabled()) this.logJsonLine({ path, value, verified, at: { key, epoch, height }, text, proof })
      else this.draw(() => jsonText(value))
    }
    const warning = ({ message }: MusigError) => this.warn(message)
    const recovered = () => this.note('The watch is current again.')
    await this.interruptible((signal) =>
      Promise.race([watchQuery(connection, path, print, { from, warning, recovered }), once(signal, 'abort')]),
    )
  }

  #print(value: unknown): void {
    if (typeof value === 'string') for (const line of value.split(/\r?\n/)) this.logVerbatim(line)
    else this.draw(() => jsonText(value, 2))
  }
}

/**
 * Reads a path as it was typed and, if nothing is found, in its normalized form. The typed form is
 * tried first, because keys written by other clients may have white space around them, and
 * user-defined state machines have their own path syntax.
 */
async function readAsTyped(typed: string, read: (path: string) => Promise<ReadResponse>): Promise<ReadResponse> {
  try {
    return await read(typed)
  } catch (error) {
    const path = error instanceof MusigError && error.code === 'NOT_FOUND' ? typedText(typed, 'the path') : typed
    if (path === typed) throw error
    return read(path)
  }
}
