/**
 * The table of all routes of the API, and the lookup of a request in it. `route-handlers.ts` has
 * the handlers that need more than a line, and `scripts/generators/openapi/` describes parameters
 * and responses. Requests are authenticated before they are routed.
 */

import { CALLS_PATH } from '../../protocol/contract/calls.js'
import { manifestToJson } from '../../protocol/model/manifest.js'
import { batchResponse, certificateResponse, machineHistoryResponse } from './reads/response-builders.js'
import { reconfigurationsResponse } from './reads/serve-chain-of-reconfigurations.js'
import { descriptionResponse, groupResponse, timelineResponse } from './reads/serve-data-for-batch-diagrams.js'
import { listEntries } from './reads/serve-entries.js'
import { listExecutedBatches } from './reads/serve-executed-batches.js'
import { listTransactions } from './reads/serve-transaction-list.js'
import { keysIn, readValues } from './reads/serve-values.js'
import { HttpError, READ_METHODS } from './request-validation.js'
import {
  batchHandler,
  checkHealth,
  type Handler,
  json,
  listHandler,
  pathIn,
  queryState,
  showGuidance,
  showMetrics,
  showStatus,
  showTransaction,
  storeStatements,
} from './route-handlers.js'
import { readOpenApiDescription } from './serve-openapi-description.js'
import { participationResponse } from './status/participation-statistics.js'
import { withUserParameter } from './users/read-as-user.js'
import { checkedByHandler, ifGranted, ifOwnTransaction, isPublic, type UserGuard } from './users/route-guards.js'
import { serveDryRun } from './writes/dry-run.js'
import { serveDryRunAsAccount } from './writes/dry-run-as-account.js'
import { checkDeps, suggestAllDeps, suggestDeps } from './writes/find-deps.js'

const ifPathGranted = ifGranted((url) => [pathIn(url)])

/** A route of the API. */
export interface Route {
  /** A `GET` route also serves `HEAD`. */
  method: 'GET' | 'POST'
  /** The path. Its last segment may be a parameter, written as in OpenAPI: `{id}`. */
  path: string
  /** One line for the API reference. */
  summary: string
  /** `websocket` marks the routes that only an upgrade opens. */
  handler: Handler | 'websocket'
  /** Opens the route to callers with the role `user`, under this check. */
  forUsers?: UserGuard
  /** Whether its response is not JSON, so that a call on a WebSocket cannot carry it. */
  needsHttp?: true
  /** Whether the route is unavailable on a node that has stopped executing. */
  needsCurrentState?: true
  /** Whether the route is unavailable on a node that has diverged. */
  servesResults?: true
}

