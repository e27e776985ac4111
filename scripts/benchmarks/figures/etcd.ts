/**
 * Runs a comparable benchmark on etcd: three local nodes with default durability, and closed-loop
 * clients that each put a value under a new key. The clients speak gRPC over raw sockets, so that
 * they use little CPU time compared with the nodes.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { freePorts } from '../../../src/lib/tools/cluster/local/find-free-ports.js'

export interface EtcdSettings {
  clients: number
  payload: number
  seconds: number
  warmUp: number
}

/** Throughput in puts per second, and the median latency in milliseconds. */
export interface EtcdFigures {
  perSecond: number
  p50: number
  /** The processor time that this client needs for a put, in milliseconds. */
  clientCpuMs: number
  /** The same for all nodes together. */
  nodesCpuMs: number
}

const NODES = 3
/** The number of connections to the leader, which the clients share. */
const MAX_CONNECTIONS = 4
const LEADER_MS = 20_000

/** Starts the etcd nodes, measures them and removes them. Rejects if `signal` aborts. */
export async function etcd(settings: EtcdSettings, signal: AbortSignal): Promise<EtcdFigures> {
  const folder = mkdtempSync(join(tmpdir(), 'musig-etcd-'))
  const nodes: ChildProcess[] = []
  try {
    const ports = await freePorts(2 * NODES, new Set(), 'etcd')
    const url = (port: number | undefined) => `http://127.0.0.1:${port}`
    const members = Array.from({ length: NODES }, (_, i) => `n${i}=${url(ports[NODES + i])}`).join(',')
    for (let i = 0; i < NODES; i++) {
      const [client, peer] = [url(ports[i]), url(ports[NODES + i])]
      const args = [
        ['--name', `n${i}`],
        ['--data-dir', join(folder, `n${i}`)],
        ['--listen-client-urls', client],
        ['--advertise-client-urls', client],
        ['--listen-peer-urls', peer],
        ['--initial-advertise-peer-urls', peer],
        ['--initial-cluster', members],
        ['--log-level', 'error'],
      ].flat()
      nodes.push(spawn('etcd', args, { stdio: 'ignore' }))
    }
    await Promise.race([
      new Promise((_, reject) => {
        for (const node of nodes) node.once('error', reject)
      }),
      sleep(100),
    ])
    const leader = await leaderOf(ports.slice(0, NODES), signal)
    return await measure(leader, ports.slice(0, NODES), settings, signal)
  } finally {
    const ended = nodes.map((node) => new Promise((resolve) => node.once('close', resolve)))
    for (const node of nodes) node.kill('SIGKILL')
    await Promise.all(ended)
    rmSync(folder, { recursive: true, force: true })
  }
}

async function leaderOf(ports: readonly number[], signal: AbortSignal): Promise<number> {
  const end = performance.now() + LEADER_MS
  while (performance.now() < end) {
    for (const port of ports) if (await isLeader(port)) return port
    signal.throwIfAborted()
    await sleep(200)
  }
  throw new Error(`etcd has no leader after ${LEADER_MS / 1000} s`)
}

async function readMetric(port: number, name: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}/metrics`)
  const value = new RegExp(`^${name} (.+)$`, 'm').exec(await response.text())?.[1]
  if (value === undefined) throw new Error(`etcd has no metric ${name}`)
  return Number(value)
}

async function isLeader(port: number): Promise<boolean> {
  return (await readMetric(port, 'etcd_server_is_leader').catch(() => 0)) === 1
}

async function readCpuMs(ports: readonly number[]): Promise<number> {
  const seconds = await Promise.all(ports.map((port) => readMetric(port, 'process_cpu_seconds_total')))
  return 1000 * seconds.reduce((sum, value) => sum + value, 0)
}

/** Returns the number of keys stored in etcd. */
async function countKeys(port: number): Promise<number> {
  const [first, last] = ['AA==', 'AA==']
  const body = JSON.stringify({ key: first, range_end: last, count_only: true })
  const response = await fetch(`http://127.0.0.1:${port}/v3/kv/range`, { method: 'POST', body })
  const { count } = (await response.json()) as { count?: string }
  return Number(count ?? 0)
}

