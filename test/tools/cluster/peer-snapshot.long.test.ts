// time limit: 600 s
/**
 * State sync of a peer, with real processes and signers that all prune, also under load. The peer
 * is killed while it requests, fetches and verifies a snapshot, and just after it has started from
 * it. In other tests, the first signer that it contacts gives a false state or snapshot.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import type { PeerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import { freePorts } from '../../free-ports.js'
import { bundleSigner } from '../../node/bundle-signer.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../../node/cluster-fixture.js'
import { until } from '../../until.js'

const BIN = fileURLToPath(new URL('../../../bin/run.js', import.meta.url))
const BUNDLES = fileURLToPath(new URL('../../../node_modules/.cache/lying-signer', import.meta.url))
/** Three signers must agree, which is all signers except the Byzantine one. */
const N = 4
const LIAR = 3
const EVERY = 10
/** Large content, so that a snapshot has several parts. */
const CONTENT = 'x'.repeat(100_000)

let files: ClusterFiles
let client: Client
let made = 0
const processes = new Set<ChildProcess>()
const signers: ChildProcess[] = []

function run(args: readonly string[]): ChildProcess {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  processes.add(child)
  child.on('close', () => processes.delete(child))
  return child
}

async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = new Promise((resolve) => child.once('close', resolve))
  child.kill(signal)
  await ended
}

function startSigner(index: number, lie?: string): void {
  const config = files.configs[index]
  assert.ok(config)
  const pack = join(files.folder, `pack-${index}.json`)
  writeFileSync(pack, JSON.stringify([{ ...config, snapshotEvery: EVERY }]), { mode: 0o600 })
  const entry =
    lie === undefined
      ? [BIN, 'signer', 'start', '--pack', pack]
      : [join(BUNDLES, 'signer.js'), '--pack', pack, '--lie', lie]
  const child = run(entry)
  child.stdout?.resume()
  signers[index] = child
}

async function put(name: string, to: number): Promise<void> {
  const { receipt } = await client.submit(
    putDocument(files.manifest, name, { made: made++, text: name.startsWith('large') ? CONTENT : '' }),
    {
      to,
      timeoutMs: 60_000,
    },
  )
  assert.is(receipt?.ok, true)
}

/** A peer process and its log lines. */
class Peer {
  readonly child: ChildProcess
  readonly lines: Record<string, unknown>[] = []
  readonly #url: string
  #rest = ''