/** All routes, in the order of the API reference. */
export const ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/api/transactions',
    summary: 'Submit one or more transactions.',
    handler: (context) => context.node.writes.post('transactions', context),
    forUsers: checkedByHandler,
    servesResults: true,
  },
  {
    method: 'GET',
    path: '/api/transactions',
    summary: 'List the latest transactions, newest first.',
    handler: json(({ node, url, caller }) => listTransactions(node.state, url, () => caller().signal.aborted)),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/transactions/{id}',
    summary: 'Get a transaction, optionally waiting for its execution.',
    handler: json(showTransaction),
    forUsers: ifOwnTransaction,
    servesResults: true,
  },
  {
    method: 'POST',
    path: '/api/dry-run',
    summary: 'Show what a transaction would do, without ordering it.',
    handler: json((context) =>
      context.url.searchParams.has('account') ? serveDryRunAsAccount(context) : serveDryRun(context),
    ),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'POST',
    path: '/api/deps',
    summary: 'Find the dependency keys that a transaction would use.',
    handler: json(suggestDeps),
    forUsers: checkedByHandler,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'POST',
    path: '/api/key-searches',
    summary: 'Find the dependency keys of several transactions.',
    handler: json(suggestAllDeps),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/deps/{id}',
    summary: 'Check whether a transaction failed because it lacked a dependency key.',
    handler: json(checkDeps),
    forUsers: ifOwnTransaction,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/query',
    summary: 'Read a value from the state machine.',
    handler: withUserParameter(ifPathGranted, json(queryState)),
    forUsers: ifPathGranted,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/values',
    summary: 'Read the stored values of keys.',
    handler: json(readValues),
    forUsers: ifGranted(keysIn),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/entries',
    summary: 'List the stored keys and values with a prefix.',
    handler: json(listEntries),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/watch',
    summary: 'Receive the proved values of keys whenever they change.',
    handler: ({ watchers }) => ({ send: (response) => watchers.sendEvents(response) }),
    needsHttp: true,
    forUsers: checkedByHandler,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/state',
    summary: 'Export the whole state of the state machine.',
    handler: ({ exports, request, url }) => exports.respondTo(request, { withCode: url.searchParams.has('code') }),
    needsHttp: true,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/state-digest',
    summary: 'Get the digest of a recent state, to confirm an export.',
    handler: json(({ witness, url, caller }) => witness.respondTo(url, () => caller().signal.aborted)),
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/subscribe',
    summary: 'Receive executed transactions over a WebSocket.',
    handler: 'websocket',
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/events',
    summary: 'Receive executed transactions as Server-Sent Events.',
    handler: ({ subscribers }) => ({ send: (response) => subscribers.sendEvents(response) }),
    needsHttp: true,
    servesResults: true,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: CALLS_PATH,
    summary: 'Make many requests over one WebSocket.',
    handler: 'websocket',
    forUsers: checkedByHandler,
  },
  {
    method: 'GET',
    path: '/api/batches',
    summary: 'List a range of executed batches, oldest first.',
    handler: json(({ node, url }) => listExecutedBatches(node.state, url)),
  },
  {
    method: 'GET',
    path: '/api/batches/{id}',
    summary: 'Get a batch, by its id or the id of one of its transactions.',
    handler: batchHandler(batchResponse),
  },
  {
    method: 'GET',
    path: '/api/certificates/{id}',
    summary: 'Get the certificate of a batch.',
    handler: batchHandler(certificateResponse),
  },
  {
    method: 'GET',
    path: '/api/descriptions/{id}',
    summary: 'Get the votes and the tree of a batch, as this node saw them.',
    handler: batchHandler(descriptionResponse),
  },
  {
    method: 'GET',
    path: '/api/groups/{id}',
    summary: 'Get the descriptions of all batches that appear in one diagram with a batch.',
    handler: batchHandler(groupResponse),
  },
  {
    method: 'GET',
    path: '/api/timelines/{id}',
    summary: 'Get the timeline events of a batch.',
    handler: batchHandler(timelineResponse),
  },
  {
    method: 'GET',
    path: '/api/conduct',
    summary: 'Get the participation statistics of the signers.',
    handler: json(({ node }) => participationResponse(node.state)),
  },
  {
    method: 'GET',
    path: '/api/evidence/{file}',
    summary: 'Get evidence against a provably faulty signer.',
    handler: json(({ node, parameter }) => node.evidence?.(parameter)),
  },
  {
    method: 'GET',
    path: '/api/status',
    summary: 'Get the version, health and progress of this node.',
    handler: json(showStatus),
  },
  {
    method: 'GET',
    path: '/api/signer-set',
    summary: 'Get the addresses of the signers, and which of them respond and vote.',
    handler: json(({ node }) => node.signerSet?.()),
  },
  {
    method: 'GET',
    path: '/api/identity',
    summary: 'Get a proof of which signer listens at this loopback address, and the addresses of the others.',
    handler: json(({ node, url }) => node.identity?.(url)),
  },
  {
    method: 'GET',
    path: '/api/machine',
    summary: 'Get the recent results of a user-defined state machine.',
    handler: json(({ node }) => machineHistoryResponse(node.state)),
  },
  {
    method: 'GET',
    path: '/api/manifest',
    summary: 'Get the manifest of the current epoch.',
    handler: json(({ node }) => manifestToJson(node.state.manifest)),
    forUsers: isPublic,
    needsCurrentState: true,
  },
  {
    method: 'GET',
    path: '/api/reconfigurations',
    summary: 'Get the chain of reconfigurations that leads from one epoch to a later one.',
    handler: json(({ node, url }) => reconfigurationsResponse(node.state.journal, url)),
    forUsers: isPublic,
  },
  {
    method: 'GET',
    path: '/api/addresses',
    summary: 'Get the addresses that the signers have signed.',
    handler: json(({ node }) => node.members?.addresses()),
    forUsers: isPublic,
  },
  {
    method: 'GET',
    path: '/api/members',
    summary: 'Get the digests of the members’ lists, and the last use of each token and peer.',
    handler: listHandler((members) => members.summary()),
  },
  {
    method: 'GET',
    path: '/api/members/{list}',
    summary: 'Get the list of one member.',
    handler: listHandler((members, { parameter }) => members.read(parameter)),
  },
  {
    method: 'POST',
    path: '/api/members/{list}',
    summary: 'Add signed statements to the list of one member.',
    handler: listHandler(storeStatements),
  },
  {
    method: 'POST',
    path: '/api/faults',
    summary: 'Replace the faults injected into the links of a signer in a test cluster.',
    handler: (context) => context.node.writes.post('faults', context),
  },
  {
    method: 'POST',
    path: '/api/ignore',
    summary: 'Tell this signer to ignore another for a time.',
    handler: (context) => context.node.writes.post('ignore', context),
  },
  {
    method: 'GET',
    path: '/api/openapi.json',
    summary: 'Get the description of this API in OpenAPI 3.1.',
    handler: json(readOpenApiDescription),
  },
  {
    method: 'GET',
    path: '/healthz',
    summary: 'Check whether this node is ready.',
    handler: checkHealth,
    forUsers: isPublic,
  },
  {
    method: 'GET',
    path: '/metrics',
    summary: 'Get the metrics in the text format of Prometheus.',
    handler: showMetrics,
    needsHttp: true,
  },
  {
    method: 'GET',
    path: '/',
    summary: 'Get a line of text that points people to the explorer.',
    handler: showGuidance,
    needsHttp: true,
  },
]

/** Stands for the parameter in the keys of `BY_PATH`. A parsed path never contains it unescaped. */
const PARAMETER = '{}'

const BY_PATH = new Map<string, Route[]>()
for (const route of ROUTES) {
  const key = route.path.replace(/\{\w+\}$/, PARAMETER)
  BY_PATH.set(key, [...(BY_PATH.get(key) ?? []), route])
}

/**
 * Finds the route of a request, and the value of its parameter (still escaped). Returns undefined
 * for a GET or HEAD of an unknown path. Throws a `Refusal` with status 405 if any other method has
 * no route.
 */
export function findRoute(
  method: string | undefined,
  { pathname }: URL,
): { route: Route; parameter: string } | undefined {
  const lastSegment = pathname.lastIndexOf('/') + 1
  const routes = BY_PATH.get(pathname) ?? BY_PATH.get(pathname.slice(0, lastSegment) + PARAMETER) ?? []
  const wanted = method === 'HEAD' ? 'GET' : method
  const route = routes.find((candidate) => candidate.method === wanted)
  if (route) return { route, parameter: pathname.slice(lastSegment) }
  if (wanted === 'GET') return undefined
  const allow = routes.some((candidate) => candidate.method === 'POST') ? `${READ_METHODS}, POST` : READ_METHODS
  throw new HttpError(405, `the method ${method} is not allowed for this path`, { allow })
}
