/**
 * The actions on a cluster that the explorer's pages offer. Each action is equivalent to a command,
 * which its form displays.
 */

import { utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { plain } from '../../base/sanitize-output.js'
import { deletePayload, documentsDraft } from '../../protocol/machines/json-document-store.js'
import { openPayload, transferPayload } from '../../protocol/machines/ledger.js'
import { typedName } from '../../protocol/machines/parse-operation-payloads.js'
import { engineIn, parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import { plainDraft, readTypedJson } from '../../protocol/machines/transaction-file-parser.js'
import { SOLO_STRATEGIES } from '../cluster/local/configure-byzantine-signers.js'
import { changeLink, healCluster, partitionCluster } from '../cluster/local/inject-network-faults.js'
import { killNodes, pauseNodes, restartNodes, resumeNodes } from '../cluster/local/kill-pause-restart.js'
import type { ClusterLocation } from '../cluster/open-cluster-client.js'
import { admitSigner, evictSigner } from '../cluster/reconfiguration/reconfigure-local-cluster.js'
import { type OpenInput, type SubmitResult, submitOne } from '../cluster/submission/submit-one.js'
import { type Consequence, consequenceOfEviction, consequenceOfStop, type Situation } from './action-consequences.js'

type Values = Readonly<Record<string, string>>

/** What an action has done, and the path of the page that shows it. */
interface Outcome {
  readonly ok: boolean
  readonly message: string
  readonly path: string
}

type ActionHandler = (location: ClusterLocation, values: Values, signal: AbortSignal) => Promise<Outcome>

/** Actions under their headings. */
export type ActionGroups = Readonly<Record<string, readonly Action[]>>

/** An action that the explorer offers as a form. */
export interface Action {
  readonly name: string
  readonly label: string
  /**
   * The equivalent command without the leading `musig`. Field names appear in capitals as
   * placeholders.
   */
  readonly command: string
  /** The form's fields, each with an example value or a list of choices. */
  readonly fields: Readonly<Record<string, string | readonly string[]>>
  /** What a destructive action will cause. The page shows it, and asks before it acts. */
  readonly consequence?: (situation: Situation) => Consequence
  readonly work: ActionHandler
}

/** The timeout for a transaction that is submitted from a page, in milliseconds. */
const SUBMIT_MS = 15_000

const submitting =
  (buildTransaction: (values: Values) => OpenInput, machine?: string): ActionHandler =>
  async (location, values, signal) => {
    const getPassphrase = () => Promise.reject(new MusigError('BAD_INPUT', 'the cluster’s own key has no passphrase'))
    const result = await submitOne(
      { ...location, wait: 'executed', timeoutMs: SUBMIT_MS, getPassphrase, signal },
      buildTransaction(values),
      machine,
    )
    return { ...describeSubmission(result), path: `/tx/${result.txId}` }
  }

/** A rejection that is not definite must not read like a failure (CLIENT-10). */
export function describeSubmission({
  receipt,
  reason,
  definite,
}: Pick<SubmitResult, 'receipt' | 'reason' | 'definite'>) {
  const failure = receipt?.ok === false ? receipt.reason : reason
  if (failure === undefined) return { ok: true, message: 'The transaction succeeded.' }
  const outcome = definite === false ? 'was rejected, but may still be executed' : 'failed'
  return { ok: false, message: `The transaction ${outcome}: ${plain(failure)}.` }
}

/** Creates a handler that acts on one signer and then says what the signer is now. */
const onSigner =
  (
    done: string,
    runAction: (location: ClusterLocation, signer: number, signal: AbortSignal, values: Values) => Promise<unknown>,
  ): ActionHandler =>
  async (location, values, signal) => {
    const signer = parseNumber(values['signer'], 'signer')
    await runAction(location, signer, signal, values)
    return { ok: true, message: `Signer ${signer} ${done}.`, path: `/signer/${signer}` }
  }

const toOverview =
  (
    message: string,
    work: (location: ClusterLocation, values: Values, signal: AbortSignal) => Promise<unknown>,
  ): ActionHandler =>
  async (location, values, signal) => {
    await work(location, values, signal)
    return { ok: true, message, path: '/' }
  }

/** Creates a handler that injects a fault into both directions of the link between two signers. */
const linking = (message: string, faults: (values: Values) => { delayMs?: number; loss?: number }): ActionHandler =>
  toOverview(message, ({ home, cluster }, values) =>
    changeLink(home, cluster, {
      from: parseNumber(values['from'], 'signer'),
      to: parseNumber(values['to'], 'signer'),
      ...faults(values),
      oneWay: false,
    }),
  )

const TRANSACTION_ACTIONS: Readonly<Record<string, readonly Action[]>> = {
  ledger: [
    {
      name: 'open',
      label: 'Open an account',
      command: 'tx open ACCOUNT AMOUNT',
      fields: { account: 'carol', amount: '100' },
      work: submitting(
        ({ account = '', amount }) => openPayload(typedName(account, 'acct:'), parseNumber(amount, 'amount')),
        'ledger',
      ),
    },
    {
      name: 'transfer',
      label: 'Transfer',
      command: 'tx transfer FROM TO AMOUNT',
      fields: { from: 'alice', to: 'bob', amount: '1' },
      work: submitting(
        ({ from = '', to = '', amount }) =>
          transferPayload(typedName(from, 'acct:'), typedName(to, 'acct:'), parseNumber(amount, 'amount')),
        'ledger',
      ),
    },
  ],
  documents: [
    {
      name: 'put',
      label: 'Put a document',
      command: 'tx put ID DOCUMENT',
      fields: { id: 'doc:1', document: '{"title":"first"}' },
      work: submitting(
        ({ id = '', document = '' }) =>
          documentsDraft({
            op: 'put',
            id,
            document: readTypedJson(utf8(document), 'the document'),
          }),
        'documents',
      ),
    },
    {
      name: 'patch',
      label: 'Change a document',
      command: 'tx patch ID PATCH',
      fields: { id: 'doc:1', patch: '{"title":"better"}' },
      work: submitting(
        ({ id = '', patch = '' }) =>
          documentsDraft({ op: 'patch', id, patch: readTypedJson(utf8(patch), 'the patch') }),
        'documents',
      ),
    },
    {
      name: 'delete',
      label: 'Delete a document',
      command: 'tx delete ID',
      fields: { id: 'doc:1' },
      consequence: () => ({ text: 'The document is removed from the state. This cannot be undone.' }),
      work: submitting(({ id = '' }) => deletePayload(typedName(id, 'doc:')), 'documents'),
    },
  ],
}

const RAW: Action = {
  name: 'submit',
  label: 'Submit',
  command: 'tx submit PAYLOAD --deps DEPS',
  fields: { payload: 'hello', deps: 'greetings' },
  work: submitting(({ payload = '', deps = '' }) => {
    const draft = plainDraft(
      deps.split(',').filter((key) => key.trim() !== ''),
      utf8(payload),
    )
    return deps.trim() === 'auto' ? { deps: 'auto', payload: draft.payload } : draft
  }),
}

const RAW_WITH_KEY_SEARCH: Action = { ...RAW, fields: { payload: '{}', deps: 'auto' } }

const CLUSTER_ACTIONS: readonly Action[] = [
  {
    name: 'partition',
    label: 'Partition the network',
    command: 'cluster partition GROUPS',
    fields: { groups: '0-1/2-4' },
    consequence: ({ quorum }) => ({
      text: `Until you heal the network, the groups cannot reach each other, and a group of fewer than ${quorum} signers commits nothing.`,
    }),
    work: toOverview('The network is partitioned.', ({ home, cluster }, { groups = '' }) =>
      partitionCluster(home, cluster, groups),
    ),
  },
  {
    name: 'slow',
    label: 'Delay a link',
    command: 'cluster link FROM TO --delay DELAY',
    fields: { from: '0', to: '1', delay: '200' },
    work: linking('The link is delayed.', ({ delay }) => ({ delayMs: parseNumber(delay, 'delay') })),
  },
  {
    name: 'cut',
    label: 'Cut a link',
    command: 'cluster link FROM TO --loss 1',
    fields: { from: '0', to: '1' },
    consequence: () => ({ text: 'Until you heal the network, every message between these two signers is lost.' }),
    work: linking('The link is cut.', () => ({ loss: 1 })),
  },
  {
    name: 'heal',
    label: 'Heal the network',
    command: 'cluster heal',
    fields: {},
    work: toOverview('The network is healed.', ({ home, cluster }) => healCluster(home, cluster)),
  },
  {
    name: 'admit',
    label: 'Admit a new signer',
    command: 'cluster admit',
    fields: {},
    // Warnings are dropped, because the alarms on the overview page show what remains to be done
    // after a failure.
    work: toOverview('The new signer is admitted.', ({ home, cluster }, _, signal) =>
      admitSigner(home, cluster, { name: undefined, signal, warn: () => undefined }),
    ),
  },
]

const SIGNER_ACTIONS: readonly Action[] = [
  {
    name: 'kill',
    label: 'Kill',
    command: 'cluster kill SIGNER',
    fields: {},
    consequence: (at) => consequenceOfStop(at, `Signer ${at.signer} will be down until you restart it.`),
    work: onSigner('was killed', ({ home, cluster }, signer, signal) => killNodes(home, cluster, [signer], signal)),
  },
  {
    name: 'pause',
    label: 'Pause',
    command: 'cluster pause SIGNER',
    fields: {},
    consequence: (at) => consequenceOfStop(at, `Signer ${at.signer} will be frozen until you resume it.`),
    work: onSigner('was paused', ({ home, cluster }, signer, signal) => pauseNodes(home, cluster, [signer], signal)),
  },
  {
    name: 'resume',
    label: 'Resume',
    command: 'cluster resume SIGNER',
    fields: {},
    work: onSigner('was resumed', ({ home, cluster }, signer) => resumeNodes(home, cluster, [signer])),
  },
  {
    name: 'restart',
    label: 'Restart',
    command: 'cluster restart SIGNER',
    fields: {},
    work: onSigner('was restarted', ({ home, cluster }, signer, signal) =>
      restartNodes(home, cluster, [signer], signal),
    ),
  },
  {
    name: 'lie',
    label: 'Make it Byzantine',
    command: 'cluster restart SIGNER --byzantine LIE',
    fields: { lie: SOLO_STRATEGIES },
    consequence: ({ signer }) => ({
      text: `Signer ${signer} restarts with this attack strategy. It may slow or stop the cluster, and evidence against it stays.`,
    }),
    work: onSigner('was restarted with this strategy', ({ home, cluster }, signer, signal, { lie: strategy = '' }) =>
      restartNodes(home, cluster, [signer], signal, { lie: strategy }),
    ),
  },
  {
    name: 'evict',
    label: 'Evict',
    command: 'cluster evict SIGNER',
    fields: {},
    consequence: consequenceOfEviction,
    work: toOverview('The signer was evicted.', ({ home, cluster }, { signer }, signal) =>
      evictSigner(home, cluster, parseNumber(signer, 'signer'), signal),
    ),
  },
]

const ALL = new Map(
  [...Object.values(TRANSACTION_ACTIONS).flat(), RAW, ...CLUSTER_ACTIONS, ...SIGNER_ACTIONS].map((action) => [
    action.name,
    action,
  ]),
)

/**
 * Performs the action that a form requests. Throws `NOT_FOUND` if there is no such action; errors
 * of the action propagate.
 */
export async function runAction(
  name: string,
  location: ClusterLocation,
  values: Values,
  signal: AbortSignal,
): Promise<Outcome> {
  const action = ALL.get(name)
  if (!action) throw new MusigError('NOT_FOUND', `there is no action ${name}`)
  return action.work(location, values, signal)
}

function parseNumber(text: string | undefined, what: string): number {
  if (text === undefined || !/^\d{1,15}$/.test(text.trim()))
    throw new MusigError('BAD_INPUT', `the ${what} must be a whole number, not “${text ?? ''}”`)
  return Number(text)
}

/**
 * Returns the actions on the whole cluster. `machine` is the state machine's name in the manifest.
 */
export function clusterActions(machine: string): ActionGroups {
  return {
    'Send a transaction': TRANSACTION_ACTIONS[parseMachineName(machine).machine] ?? [
      engineIn(machine) ? RAW_WITH_KEY_SEARCH : RAW,
    ],
    'Change the network or the signers': CLUSTER_ACTIONS,
  }
}

/** The actions on a single signer. */
export const signerActions: ActionGroups = { 'Change this signer': SIGNER_ACTIONS }
