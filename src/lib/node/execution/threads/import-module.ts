/** Imports a user's module into a machine thread. */
import { resolve } from 'node:path'
import { threadId } from 'node:worker_threads'
import { shorten } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { messageOf } from '../../../protocol/machines/untrusted-calls.js'
import { watchAsynchronousWork } from '../keyed/unfinished-work.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineOutput } from './machine-output.js'

/**
 * Imports a module from its content, as a data URL. This guarantees that the code that runs matches
 * the digest, and that it can import only Node's built-in modules.
 */
export function importModule({ file, content, clockShiftMs }: MachineCode): Promise<Record<string, unknown>> {
  if (clockShiftMs) shiftClock(clockShiftMs)
  watchAsynchronousWork(Buffer.from(content))
  const named = Buffer.concat([content, Buffer.from(`\n//# sourceURL=${encodeURI(resolve(file))}?${threadId}\n`)])
  const url = `data:text/javascript;base64,${named.toString('base64')}`
  return import(url)
}

function shiftClock(shiftMs: number): void {
  const { now } = Date
  Date.now = () => now() + shiftMs
  globalThis.Date = new Proxy(Date, {
    apply: () => String(new Date()),
    construct: (target, args, derived) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], derived),
  })
  Date.prototype.constructor = Date
}

/** Sends everything that this thread writes to stdout and stderr to `output` instead. */
export function captureOutput(output: MachineOutput): void {
  for (const stream of [process.stdout, process.stderr])
    stream.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
      output.write(typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString())
      const done = rest.at(-1)
      if (typeof done === 'function') process.nextTick(done)
      return true
    }
}

/** The error for a file whose code threw while it was loaded. */
export function loadError(file: string, error: unknown): MusigError {
  return new MusigError('BAD_INPUT', `cannot load a state machine from ${file}: ${reasonOf(error, file)}`)
}

function reasonOf(error: unknown, file: string): string {
  const message = messageOf(error)
  if (/protocol 'musig:'|module 'musig:/.test(message))
    return 'to run in the sandbox, it must have import "musig:sandbox" once, as its first statement'
  const imported = /^could not load module '([^']{1,200})'/.exec(message)?.[1]
  if (imported !== undefined)
    return `it imports “${imported}”, but the sandbox has no modules, not even those of Node; bundle it into one file with esbuild --bundle --format=esm --platform=neutral`
  const specifier = /Failed to resolve module specifier "([^"]{1,200})"/.exec(message)?.[1]
  if (specifier !== undefined)
    return `it imports “${specifier}”, but the manifest’s digest covers only one file: bundle it (npx esbuild ${file} --bundle --format=esm --platform=node)`
  if (error instanceof SyntaxError) return `${message} (node --check ${file} may show where)`
  const line = error instanceof Error ? /[ (]application\.js:(\d+)/.exec(error.stack ?? '')?.[1] : undefined
  return `${shorten(message, 200)}${line ? ` (line ${line})` : ''}`
}
