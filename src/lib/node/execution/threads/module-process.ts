/**
 * The entry point of the process in which a module runs outside the sandbox. A fatal error of V8
 * ends all threads of a process, so a thread would not protect the node (decision 0018).
 */
import { writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { mapMemory } from '../../../system/process-memory.js'
import { CallServer } from './call-server.js'
import { encodeMessage, MODULE_FD, readMessages } from './module-pipes.js'
import { type CallRequest, MEMORY_BYTES, type ProcessData } from './thread-protocol.js'

// A service manager signals all processes at once, but the node needs this one until it stops.
process.on('SIGTERM', () => {})

let server: CallServer | undefined
readMessages<ProcessData | CallRequest>(new Socket({ fd: MODULE_FD.requests }), (message) => {
  if ('type' in message) return server?.call(message)
  process.argv.push(...message.argv)
  // Writes block, so that a report arrives even if the module then hangs or exits.
  server = new CallServer(message, mapMemory(MODULE_FD.memory, MEMORY_BYTES), (report) =>
    writeFileSync(MODULE_FD.reports, encodeMessage(report)),
  )
})
