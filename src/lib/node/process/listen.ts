/** Listens on an address, and writes the file that names the process. */
import { writeFileSync } from 'node:fs'
import type { Server } from 'node:http'
import type { ListenOptions } from 'node:net'
import { MusigError } from '../../base/errors.js'
import type { LinkServer } from '../links/transport-options.js'

/** The usual ports of addresses that name none. */
const PORTS: Readonly<Record<string, number>> = { 'http:': 80, 'ws:': 80, 'https:': 443, 'wss:': 443 }
/** The errors of an address that this machine does not have, or does not know yet. */
const ELSEWHERE = ['EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN']

/**
 * Resolves when `server` listens at `url`. Behind a router, in a container and in a cloud an
 * address over TLS leads to this machine without being its own: then it listens at all that the
 * machine has, and the result is false. Errors: `BUSY` if another process listens there,
 * `BAD_INPUT`.
 */
export async function listen(server: Server | LinkServer, url: URL): Promise<boolean> {
  const place = { port: Number(url.port || PORTS[url.protocol]), backlog: 1024 }
  try {
    await listenAt(server, { ...place, host: url.hostname.replace(/^\[|\]$/g, '') })
    return true
  } catch (error) {
    const code = codeOf(error)
    if (!ELSEWHERE.includes(code) || !['wss:', 'https:'].includes(url.protocol)) throw refusal(url, code, error)
  }
  try {
    await listenAt(server, place)
    return false
  } catch (error) {
    throw refusal(url, codeOf(error), error)
  }
}

function listenAt(server: Server | LinkServer, options: ListenOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(options, resolve)
  })
}

function refusal({ hostname, port, host }: URL, code: string, cause: unknown): MusigError {
  return code === 'EADDRINUSE'
    ? new MusigError('BUSY', `port ${port} on ${hostname} is in use by another process`, { cause })
    : new MusigError('BAD_INPUT', `cannot listen on ${host}: ${code}`, { cause })
}

function codeOf(error: unknown): string {
  return error instanceof Error ? ((error as NodeJS.ErrnoException).code ?? error.message) : String(error)
}

/** Writes the file that names this process and its address: `{pid, startedAt, url}`. */
export function writePidFile(path: string, url: URL): void {
  writeFileSync(path, `${JSON.stringify({ pid: process.pid, startedAt: Date.now(), url: url.origin })}\n`, {
    mode: 0o600,
  })
}
