/** `deals.ts` on four signer processes, with a real issuer and HTTP server for each company. */
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import type { Server } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { serve } from '@hono/node-server'
import type { Account } from '../../../src/app.js'
import { AppClient } from '../../../src/app-client.js'
import { folderStore, Issuer, type SealedOptions } from '../../../src/app-login.js'
import { PAGE_PATIENCE } from '../../../src/lib/app/client/sealed/body-reader.js'
import { type Connection, HttpTransport } from '../../../src/lib/app/client/sealed/requests.js'
import { sealerOf } from '../../../src/lib/app/client/sealed/sealer.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'
import { dealsFile, initialValues, NAMES, type Name, newFolder } from './companies.js'
import type { Deals } from './deals.js'

export const secretKeyOf = (name: string): Uint8Array => Buffer.from(name.padEnd(32))
export const keyOf = (name: string) => toHex(nodeEd25519.publicKey(secretKeyOf(name)))

export class DealsService {
  readonly home = newFolder()
  readonly clusterFile = join(this.home, 'clusters/default/cluster.json')
  readonly partners: Record<string, string> = {}
  readonly signedInAtMs = Date.now()
  readonly ends: (() => unknown)[] = []
  clusterId = ''

  async start(tokenFlags = '', { machine = dealsFile(), rows = {} } = {}): Promise<void> {
    for (const [i, port] of (await freePorts(3)).entries()) this.partners[`${NAMES[i]}`] = `http://127.0.0.1:${port}`
    writeFileSync(join(this.home, 'values.json'), JSON.stringify({ ...initialValues(keyOf), rows }))
    this.ends.push(() => this.musig('cluster down'))
    await this.musig(
      `cluster up -n 4 --pack 1 --tolerance 1/3 --retention 1d --machine ${machine} --initial-values values.json`,
    )
    await this.musig(`access add users --role user --file clusters/default/access.json --out users.token${tokenFlags}`)
    this.clusterId = (await this.client().client.manifest()).clusterId
  }

  client(user?: { secretKey: Uint8Array; fetchTicket(): string | null }): AppClient<Deals> {
    const client = new Client({ clusterFile: this.clusterFile, user })
    this.ends.push(() => client.close())
    return new AppClient(client, { dataVersion: 1 })
  }

  async company(name: Name, options: Partial<SealedOptions> = {}): Promise<CompanyServer> {
    const company = new CompanyServer(this, name, options)
    await until(`${name} is ready`, async () => (await company.issuer.sealed.sync()).auditedAtMs !== null, 60_000, 200)
    return company
  }

  async stop(): Promise<void> {
    for (const end of this.ends.splice(0).reverse()) await end()
  }

  musig(words: string): Promise<unknown> {
    const options = { cwd: this.home, env: { ...process.env, MUSIG_HOME: this.home } }
    return promisify(execFile)(process.execPath, [join(packageFolder, 'bin/run.js'), ...words.split(' ')], options)
  }
}

export class CompanyServer {
  readonly store = folderStore(newFolder())
  readonly issuer: Issuer
  readonly url: string
  readonly #server: Server
  /** Sees each request, and may answer in the place of the issuer. */
  instead: ((request: Request) => Response | undefined) | undefined

  constructor(
    private readonly service: DealsService,
    readonly name: Name,
    options: Partial<SealedOptions>,
  ) {
    const { clusterFile, partners, home, signedInAtMs } = service
    const token = readFileSync(join(home, 'users.token'), 'utf8')
    const sealed = { store: this.store, partners, onWarning() {}, ...options }
    this.issuer = new Issuer({ cluster: clusterFile, name, secretKey: secretKeyOf(`${name}-login`), token, sealed })
    this.url = `${partners[name]}`
    // The path stands for the session's cookie.
    const fetch = (request: Request) => {
      const user = /session\/(\w+)/.exec(request.url)?.[1]
      return this.instead?.(request) ?? this.issuer.respond(request, user ? { user, signedInAtMs } : undefined)
    }
    const port = Number(new URL(this.url).port)
    this.#server = serve({ fetch, port, hostname: '127.0.0.1', overrideGlobalObjects: false }) as Server
    service.ends.push(() => this.stop())
  }

  stop(): Promise<unknown> {
    this.issuer.close()
    return new Promise((resolve) => this.#server.close(resolve).closeAllConnections())
  }

  /** Calls this server with any mixture of a name, a key and a session. */
  calledBy(caller: Account, key: string, session?: string, changes: Partial<Connection> = {}) {
    const url = session ? `${this.url}/session/${session}` : this.url
    const to = { url, clusterId: this.service.clusterId, issuer: this.name, patience: PAGE_PATIENCE }
    const transport = new HttpTransport({ ...to, caller, secretKey: secretKeyOf(key), ...changes })
    return { ...sealerOf(caller, transport), transport }
  }

  async signIn(user: string) {
    const ticket = await this.issuer.ticket({ user, signedInAtMs: this.service.signedInAtMs }, keyOf(user))
    const client = this.service.client({
      secretKey: secretKeyOf(user),
      fetchTicket: () => (ticket.ok ? ticket.result : null),
    })
    const account = this.issuer.accountOf(user)
    return Object.assign(client, this.calledBy(account, user, user), { account })
  }
}