async function measure(
  leader: number,
  ports: readonly number[],
  { clients, payload, seconds, warmUp }: EtcdSettings,
  signal: AbortSignal,
): Promise<EtcdFigures> {
  const latencies: number[] = []
  let answered = 0
  let isMeasured = false
  const onResponse = (ms: number) => {
    answered++
    if (isMeasured) latencies.push(ms)
  }
  const connections = Math.min(clients, MAX_CONNECTIONS)
  const all = Array.from(
    { length: connections },
    (_, i) => new GrpcConnection(leader, Math.ceil((clients - i) / connections), payload, onResponse),
  )
  try {
    await sleep(1000 * warmUp)
    const nodesCpuBefore = await readCpuMs(ports)
    const answeredBefore = answered
    isMeasured = true
    const [begun, cpuBefore] = [performance.now(), process.cpuUsage()]
    await sleep(1000 * seconds)
    isMeasured = false
    const [ms, cpu] = [performance.now() - begun, process.cpuUsage(cpuBefore)]
    signal.throwIfAborted()
    const fault = all.find((caller) => caller.fault)?.fault
    if (fault) throw fault
    const nodesCpuMs = (await readCpuMs(ports)) - nodesCpuBefore
    const done = answered
    const kept = await countKeys(leader)
    if (kept < done) throw new Error(`etcd acknowledged ${done} puts but stores only ${kept} keys`)
    return {
      perSecond: (1000 * latencies.length) / ms,
      p50: quantile(latencies, 0.5),
      clientCpuMs: (cpu.user + cpu.system) / 1000 / latencies.length,
      nodesCpuMs: nodesCpuMs / (done - answeredBefore),
    }
  } finally {
    for (const caller of all) caller.close()
  }
}

/** HTTP/2 frame types and flags. */
const [DATA, HEADERS, SETTINGS, PING, GOAWAY, WINDOW] = [0, 1, 4, 6, 7, 8] as const
const [ACK, END_STREAM, END_HEADERS] = [1, 1, 4] as const
const FRAME_HEAD = 9
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
/** The HTTP/2 flow-control window, large enough for all responses on a connection. */
const WINDOW_BYTES = 2 ** 30

function frame(type: number, flags: number, stream: number, body: Uint8Array): Buffer {
  const head = Buffer.alloc(FRAME_HEAD)
  head.writeUIntBE(body.length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, body])
}

/** Encodes a header string with a length prefix. */
const lengthPrefixed = (text: string): Buffer => Buffer.concat([Buffer.of(text.length), Buffer.from(text)])

/**
 * The headers of the first put on a connection, in HPACK. They name entries of the static table,
 * and add the other four headers to the dynamic table, to which later puts only refer.
 */
const FIRST_HEADERS = Buffer.concat([
  Buffer.of(0x83, 0x86, 0x44),
  lengthPrefixed('/etcdserverpb.KV/Put'),
  Buffer.of(0x41),
  lengthPrefixed('localhost'),
  Buffer.of(0x5f),
  lengthPrefixed('application/grpc'),
  Buffer.of(0x40),
  lengthPrefixed('te'),
  lengthPrefixed('trailers'),
])
const LATER_HEADERS = Buffer.of(0x83, 0x86, 0xc1, 0xc0, 0xbf, 0xbe)
const KEY_BYTES = 16
/** The offset of the key in the DATA frame: after the heads of frame, gRPC message and field. */
const KEY_OFFSET = FRAME_HEAD + 5 + 2

/** Encodes a protobuf field of type bytes. */
function field(number: number, bytes: Uint8Array): Buffer {
  const { length } = bytes
  const size = length < 128 ? [length] : [(length & 127) | 128, length >> 7]
  return Buffer.concat([Buffer.of((number << 3) | 2, ...size), bytes])
}

