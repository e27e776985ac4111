/** The server of `north` as a process. It sends its port, and answers each message with its peak memory in MiB. */
import { serve } from '@hono/node-server'
import pg from 'pg'
import { folderStore, Issuer, postgresStore } from '../../../src/app-login.js'

const { cluster, token, secretKey, signedInAtMs, place, replaces } = JSON.parse(`${process.env['SETTINGS']}`)
const store = place.startsWith('postgres')
  ? postgresStore(new pg.Pool({ connectionString: place }))
  : folderStore(place)
const sealed = { store, replaces, onWarning() {}, accountBytes: 70 * 2 ** 20 }
const issuer = new Issuer({ cluster, name: 'north', secretKey: Buffer.from(secretKey), token, sealed })

async function fetch(request: Request): Promise<Response> {
  const [, kind, user = ''] = new URL(request.url).pathname.split('/')
  return kind === 'pseudonym'
    ? new Response(await issuer.pseudonymOf(user))
    : issuer.respond(request, { user, signedInAtMs })
}

await issuer.sealed.sync()
serve({ fetch, port: 0, hostname: '127.0.0.1' }, ({ port }) => process.send?.(port))
// The system's own record of the peak begins with the size of the parent process.
let peakBytes = 0
setInterval(() => {
  peakBytes = Math.max(peakBytes, process.memoryUsage.rss())
}, 10)
process.on('message', () => process.send?.(Math.round(peakBytes / 2 ** 20)))
process.on('disconnect', () => process.exit())
