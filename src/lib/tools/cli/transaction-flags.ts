/** The flags of commands that submit transactions. */
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { LockedKey } from '../../base/passphrase.js'
import { clusterFlag, printWarning } from './base-command.js'
import { passphraseFlag } from './keyring-flag.js'
import { nodeFlag } from './parse-node-names.js'
import { readPassphrase } from './passphrase-prompt.js'

/** A signer by number, or `any`. */
const toFlag = Flags.custom<number | 'any'>({
  parse: async (typed) => {
    if (typed === 'any') return typed
    if (!/^\d{1,4}$/.test(typed))
      throw new MusigError('BAD_INPUT', `“${excerpt(typed)}” is not a valid signer; give its number, or any`)
    return Number(typed)
  },
})

/** The flag `--no-verify`. */
export const verifyFlag = {
  verify: Flags.boolean({
    description:
      'Verify results against the cluster’s manifest (the default). With --no-verify, the command believes the node that responds.',
    default: true,
    allowNo: true,
  }),
}

/** The client's options for `verifyFlag`. A node that sends a false response causes a warning. */
export function verifySettingsOf({ verify }: { verify: boolean }) {
  return { verify, onCulprit: ({ message }: { message: string }) => printWarning(message) }
}

/** The flags that control how a transaction is submitted. */
export const sendFlags = {
  to: toFlag({
    description:
      'The number of the signer to submit to, or “any” to use all signers in turn. If that signer cannot commit, the command tries another. By default, all clients submit to the same signer at any given time, so that conflicting transactions share a batch. In a cluster with fair order, a transaction goes to all signers unless you give a number; that signer then relays it, and could front-run it.',
    helpValue: 'I|any',
  }),
  as: Flags.string({
    description:
      'The name of the client key to sign with (musig keys gen --kind client). Default: the cluster’s own client key, generated on first use.',
    helpValue: 'CLIENT',
  }),
  wait: Flags.option({
    description:
      'When the command returns. With “executed”, it waits until the transaction is executed. With “none”, it returns as soon as a signer has received the transaction, which is lost if that signer crashes before storing it moments later.',
    options: ['executed', 'none'] as const,
    default: 'executed',
  })(),
  timeout: Flags.integer({
    description:
      'How long to wait, in milliseconds. Default: 10000, and with more than 64 signers at least twice the manifest’s hopTimeoutMs.',
    min: 1,
    max: 300_000,
    helpValue: 'MS',
  }),
  ...verifyFlag,
  ...passphraseFlag,
  ...clusterFlag,
}

/** A whole number ≥ 0 as an argument. oclif's own type gives an internal error for other input. */
export const wholeNumberArg = Args.custom<number>({
  parse: async (typed) => {
    const value = /^\d{1,16}$/.test(typed) ? Number(typed) : Number.NaN
    if (!Number.isSafeInteger(value))
      throw new MusigError(
        'BAD_INPUT',
        `“${excerpt(typed, typed.search(/\D/))}” is not a whole number from 0 to ${Number.MAX_SAFE_INTEGER}`,
      )
    return value
  },
})

/** The argument that names what an `inspect` command shows. */
export const inspectedIdArgs = {
  id: Args.string({
    ignoreStdin: true,
    description: 'The id of a batch or transaction, or a prefix of it (default: the latest transaction).',
  }),
}

/** The flag `--from`, which selects the node that serves a read. */
export const fromFlag = {
  from: nodeFlag({
    description: 'The node to query: a signer by number, or a peer as peer:0 (default: any signer).',
    helpValue: 'I',
  }),
}

/** The parsed values of `sendFlags`. */
interface SendFlags {
  to?: number | 'any' | undefined
  as?: string | undefined
  wait: 'executed' | 'none'
  timeout?: number | undefined
  cluster: string
  verify: boolean
  'passphrase-file'?: string | undefined
}

/** The options of a submission, from the flags and the state folder. */
export function submitSettingsOf({ to, as, wait, timeout, cluster, ...flags }: SendFlags, home: string) {
  const getPassphrase = (key: LockedKey) => readPassphrase(flags['passphrase-file'], key, home)
  return { home, cluster, to, as, wait, timeoutMs: timeout, getPassphrase, ...verifySettingsOf(flags) }
}