/** A gRPC connection to etcd that several clients share. */
class GrpcConnection {
  readonly #socket: Socket
  /** The two frames of a put, in which only the stream and the key change. */
  #headers = frame(HEADERS, END_HEADERS, 0, FIRST_HEADERS)
  readonly #data: Buffer
  readonly #onResponse: (ms: number) => void
  readonly #sentAt = new Map<number, number>()
  #stream = 1
  #rest: Buffer = Buffer.alloc(0)
  fault: Error | undefined

  constructor(port: number, clients: number, payload: number, onResponse: (ms: number) => void) {
    const message = Buffer.concat([field(1, randomBytes(KEY_BYTES)), field(2, randomBytes(payload))])
    const head = Buffer.alloc(5)
    head.writeUInt32BE(message.length, 1)
    this.#data = frame(DATA, END_STREAM, 0, Buffer.concat([head, message]))
    this.#onResponse = onResponse
    this.#socket = connect(port, '127.0.0.1')
    this.#socket.setNoDelay()
    this.#socket.on('data', (bytes) => this.#read(bytes))
    this.#socket.on('error', (error) => {
      this.fault = error
    })
    const room = Buffer.alloc(4)
    room.writeUInt32BE(WINDOW_BYTES)
    this.#socket.write(Buffer.concat([PREFACE, frame(SETTINGS, 0, 0, Buffer.alloc(0)), frame(WINDOW, 0, 0, room)]))
    this.#put(clients)
  }

  close(): void {
    this.#socket.destroy()
  }

  /** Sends this many puts in one write. */
  #put(count: number): void {
    const bytes = Buffer.allocUnsafe(count * (this.#headers.length + this.#data.length))
    const now = performance.now()
    let at = 0
    for (let i = 0; i < count; i++, this.#stream += 2) {
      this.#sentAt.set(this.#stream, now)
      // A random start spreads the keys over etcd's index, and the stream makes each one unique.
      this.#data.writeUInt32BE(Math.floor(Math.random() * 2 ** 32), KEY_OFFSET)
      this.#data.writeUInt32BE(this.#stream, KEY_OFFSET + 4)
      for (const part of [this.#headers, this.#data]) {
        part.writeUInt32BE(this.#stream, 5)
        at += part.copy(bytes, at)
      }
      if (this.#stream === 1) this.#headers = frame(HEADERS, END_HEADERS, 0, LATER_HEADERS)
    }
    this.#socket.write(bytes.subarray(0, at))
  }

  #read(bytes: Buffer): void {
    const all = this.#rest.length > 0 ? Buffer.concat([this.#rest, bytes]) : bytes
    let at = 0
    let finished = 0
    while (at + FRAME_HEAD <= all.length) {
      const end = at + FRAME_HEAD + all.readUIntBE(at, 3)
      if (end > all.length) break
      const [type, flags = 0, stream] = [all[at + 3], all[at + 4], all.readUInt32BE(at + 5)]
      if (type === SETTINGS && !(flags & ACK)) this.#socket.write(frame(SETTINGS, ACK, 0, Buffer.alloc(0)))
      if (type === PING && !(flags & ACK)) this.#socket.write(frame(PING, ACK, 0, all.subarray(at + FRAME_HEAD, end)))
      if (type === GOAWAY) this.fault = new Error('etcd closed a connection')
      const sentAt = this.#sentAt.get(stream)
      // Only successful puts are counted: a gRPC error response has no DATA frame.
      if (type === DATA && sentAt !== undefined) {
        this.#sentAt.delete(stream)
        this.#onResponse(performance.now() - sentAt)
      }
      if (type === HEADERS && flags & END_STREAM) {
        this.#sentAt.delete(stream)
        finished++
      }
      at = end
    }
    this.#rest = all.subarray(at)
    if (finished > 0) this.#put(finished)
  }
}
