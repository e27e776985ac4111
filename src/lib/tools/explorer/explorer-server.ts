/**
 * The explorer: a local web server whose pages show a running cluster. Pages and actions need this
 * server's secret (`sign-in.tsx`), except the Play page, which shows no cluster.
 */

import { rmSync, statSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import { errorResponse, httpStatusOf } from '../../node/api/error-response.js'
import { API_LIMITS, checkOrigin, HttpError, READ_METHODS, readBody } from '../../node/api/request-validation.js'
import { proofFileText } from '../../protocol/results/proof-file.js'
import { LOCAL_CALLER } from '../../system/caller.js'
import { packageFolder } from '../../system/package-folder.js'
import { writePrivateFile } from '../../system/private-files.js'
import { ClusterFolder } from '../cluster/cluster-folder.js'
import { type ClusterConnection, type ClusterLocation, openCluster } from '../cluster/open-cluster-client.js'
import { refuseRunningCopy } from '../cluster/running-copy.js'
import { basePathOf, withBasePath } from './base-path.js'
import { batchPage } from './batch-views.js'
import { ClusterInspector, type Overview, type SearchResult } from './cluster-data-source.js'
import { keysPage, tablePage } from './data-pages.js'
import { overviewPage } from './overview-page.js'
import { errorPage, POLICY } from './page-layout.js'
import { playPage } from './playground-page.js'
import { runAction } from './run-actions-from-web-page.js'
import { SIGN_IN_PATH, SIGN_IN_POLICY, signInPage, Visitors } from './sign-in.js'
import { signerPage } from './signer-page.js'
import { LoadHistory } from './throughput-history.js'
import { keyPage, listPage } from './transaction-list-pages.js'
import { transactionPage } from './transaction-page.js'
import { encoded } from './values.js'

/** The number of transactions on one page of a list. */
const PAGE_SIZE = 20
/** How long the overview of the cluster is cached for all open pages, in milliseconds. */
const OVERVIEW_CACHE_MS = 1000
const CONNECTIONS = 64
const OPENER = 'explorer.html'
/** The port that is tried first, so that links to pages stay valid across restarts. */
const DEFAULT_PORT = 4470
/** The response headers of downloadable documents. */
const FILE = { 'content-type': 'application/json', 'content-disposition': 'attachment' }
/** The file name of the bundled `verify-in-web-worker.ts`. */
const WORKER = 'certificate-worker.js'
const SEARCH_RESULT_PATHS: Record<SearchResult, string> = {
  id: '/tx/',
  sender: '/transactions?sender=',
  key: '/key/',
  signer: '/signer/',
  prefix: '/transactions?prefix=',
}

interface Page {
  body: string | Uint8Array
  status?: number
  headers?: Record<string, string>
}

export class Explorer {
  readonly #location: ClusterLocation
  readonly #crypto: Crypto
  #load = new LoadHistory()
  /** Identifies the cluster whose load is recorded. */
  #identity: string | undefined
  readonly #visitors = new Visitors()
  /** Aborts running actions when the server closes. */
  readonly #closing = new AbortController()
  readonly #server: Server
  /**
   * The connection to the cluster, and the modification time of the cluster's file when it was
   * opened.
   */
  #opened: { connection: ClusterConnection; view: ClusterInspector; writtenAt: number } | undefined
  /** The path of the redirect file that opened this server in a browser. */
  #redirectFile: string | undefined
  #cachedOverview: { at: number; overview: Promise<Overview> } | undefined

  constructor(location: ClusterLocation, crypto: Crypto) {
    this.#location = location
    this.#crypto = crypto
    this.#server = createServer((request, response) => void this.#handleRequest(request, response))
    this.#server.maxConnections = CONNECTIONS
  }

  /**
   * Listens on `port`, or else on the default port if it is free. Returns the URL, with the secret
   * in its fragment. Throws `NOT_FOUND` if the cluster does not exist, and `BAD_INPUT`
   * if `port` is unavailable.
   */
  async listen(port?: number): Promise<string> {
    this.#view()
    const url = await this.listenToPlay(port)
    // Prefetch the overview while the browser opens. The page reports any error later.
    this.#overview().catch(() => undefined)
    return `${url}#secret=${this.#visitors.secret}`
  }

  /** Listens without opening a cluster, to serve the Play page. Returns the server's URL. */
  async listenToPlay(port?: number): Promise<string> {
    const taken = await this.#listenAt(port ?? DEFAULT_PORT)
    if (taken && port !== undefined)
      throw new MusigError('BAD_INPUT', `cannot listen on port ${port} (${taken}); give another --port`)
    if (taken) await this.#listenAt(0)
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  /** Tries to listen on a port. Returns the error code on failure, and undefined on success. */
  #listenAt(port: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      const failed = (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message)
      this.#server.once('error', failed).listen(port, '127.0.0.1', () => {
        this.#server.off('error', failed)
        resolve(undefined)
      })
    })
  }

  /** Opens a URL in the user's browser, if a browser is available. */
  async show(url: string): Promise<void> {
    const target = url.includes(this.#visitors.secret) ? await this.#writeRedirectFile(url) : url
    // Errors are ignored, because the user can still open the printed URL.
    // The bundle of the commands cannot import this ES module statically.
    const { default: open } = await import('open')
    await open(target).catch(() => undefined)
  }

  /**
   * Writes a private HTML file that redirects the browser to `url`. Passing the URL on a command
   * line would expose the secret to other users of this machine.
   */
  async #writeRedirectFile(url: string): Promise<string> {
    const file = new ClusterFolder(this.#location.home, this.#location.cluster).resolve(OPENER)
    this.#redirectFile = file
    await writePrivateFile(
      file,
      `<!DOCTYPE html><meta charset="utf-8"><meta http-equiv="refresh" content="0;url=${url}"><title>musig explorer</title>`,
      { replace: true },
    )
    return file
  }

  close(): void {
    this.#closing.abort()
    if (this.#redirectFile !== undefined) rmSync(this.#redirectFile, { force: true })
    this.#server.close()
    this.#server.closeAllConnections()
    this.#opened?.connection.client.close()
  }

  /**
   * Returns the inspector for the cluster. Reopens the cluster if its file has changed, because the
   * signer set may have changed. Throws `NOT_FOUND` if the cluster does not exist.
   */
  #view(): ClusterInspector {
    const writtenAt = this.#opened && statSync(this.#opened.connection.folder.file, { throwIfNoEntry: false })?.mtimeMs
    if (this.#opened && this.#opened.writtenAt === writtenAt) return this.#opened.view
    const connection = openCluster(this.#location)
    this.#opened?.connection.client.close()
    const view = new ClusterInspector(this.#location, connection, this.#crypto)
    this.#opened = { connection, view, writtenAt: statSync(connection.folder.file).mtimeMs }
    this.#cachedOverview = undefined
    const identity = identityOf(connection.folder)
    if (identity !== this.#identity) this.#load = new LoadHistory()
    this.#identity = identity
    return view
  }

  async #handleRequest(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // Links repeat the base path of the request, so that no page tells a stranger the right one.
    const base = basePathOf(request.url ?? '')
    request.url = request.url?.slice(base.length)
    const page = await this.#pageFor(request, base).catch((error: unknown): Page => {
      if (!(error instanceof MusigError)) return { status: 500, body: errorPage(this.#location.cluster, String(error)) }
      return {
        status: httpStatusOf(error),
        // A search is not repeated, because each one can make a node read many transactions.
        body: errorPage(this.#location.cluster, error.message, !request.url?.startsWith('/search')),
      }
    })
    response.writeHead(page.status ?? 200, {
      'content-type': 'text/html; charset=utf-8',
      'content-security-policy': `${POLICY}; frame-ancestors 'none'`,
      'cache-control': 'no-store',
      'referrer-policy': 'no-referrer',
      'x-content-type-options': 'nosniff',
      ...page.headers,
    })
    // Downloads, scripts and the Play page have headers of their own, and must stay as they are.
    const body =
      typeof page.body === 'string' && !page.headers
        ? this.#visitors.mark(withBasePath(page.body, base), request, base)
        : page.body
    response.end(request.method === 'HEAD' ? undefined : body)
  }

  async #pageFor(request: IncomingMessage, base: string): Promise<Page> {
    checkOrigin(request)
    if (request.method === 'POST' && request.url === SIGN_IN_PATH) return this.#visitors.signIn(request)
    if (request.method === 'POST') return this.#handleAction(request)
    if (request.method !== 'GET' && request.method !== 'HEAD')
      throw new HttpError(405, `the explorer does not support the method ${request.method}`, { allow: READ_METHODS })
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
    const [, kind = '', given = ''] = pathname.split('/')
    // The Play page carries its own content security policy in a meta element.
    if (kind === 'play') return { body: playPage(), headers: { 'content-security-policy': "frame-ancestors 'none'" } }
    if (!this.#visitors.mayRead(request, base)) return signInRequired()
    if (pathname === SIGN_IN_PATH) return { status: 204, body: '' }
    const wanted = decoded(given)
    const view = this.#view()
    // The overview needs no check, and must show a copy that is down with the button that starts it.
    if (kind !== '' && this.#opened) await refuseRunningCopy(this.#opened.connection.folder)
    const { cluster } = this.#location
    const [before, sender, prefix] = ['before', 'sender', 'prefix'].map((name) => searchParams.get(name) || undefined)
    switch (kind) {
      case '':
        return { body: overviewPage(await this.#overview(), this.#load.samples) }
      case 'tx': {
        const { found, count } = await view.find(wanted, PAGE_SIZE)
        return { body: transactionPage(cluster, await view.explain(await view.data.withAccounts(found)), count) }
      }
      case 'batch':
        return { body: batchPage(cluster, await view.batch(wanted)) }
      case 'transactions': {
        const page = await view.list({ limit: PAGE_SIZE, before, client: sender, prefix })
        return { body: listPage(cluster, page, { before, sender, prefix }) }
      }
      case 'key': {
        const key = searchParams.get('name') ?? wanted
        const [page, value, stored] = await Promise.all([
          view.list({ limit: PAGE_SIZE, before, key }),
          // As a query, a key with a star would be a listing.
          key.includes('*') ? undefined : view.value(key),
          view.data.text(key),
        ])
        return { body: keyPage(cluster, key, { ...page, value, stored }, before) }
      }
      case 'data':
        return { body: await this.#dataPage(view, searchParams) }
      case 'signer': {
        const [index, overview] = [parseNumber(wanted), await this.#overview()]
        return { body: signerPage(overview, await view.signer(index, overview)) }
      }
      case 'evidence': {
        const document = await view.proof(wanted)
        if (document === undefined) throw new MusigError('NOT_FOUND', `there is no proof ${wanted}`)
        return { body: JSON.stringify(document), headers: FILE }
      }
      case 'certificate':
        return { body: JSON.stringify(await view.certificate(wanted)), headers: FILE }
      case 'proof':
        return view.receiptProof(wanted).then((file) => ({ body: proofFileText(file), headers: FILE }), jsonError)
      case 'manifest':
        return { body: JSON.stringify(view.manifest(parseNumber(wanted))), headers: FILE }
      case WORKER:
        return {
          body: await readFile(join(packageFolder, 'dist', WORKER)),
          headers: { 'content-type': 'text/javascript; charset=utf-8' },
        }
      case 'search':
        return {
          status: 303,
          body: '',
          headers: { location: base + (await this.#searchResultPath(searchParams.get('q')?.trim() ?? '')) },
        }
      default:
        throw new MusigError('NOT_FOUND', `there is no page ${pathname}`)
    }
  }

  async #dataPage({ data }: ClusterInspector, parameters: URLSearchParams): Promise<string> {
    const { cluster } = this.#location
    const [table, scope, cursor] = ['table', 'scope', 'cursor'].map((name) => parameters.get(name) || undefined)
    const prefix = parameters.get('prefix') ?? ''
    const tables = await data.tables()
    if (table === undefined) return keysPage(cluster, tables, { prefix, cursor }, await data.keys(prefix, cursor))
    const selection = { table, scope, cursor }
    return tablePage(cluster, tables, selection, await data.rows(selection))
  }

  /** Performs the action that a form requests, and responds with its outcome. */
  async #handleAction(request: IncomingMessage): Promise<Page> {
    const headers = { 'content-type': 'application/json' }
    try {
      this.#visitors.checkSecret(request)
      const [, kind, name = ''] = (request.url ?? '').split('/')
      const body = await readBody(request)
      if (kind !== 'do' || typeof body !== 'object' || body === null)
        throw new MusigError('NOT_FOUND', 'there is no such action')
      const values = Object.fromEntries(Object.entries(body).map(([field, value]) => [field, String(value)]))
      const outcome = await runAction(name, this.#location, values, this.#closing.signal)
      // Clear the cache, so that the next page shows the effect of the action.
      this.#cachedOverview = undefined
      return { headers, body: JSON.stringify(outcome) }
    } catch (error) {
      const { status, document } = errorResponse(error, LOCAL_CALLER)
      return { status, headers, body: JSON.stringify({ error: 'INTERNAL', ...document }) }
    }
  }

  /** Returns the overview of the cluster, from the cache if it is recent. */
  #overview(): Promise<Overview> {
    const at = Date.now()
    const view = this.#view()
    // A poll of a cluster that is replaced meanwhile must not reach the charts of the new one.
    const load = this.#load
    if (!this.#cachedOverview || at - this.#cachedOverview.at > OVERVIEW_CACHE_MS) {
      const overview = view.overview(PAGE_SIZE).then((seen) => {
        load.add(seen, at)
        return seen
      })
      this.#cachedOverview = { at, overview }
    }
    return this.#cachedOverview.overview
  }

  /** Returns the path of the page for a search term. Throws `NOT_FOUND` if nothing matches. */
  async #searchResultPath(typed: string): Promise<string> {
    if (typed === '') return '/'
    if (/^\d{1,4}$/.test(typed)) return `/signer/${typed}`
    const found = await this.#view().resolveSearchTerm(typed)
    if (found) return SEARCH_RESULT_PATHS[found[0]] + encoded(found[1])
    throw new MusigError(
      'NOT_FOUND',
      `Nothing matches “${typed}”. Senders and key prefixes are searched among the latest ${API_LIMITS.searched.toLocaleString('en-US')} transactions. Pruned transactions cannot be found.`,
    )
  }
}

/** Clusters that were created from the same seed have the same id, but each gets a new token. */
function identityOf(folder: ClusterFolder): string {
  const { id, tokenFile } = folder.read()
  return `${id} ${statSync(folder.resolve(tokenFile), { throwIfNoEntry: false })?.mtimeMs}`
}

function signInRequired(): Page {
  const headers = {
    'content-security-policy': `${SIGN_IN_POLICY}; frame-ancestors 'none'`,
    'www-authenticate': 'Bearer',
  }
  return { status: 401, body: signInPage(), headers }
}

/** Returns an error as JSON, for a script that shows its message. */
function jsonError(error: unknown): Page {
  const { status, document } = errorResponse(error, LOCAL_CALLER)
  return { status, headers: { 'content-type': 'application/json' }, body: JSON.stringify(document) }
}

/** Decodes one segment of a URL path. Throws `BAD_INPUT` if its percent-encoding is invalid. */
function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new MusigError('BAD_INPUT', `the URL has a segment with invalid percent-encoding: ${part}`)
  }
}

function parseNumber(text: string): number {
  if (!/^\d{1,4}$/.test(text)) throw new MusigError('BAD_INPUT', `the URL must end with a number, not ${text}`)
  return Number(text)
}
