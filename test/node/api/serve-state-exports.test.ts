// runs in CI
/** An export costs a node bounded resources, needs no quorum, and needs the role `operate`. */
import { once } from 'node:events'
import { createServer, get, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { StateExports } from '../../../src/lib/node/api/reads/serve-state-exports.js'
import { API_LIMITS } from '../../../src/lib/node/api/request-validation.js'
import type { OpenState } from '../../../src/lib/protocol/contract/state-export.js'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { until } from '../../until.js'
import { clusterFiles } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const MIB = 1024 * 1024
const ID = '00'.repeat(32)

/** Serves exports of a state that never ends, and counts what they use. */
async function endlessExports(stallMs: number) {
  const used = { open: 0, bytes: 0 }
  async function* entries() {
    for (let i = 0; ; i++, used.bytes += MIB / 8) yield [[`key:${1e9 + i}`, `"${'x'.repeat(MIB / 8)}"`] as const]
  }
  const source = { cluster: 'test', clusterId: ID, epoch: 0, batches: 0, transactions: 0, isCurrent: true }
  const capture = async (): Promise<OpenState> => {
    used.open++
    const close = async () => void used.open--
    return { header: { machine: `sha256:${ID}/keyed`, digest: ID, source }, type: 'entries', entries: entries(), close }
  }
  const exports = new StateExports({ authorize: () => {}, capture, codeOf: async () => undefined, stallMs })
  const server = createServer((request, response) =>
    exports
      .respondTo(request)
      .send(response)
      .catch(({ code }) => response.writeHead(503, { code }).end()),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const open = async () => {
    const [response] = (await once(get(url, { agent: false }), 'response')) as [IncomingMessage]
    return response.on('error', () => {})
  }
  const close = () => {
    server.close()
    server.closeAllConnections()
  }
  return { used, exports, url, open, close }
}

test('a reader that stops reading gets little of the state, and is disconnected', async () => {
  const { used, open, close } = await endlessExports(200)
  try {
    await open()
    await until('the state is released', () => used.open === 0)
    assert.ok(used.bytes < 64 * MIB, `${used.bytes} bytes were read from the state`)
  } finally {
    close()
  }
})

test('the number of exports is limited, and a vanished reader or a stop ends one', async () => {
  const { used, exports, open, close } = await endlessExports(600_000)
  try {
    const readers = await Promise.all(Array.from({ length: API_LIMITS.exports }, open))
    assert.is((await open()).headers['code'], 'BUSY')
    readers[0]?.destroy()
    await until('one state is released', () => used.open < API_LIMITS.exports)
    assert.is((await open()).statusCode, 200)
    exports.close()
    await until('all states are released', () => used.open === 0)
  } finally {
    close()
  }
})

test('the client reports a node that stops during an export', async () => {
  const { exports, url, close } = await endlessExports(600_000)
  const client = new Client({ addresses: [url], verify: false })
  try {
    const state = await client.exportState()
    if (state.type === 'entries') for await (const _ of state.entries) exports.close()
    assert.unreachable()
  } catch (error) {
    assert.match(String(error), /connection was lost during the export/)
  } finally {
    client.close()
    close()
  }
})

test('a remote signer without a quorum exports to an operator, and to no other role', async () => {
  const files = await clusterFiles(5, 'exports', '127.0.0.1')
  const access = join(files.folder, 'access.json')
  const addresses = files.addresses.map((address) => address.replace('http:', 'https:'))
  const tokens = new Map<string, string>()
  for (const role of ['read', 'submit', 'operate'] as const)
    tokens.set(role, await addToken(access, { name: role, role }))
  const signer = await startSigner({ configs: files.configs.map((one) => ({ ...one, api: addresses[0], access })) }, 0)
  const exportAs = (role: string) => {
    const client = new Client({ addresses, manifest: files.manifest, token: tokens.get(role) })
    return client.exportState({ from: 0 }).finally(() => client.close())
  }
  try {
    for (const role of ['read', 'submit']) assert.match(await exportAs(role).then(String, String), /role “operate”/)
    const { header } = await exportAs('operate')
    assert.is(header.digest, toHex(machineByName(files.manifest.machine).digest()))
    assert.is(header.source.isCurrent, false)
  } finally {
    await signer.stop()
    files.remove()
  }
})

test.run()
