/** Answers the requests that members and admitted peers send to a signer's link port (`link-requests.ts`). */
import { createReadStream } from 'node:fs'
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { basename } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { TLSSocket } from 'node:tls'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { API_LIMITS } from '../../protocol/contract/api-constants.js'
import { LINK_HEADERS } from '../../protocol/contract/capabilities.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { MemberLists } from '../../protocol/members/member-lists.js'
import { addressesResponse } from '../../protocol/members/signed-addresses.js'
import { listIdOf } from '../../protocol/members/statements.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import { chainBetween } from '../../protocol/model/reconfiguration-chain.js'
import { provedKey } from '../../system/tls/link-agent.js'
import { listMachineFiles } from '../execution/machine-files.js'
import { LINK_ROUTES, readUpTo } from './link-requests.js'
import type { ListKeeper, ListKeeperOptions } from './list-keeper.js'

/** An honest node has one request in flight, and its operator's `musig deploy` another. */
const REQUESTS_PER_KEY = 4

export interface LinkRequestContext extends Pick<ListKeeperOptions, 'pace'> {
  keeper: ListKeeper
  lists: MemberLists
  manifest: () => Manifest
  journal: () => Journal
  admitsPeer: (key: Id) => boolean
  store: string
}

export function serveLinkRequests(context: LinkRequestContext): RequestListener {
  const open = new Map<Id, number>()
  /** A socket of Node 20 may return its peer's certificate only once. */
  const keys = new WeakMap<object, Uint8Array>()
  return (request, response) => {
    const refuse = (status: number) => response.writeHead(status, { ...LINK_HEADERS, connection: 'close' }).end()
    const linkKey = keys.get(request.socket) ?? provedKey(request.socket as TLSSocket) ?? new Uint8Array()
    keys.set(request.socket, linkKey)
    const key = toHex(linkKey)
    const member = context.manifest().signers.find((signer) => equalBytes(signer.linkKey, linkKey))
    if (!member && !(request.url === LINK_ROUTES.addresses && context.admitsPeer(key))) return refuse(403)
    const count = open.get(key) ?? 0
    if (count >= REQUESTS_PER_KEY) return refuse(429)
    open.set(key, count + 1)
    // A caller that does not read its response must not keep the memory and its place.
    response.setTimeout(API_LIMITS.requestMs, () => response.destroy())
    void respond(context, key, member, request, response)
      .catch((error: unknown) => {
        if (response.headersSent) response.destroy()
        else refuse(error instanceof MusigError && error.code === 'NOT_FOUND' ? 404 : 400)
      })
      .finally(() => {
        const left = (open.get(key) ?? 1) - 1
        if (left > 0) open.set(key, left)
        else open.delete(key)
      })
  }
}

async function respond(
  context: LinkRequestContext,
  key: Id,
  member: SignerEntry | undefined,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { url: path = '' } = request
  const file = path.startsWith(LINK_ROUTES.machine)
    ? listMachineFiles(context.store).find((one) => LINK_ROUTES.machine + basename(one.path) === path)
    : undefined
  if (file) return pipeline(createReadStream(file.path), response.writeHead(200, LINK_HEADERS))
  const body = request.method === 'POST' ? await readUpTo(request, API_LIMITS.bodyBytes) : undefined
  // Storing statements has its own pace, so this one has another name.
  const text = await context.pace(`requests of ${key}`, async () =>
    JSON.stringify(await documentFor(context, member, path, body && JSON.parse(String(body)))),
  )
  await pipeline([text], response.writeHead(200, { ...LINK_HEADERS, 'content-type': 'application/json' }))
}

async function documentFor(
  { keeper, lists, manifest, journal, store }: LinkRequestContext,
  member: SignerEntry | undefined,
  path: string,
  body: { statements?: unknown } | undefined,
): Promise<object> {
  if (!member || path === LINK_ROUTES.addresses) return addressesResponse(lists, manifest())
  if (path === LINK_ROUTES.greeting) return keeper.onGreeting(member, body)
  if (path === LINK_ROUTES.chain) {
    const { epochs, manifest: own } = journal()
    const machines = listMachineFiles(store).map((file) => basename(file.path))
    return { ...addressesResponse(lists, own), reconfigurations: chainBetween(epochs, 0, own.epoch), machines }
  }
  if (!path.startsWith(LINK_ROUTES.list)) throw new MusigError('NOT_FOUND', 'there is no such route')
  const id = path.slice(LINK_ROUTES.list.length)
  if (!body) return { statements: keeper.listWithId(id).toJson() }
  await keeper.receive(listIdOf(member), id, body.statements)
  return {}
}
