/**
 * Serves a dry run as an account of `musig-paxos/app` (api.md, *Dry runs*). Its transaction has no
 * signature, and its values exist only in this request, so nothing can be written as the account.
 */
import type { StoredAccount } from '../../../app/machine/accounts.js'
import {
  type Account,
  accountKey,
  deviceKey,
  isAccount,
  issuerKey,
  issuerOf,
  PUBLIC_KEY_FORM,
} from '../../../app/machine/keys.js'
import type { StoredDevice } from '../../../app/machine/operations.js'
import { fromHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { parseJson } from '../../../base/json-depth.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import type { DryRunResponse } from '../../../protocol/contract/dry-run.js'
import { HeldValues, readStartedState } from '../reads/serve-values.js'
import { awaitConsistency, type RequestContext } from '../route-handlers.js'
import { describeRun, readTrialTransaction, runUnordered } from './dry-run.js'
import { searchDeps } from './find-deps.js'

/** The sender for an account that has no device. */
const PLACEHOLDER_DEVICE = '00'.repeat(32)

/** Returns undefined at a peer. */
export async function serveDryRunAsAccount(context: RequestContext): Promise<DryRunResponse | undefined> {
  invariant(!context.user, 'a user has reached a dry run, which would show it the rows of other accounts')
  const given = await readTrialTransaction(context)
  if (!given) return undefined
  const account = context.url.searchParams.get('account') ?? ''
  if (!isAccount(account))
    throw new MusigError('BAD_INPUT', `an account must look like ann@north, not “${excerpt(account)}”`)
  const { ageMs, deadline } = await awaitConsistency(context, null)

  const device = await findLatestDevice(context, account, deadline)
  const sender = device ?? PLACEHOLDER_DEVICE
  const changes = new Map<string, string>()
  if (device === undefined) changes.set(deviceKey(sender), JSON.stringify({ account } satisfies StoredDevice))

  // The caller cannot declare the keys, because they depend on the device.
  const draft = { ...given, deps: [deviceKey(sender)], client: fromHex(sender), signature: null }
  const { deps } = await searchDeps(context, draft, deadline, { valuesOf: async () => changes })
  const run = await runUnordered(context, { ...draft, deps }, deadline, { changes })
  return { ...describeRun(run, ageMs), deps }
}

/** Throws `BAD_INPUT` if the account has no device and could not enrol one. */
async function findLatestDevice(
  context: RequestContext,
  account: Account,
  deadline: number,
): Promise<string | undefined> {
  const issuer = issuerOf(account)
  const keys = [accountKey(account), issuerKey(issuer)]
  const held = new HeldValues(context.lease)
  const { values } = await readStartedState(context.node, keys, deadline, held).finally(() => held.release())
  const [accountText, issuerText] = values.map(({ text }) => text)
  // An application without the library may store anything under these keys.
  const stored: Partial<StoredAccount> | null = parseJson(accountText ?? 'null')
  const device = Array.isArray(stored?.devices) ? stored.devices.at(-1)?.publicKey : undefined
  if (typeof device === 'string' && PUBLIC_KEY_FORM.test(device)) return device
  if (stored?.isBanned)
    throw new MusigError('BAD_INPUT', `the account ${account} is banned, so it cannot sign in; choose another`)
  if (!issuerText)
    throw new MusigError(
      'BAD_INPUT',
      `the application has no issuer “${issuer}”, so ${account} cannot sign in; if it uses musig-paxos/app, list its issuers with: musig query 'issuer:*'`,
    )
  return undefined
}
