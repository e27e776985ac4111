/** Starts a shop on four signers as a deployment does: with TLS, and a token for users. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { present } from '../../../src/lib/base/errors.js'
import { Client, type ClientOptions } from '../../../src/lib/client/client.js'
import { ignoreFailure } from '../../../src/lib/client/connections/retry-policy.js'
import { readManifest } from '../../../src/lib/protocol/model/manifest.js'
import { SINGLE_SIGNER_FLAGS } from '../../../src/lib/system/node-flags.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { freePorts } from '../../../test/free-ports.js'

export const SIGNER_NAMES = ['a', 'b', 'c', 'd']
const START_MS = 120_000
const START =
  'signer start --manifest manifest.json --addresses addresses.json --machine-file shop.mjs --genesis genesis.jsonl --token-file operator.token --access access.json --listed-peers-only'

export interface Deployment {
  folder: string
  /** The options that the client of a customer's page would have, and those of a service. */
  page: ClientOptions & { token: string }
  service: ClientOptions
  /** Runs a command of this clone in the folder. */
  musig(words: string, ...others: string[]): Promise<unknown>
  pids(): number[]
  /** Ends a signer, starts it again, and waits until all are ready. */
  restart(index: number, how: { signal?: NodeJS.Signals; release?: string }): Promise<void>
}

interface DeploymentOptions {
  /** Writes `shop.mjs` into the folder, and returns its flags for `manifest create`. */
  prepare(folder: string): Promise<string[]>
  /** The built folder of the release that creates the cluster, by default this clone. */
  release?: string
}

const binOf = (release: string): string => join(release, 'bin', 'run.js')

/** Removes the signers after `use`. */
export async function withDeployedShop<T>(
  { prepare, release = packageFolder }: DeploymentOptions,
  use: (deployment: Deployment) => Promise<T>,
): Promise<T> {
  const cwd = mkdtempSync(join(tmpdir(), 'musig-shop-'))
  const options = { cwd, env: { ...process.env, MUSIG_HOME: cwd } }
  const musigOf =
    (folder: string): Deployment['musig'] =>
    (words, ...others) =>
      promisify(execFile)(process.execPath, [binOf(folder), ...words.split(' '), ...others], options)
  const read = (file: string) => readFileSync(join(cwd, file), 'utf8').trim()
  const signers: { child: ChildProcess; ended: Promise<unknown> }[] = []
  try {
    // The default of 0.10.0 is the tolerance 1/2, with which four signers stop while one restarts.
    const tolerance = release === packageFolder ? [] : ['--tolerance', '1/3']
    const addresses = await writeClusterFiles(cwd, musigOf(release), [...(await prepare(cwd)), ...tolerance])
    const manifest = readManifest(JSON.parse(read('manifest.json')))
    const start = (index: number, folder = release) => {
      const { name } = present(manifest.signers[index], 'a signer')
      const words = `${START} --key ${name}/${name}.json --store store-${name} --api ${addresses[index]}`.split(' ')
      const log = openSync(join(cwd, `${index}.log`), 'a')
      const child = spawn(process.execPath, [...SINGLE_SIGNER_FLAGS, binOf(folder), ...words], {
        ...options,
        stdio: ['ignore', 'ignore', log],
      })
      closeSync(log)
      signers[index] = { child, ended: once(child, 'exit') }
    }
    for (const index of SIGNER_NAMES.keys()) start(index)
    await awaitReady(new Client({ addresses, manifest }), cwd)
    return await use({
      folder: cwd,
      page: { addresses, manifest, token: read('customers.token') },
      service: { addresses, manifest, token: read('service.token') },
      musig: musigOf(packageFolder),
      pids: () => signers.map(({ child }) => present(child.pid, 'a process id')),
      async restart(index, how) {
        const { child, ended } = present(signers[index], 'a signer')
        child.kill(how.signal)
        await ended
        start(index, how.release)
        await awaitReady(new Client({ addresses, manifest }), cwd)
      },
    })
  } finally {
    for (const { child } of signers) child.kill()
    await Promise.all(signers.map(({ ended }) => ended))
    rmSync(cwd, { recursive: true })
  }
}

/** Returns the addresses of the APIs. */
async function writeClusterFiles(folder: string, musig: Deployment['musig'], flags: string[]): Promise<string[]> {
  const ports = await freePorts(2 * SIGNER_NAMES.length)
  const addresses = ports.slice(SIGNER_NAMES.length).map((port) => `https://127.0.0.1:${port}`)
  writeFileSync(join(folder, 'api.json'), JSON.stringify(addresses.map((url, index) => ({ index, url }))))
  writeFileSync(join(folder, 'operator.token'), randomBytes(32).toString('hex'), { mode: 0o600 })
  await Promise.all(SIGNER_NAMES.map((name) => musig(`keys gen --name ${name} --out ${name} --insecure`)))
  await musig('access add customers --role user --per-second 0')
  await musig('access add service --role submit')
  const links = SIGNER_NAMES.map((name, i) => `${name}/${name}.pub.json=wss://127.0.0.1:${ports[i]}`).join(' ')
  await musig(`manifest create shop ${links}`, ...flags)
  return addresses
}

async function awaitReady(client: Client, folder: string): Promise<void> {
  const deadline = performance.now() + START_MS
  try {
    for (const from of SIGNER_NAMES.keys())
      while ((await client.health({ from }).catch(ignoreFailure))?.status !== 'ready') {
        if (performance.now() > deadline) {
          const log = readFileSync(join(folder, `${from}.log`), 'utf8').slice(-2000)
          throw new Error(`signer ${from} is not ready after ${START_MS} ms; its log ends with:\n${log}`)
        }
        await sleep(200)
      }
  } finally {
    client.close()
  }
}
