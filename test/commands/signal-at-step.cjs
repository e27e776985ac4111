/**
 * Preloaded into a command, this sends it the signal `STOP_SIGNAL` at its step number `STOP_AT_STEP`.
 * A step is the start or the end of an HTTP request, or the moment before or after a file is replaced or removed.
 */
const { subscribe } = require('node:diagnostics_channel')
const files = require('node:fs/promises')
const { syncBuiltinESMExports } = require('node:module')

let stepsLeft = Number(process.env.STOP_AT_STEP)

function step() {
  if (stepsLeft-- === 0) process.kill(process.pid, process.env.STOP_SIGNAL)
}

for (const name of ['rename', 'rm']) {
  const original = files[name]
  files[name] = async (...args) => {
    step()
    await original(...args)
    step()
  }
}
syncBuiltinESMExports()
// The delay lets the request leave the process.
subscribe('http.client.request.start', () => setTimeout(step, 2))
subscribe('http.client.response.finish', step)
