// runs in CI
/** A token that is removed or restricted loses the requests that it has open. */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { toJson } from '../../../src/lib/base/codec.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { transactionCodec, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

test('subscriptions, reads and writes end with the access of their token, and other tokens keep theirs', async () => {
  // Only one of two signers runs, so nothing commits and every wait stays open.
  const files = await clusterFiles(2, 'revocations', '127.0.0.1')
  const access = join(files.folder, 'access.json')
  const api = (files.addresses[0] ?? '').replace('http:', 'https:')
  const removed = await addToken(access, { name: 'removed', role: 'read' })
  const demoted = await addToken(access, { name: 'demoted', role: 'submit', perSecond: 1000 })
  const signer = await startSigner({ configs: files.configs.map((config) => ({ ...config, api, access })) }, 0)
  const optionsFor = (token: string) => ({
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    rejectUnauthorized: false,
  })
  const call = async (token: string, path: string, body?: unknown) => {
    const sent = request(new URL(path, api), { ...optionsFor(token), agent: false, method: body ? 'POST' : 'GET' })
    const [response] = await once(sent.end(JSON.stringify(body)), 'response')
    return { status: response.statusCode, ...JSON.parse(await text(response)).error }
  }
  const subscribe = async (token: string) => {
    const socket = new WebSocket(`${api.replace('https:', 'wss:')}/api/subscribe`, optionsFor(token))
    await once(socket, 'open')
    return socket
  }
  try {
    const transaction = putDocument(files.manifest, 'a', 1)
    const path = `/api/transactions/${transactionId(files.manifest.clusterId, transaction)}`
    const write = call(demoted, '/api/transactions?timeoutMs=30000', {
      transaction: toJson(transactionCodec, transaction),
    })
    await until('the transaction waits', async () => (await call(TOKEN, path)).status === 200)
    const reads = [`${path}?`, '/api/query?path=doc:a&fresh&'].map((read) => call(removed, `${read}timeoutMs=30000`))
    const [lost, kept] = [await subscribe(removed), await subscribe(demoted)]
    const closed = once(lost, 'close', { signal: AbortSignal.timeout(30_000) })
    const getEvents = async (token: string) => {
      const sent = request(`${api}/api/events?access_token=${token}`, { rejectUnauthorized: false, agent: false })
      return (await once(sent.end(), 'response'))[0]
    }
    const events = await getEvents(removed)
    assert.is(events.statusCode, 200)
    for (const token of [demoted, TOKEN])
      assert.match(await text(await getEvents(token)), /accepts only the role “read”/)
    assert.is((await call('', `/api/status?access_token=${removed}`)).status, 401)

    const { tokens } = JSON.parse(readFileSync(access, 'utf8'))
    writeFileSync(access, JSON.stringify({ schema: 1, tokens: [{ ...tokens[1], role: 'read' }] }))
    assert.match((await closed).join(' '), /^1008 this token is unknown/)
    assert.match(await text(events), /event: end\ndata: \{"reason":"revoked","message":"this token is unknown/)
    for (const read of reads) assert.is((await read).status, 401)
    const { status, message } = await write
    assert.is(status, 503)
    assert.match(message, /this token has the role “read”/)
    assert.is(kept.readyState, WebSocket.OPEN)
  } finally {
    await signer.stop()
    files.remove()
  }
})

test.run()