  constructor(port: number, name: string, heard: (line: Record<string, unknown>, peer: Peer) => void = () => {}) {
    const [config] = files.configs
    assert.ok(config)
    this.#url = `http://127.0.0.1:${port}`
    const from = [
      '--manifest',
      config.manifest,
      '--addresses',
      config.addresses,
      '--store',
      join(files.folder, name),
      '--api',
      this.#url,
    ]
    this.child = run([BIN, 'peer', 'start', ...from, '--from-snapshot', '--follow', '3,0,1,2'])
    this.child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      const lines = (this.#rest + text).split('\n')
      this.#rest = lines.pop() ?? ''
      for (const line of lines) {
        const read = JSON.parse(line) as Record<string, unknown>
        this.lines.push(read)
        heard(read, this)
      }
    })
  }

  /** The peer's status, or undefined while it does not respond. */
  async status(): Promise<PeerStatusResponse | undefined> {
    try {
      return (await (await fetch(new URL('/api/status', this.#url))).json()) as PeerStatusResponse
    } catch {
      return undefined
    }
  }

  /** Waits until the peer has caught up with signer 0 and both are at the same point. */
  async level(): Promise<PeerStatusResponse> {
    let own: PeerStatusResponse | undefined
    await until(
      'the peer has what signer 0 has',
      async () => {
        const signer = await client.status({ from: 0 })
        own = await this.status()
        return (
          own?.transactions === made &&
          signer.orderDigest === own.orderDigest &&
          signer.machineDigest === own.machineDigest
        )
      },
      120_000,
    )
    assert.ok(own)
    assert.is(own.beginning, null)
    return own
  }
}

async function aPort(): Promise<number> {
  const [port] = await freePorts(1)
  assert.ok(port)
  return port
}

test.before(async () => {
  await bundleSigner('test/tools/cluster/byzantine-signer.ts', BUNDLES)
  files = await clusterFiles(N, 'peer-snapshot', undefined, 50)
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  for (let i = 0; i < N; i++) startSigner(i)
  const statuses = () => Promise.all([0, 1, 2, 3].map((from) => client.status({ from })))
  const all = async (holds: (status: Awaited<ReturnType<typeof client.status>>) => boolean) =>
    (await statuses().catch(() => [])).filter(holds).length === N
  await until('all are connected', () => all(({ connected }) => connected.length === N - 1), 60_000)
  for (let i = 0; i < 30; i++) await put(`large${i}`, i % N)
  for (let i = 0; i < 200 && !(await all(({ pruned }) => pruned >= EVERY)); i++) await put(`d${i % 7}`, i % N)
  assert.ok(await all(({ pruned }) => pruned >= EVERY))
})

test.after(async () => {
  client?.close()
  for (const child of processes) await end(child, 'SIGKILL')
  files?.remove()
  rmSync(BUNDLES, { recursive: true, force: true })
})

test('a peer that is killed at each stage of state sync under load eventually completes it and follows', async () => {
  const port = await aPort()
  const points = [
    /^requesting a snapshot$/,
    /^downloading a snapshot$/,
    /^verifying the snapshot/,
    /^starting from a snapshot that/,
  ]
  let isOver = false
  const load = (async () => {
    for (let i = 0; !isOver; i++) await Promise.all([0, 1, 2].map((to) => put(`load${to}-${i % 5}`, to)))
  })()
  for (const point of points) {
    const peer = new Peer(port, 'killed', ({ msg }, { child }) => {
      if (point.test(String(msg))) child.kill('SIGKILL')
    })
    await until(`it is killed at ${point}`, () => peer.child.signalCode === 'SIGKILL', 60_000)
    const begun = peer.lines.findIndex(({ msg }) => String(msg).startsWith('starting from a snapshot that'))
    assert.is(begun >= 0, point === points[3])
  }
  const peer = new Peer(port, 'killed')
  await until('it is there', async () => (await peer.status())?.beginning === null, 60_000)
  // The peer continued from the state that its previous process had made durable.
  assert.not.ok(peer.lines.some(({ msg }) => /requesting a snapshot/.test(String(msg))))
  isOver = true
  await load
  await peer.level()
  await put('after', 1)
  const { suspicion } = await peer.level()
  assert.equal(suspicion, [])
  await end(peer.child)
})

for (const [lie, words] of Object.entries({
  state: /a state that differs from the one that 3 signers report|its state does not match its digest/,
  foreign: /a snapshot that it did not sign/,
  receipts: /its history does not match its digest/,
  body: /the state machine cannot read it|its state does not match its digest/,
  long: /more than 1073741824 bytes/,
  short: /a part of \d+ bytes/,
})) {
  test(`a peer rejects and suspects a Byzantine first source (${lie}), and starts from another signer’s snapshot`, async () => {
    await end(signers[LIAR] as ChildProcess)
    startSigner(LIAR, lie)
    await until('the liar is back', async () => (await client.status({ from: 0 })).connected.length === N - 1, 60_000)
    // The peer waits only briefly for its first source, so the others pause until it has chosen.
    const honest = signers.filter((_, index) => index !== LIAR)
    for (const signer of honest) signer.kill('SIGSTOP')
    const peer = new Peer(await aPort(), `lied-to-${lie}`)
    await until('the peer has chosen', () => peer.lines.some(({ signer, needed }) => needed && signer === LIAR), 60_000)
    for (const signer of honest) signer.kill('SIGCONT')
    await peer.level()
    const suspicions = peer.lines.filter(({ msg }) => msg === 'suspicion')
    // States are compared only until three signers agree. A later response is ignored.
    const isHeard = lie !== 'state' || suspicions.length > 0
    assert.ok(
      !isHeard || suspicions.some(({ reason }) => words.test(String(reason))),
      JSON.stringify(peer.lines, null, 1),
    )
    assert.ok(suspicions.every(({ suspect }) => suspect === LIAR))
    await put('lie', 1)
    await peer.level()
    await end(peer.child)
  })
}

test.run()
