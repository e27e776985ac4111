/** Picks the application's `console.log` and its exceptions out of a signer's log. */
import { createInterface } from 'node:readline'

/** A signer logs this many exceptions of one version of the application, and then only a sample. */
const LOGGED_EXCEPTIONS = 20

/** Prints what has happened since this process started. `log` is the output of `musig cluster logs --json`. */
export function printApplicationOutput(log) {
  createInterface({ input: log }).on('line', (line) => {
    const { time, event, machine, err, failures, timer, reason } = parseRecord(line)
    if (!time || Date.parse(time) < performance.timeOrigin) return
    if (event === 'machine-output') print(machine)
    if (event === 'timer-failure') print(`The timer ${timer} is given up: ${reason}`)
    if (event === 'machine-exception') {
      print(err?.stack ?? err)
      if (failures === LOGGED_EXCEPTIONS) print('Further exceptions are left out until you change the application.')
    }
  })
}

function parseRecord(line) {
  try {
    return JSON.parse(line)
  } catch {
    // If the command fails, its error takes several lines.
    console.error(line)
    return {}
  }
}

/** The text can come from a customer, whose control characters must not reach the terminal. */
function print(text) {
  for (const line of String(text).split('\n'))
    if (!/^ +at .*node_modules\/musig-paxos\//.test(line)) console.log(`[machine] ${line.replace(/\p{Cc}/gu, ' ')}`)
}
