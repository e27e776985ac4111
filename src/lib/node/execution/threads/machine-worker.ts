/**
 * The entry point of a machine thread. It serves its owner's calls, or relays them to the process
 * of a module. `machine-thread.ts` is the other side, and enforces the time limits.
 */
import type { Duplex } from 'node:stream'
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { commandOf } from '../../../system/worker-threads.js'
import { CallServer } from './call-server.js'
import { MachineOutput } from './machine-output.js'
import { encodeMessage, MODULE_FD, readMessages } from './module-pipes.js'
import {
  type FetchedValue,
  type ProcessData,
  type Report,
  ReportSignal,
  type Request,
  type ThreadData,
} from './thread-protocol.js'
import { WatchedProcess } from './watched-process.js'

const { port, memory, reports, ...data } = workerData as ThreadData
const signal = new ReportSignal(reports)

function send(report: Report): void {
  port.postMessage(report)
  if (report.type === 'result' || report.type === 'error' || report.type === 'ended') signal.announce()
}

/** A pool makes one call at a time, so the next message is the value. */
function fetchValue(key: string): string | undefined {
  const seen = signal.count
  send({ type: 'fetch', key })
  while (signal.count === seen) signal.wait(seen, Number.POSITIVE_INFINITY)
  const response = receiveMessageOnPort(port)?.message as FetchedValue | Request | undefined
  // The application could catch an error, and this node alone would then have another receipt.
  return response?.type === 'value' ? response.value : process.exit(1)
}

function startModuleProcess(memoryFd: number): Pick<CallServer, 'call' | 'stop'> {
  const output = new MachineOutput((line) => send({ type: 'output', line }))
  const watched = new WatchedProcess(
    data.code,
    { command: commandOf('module-process'), descriptors: ['pipe', 'pipe', memoryFd] },
    output,
    (reason) => send({ type: 'ended', reason }),
  )
  const pipe = (fd: number) => watched.child.stdio[fd] as Duplex
  const write = (message: object) => void pipe(MODULE_FD.requests).write(encodeMessage(message))
  watched.child.stdout?.setEncoding('utf8').on('data', (text: string) => output.write(text))
  readMessages(pipe(MODULE_FD.reports), send)
  write({ ...data, argv: process.argv.slice(2) } satisfies ProcessData)
  return { call: write, stop: () => watched.stop() }
}

const server = typeof memory === 'number' ? startModuleProcess(memory) : new CallServer(data, memory, send, fetchValue)
port.on('message', (request: Request) => {
  if (request.type === 'call') server.call(request)
  else void server.stop().then(() => process.exit())
})
