/** Starts the shop on four signers as a deployment does: with TLS, and a token for users. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Client, type ClientOptions } from '../../../src/lib/client/client.js'
import { ignoreFailure } from '../../../src/lib/client/connections/retry-policy.js'
import { freePorts } from '../../../src/lib/cluster/local/find-free-ports.js'
import { readManifest } from '../../../src/lib/core/model/manifest.js'
import { SINGLE_SIGNER_FLAGS } from '../../../src/lib/system/node-flags.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { shopClusterFlags } from './shop-flags.js'

const BIN = join(packageFolder, 'bin', 'run.js')
const NAMES = ['a', 'b', 'c', 'd']
const START_MS = 60_000
const START =
  'signer start --manifest manifest.json --addresses addresses.json --machine-file shop.mjs --genesis genesis.jsonl --token-file operator.token --access access.json --listed-peers-only'

/** Calls `use` with the options that a customer's page would have, and removes the signers afterwards. */
export async function withDeployedShop<T>(entry: string, use: (page: ClientOptions) => Promise<T>): Promise<T> {
  const cwd = mkdtempSync(join(tmpdir(), 'musig-shop-'))
  const options = { cwd, env: { ...process.env, MUSIG_HOME: cwd } }
  const musig = (words: string, ...others: string[]) =>
    promisify(execFile)(process.execPath, [BIN, ...words.split(' '), ...others], options)
  const read = (file: string) => readFileSync(join(cwd, file), 'utf8')
  const signers: { child: ChildProcess; ended: Promise<unknown> }[] = []
  try {
    const ports = await freePorts(2 * NAMES.length, new Set(), 'shop')
    const addresses = ports.slice(NAMES.length).map((port) => `https://127.0.0.1:${port}`)
    writeFileSync(join(cwd, 'operator.token'), randomBytes(32).toString('hex'), { mode: 0o600 })
    await Promise.all(NAMES.map((name) => musig(`keys gen --name ${name} --out ${name} --insecure`)))
    await musig('access add customers --role user --per-second 0')
    const links = NAMES.map((name, i) => `${name}/${name}.pub.json=wss://127.0.0.1:${ports[i]}`).join(' ')
    const shop = await shopClusterFlags(entry, cwd, { hasUsers: true })
    await musig(`manifest create shop ${links} --tolerance 1/3 --retention 1d`, ...shop)
    const manifest = readManifest(JSON.parse(read('manifest.json')))
    for (const [index, { name }] of manifest.signers.entries()) {
      const words = `${START} --key ${name}/${name}.json --store store-${name} --api ${addresses[index]}`.split(' ')
      const child = spawn(process.execPath, [...SINGLE_SIGNER_FLAGS, BIN, ...words], { ...options, stdio: 'ignore' })
      signers.push({ child, ended: once(child, 'exit') })
    }
    await awaitReady(new Client({ addresses, manifest }))
    return await use({ addresses, manifest, token: read('customers.token') })
  } finally {
    for (const { child } of signers) child.kill()
    await Promise.all(signers.map(({ ended }) => ended))
    rmSync(cwd, { recursive: true })
  }
}

async function awaitReady(client: Client): Promise<void> {
  const deadline = performance.now() + START_MS
  try {
    for (const from of NAMES.keys())
      while ((await client.health({ from }).catch(ignoreFailure))?.status !== 'ready') {
        if (performance.now() > deadline) throw new Error(`signer ${from} is not ready after ${START_MS} ms`)
        await sleep(200)
      }
  } finally {
    client.close()
  }
}
