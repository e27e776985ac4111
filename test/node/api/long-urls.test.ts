/** The largest valid list of keys fits a request, and a larger request is told the limit. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createApiServer } from '../../../src/lib/node/api/http-server.js'
import { listen } from '../../../src/lib/node/process/bind-server.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { MAX_FILTER_TERMS } from '../../../src/lib/protocol/contract/key-filter.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { freePorts } from '../../free-ports.js'

test('a URL holds the most keys of the largest size, and a longer one gets an explanation', async () => {
  const url = new URL(`http://127.0.0.1:${await freePorts(1)}`)
  const server = createApiServer(url).on('request', (_, response) => response.end())
  await listen(server, url)
  try {
    const keys = `prefix=${'é'.repeat(LIMITS.keyBytes / 2)}&`.repeat(MAX_FILTER_TERMS)
    const cursor = '1'.repeat(API_LIMITS.reachedBytes)
    assert.is((await fetch(`${url}?${keys}after=${cursor}`, { headers: { 'last-event-id': cursor } })).status, 200)
    const refused = await fetch(`${url}?${keys}${keys}`)
    assert.is(refused.status, 431)
    assert.match(await refused.text(), /"code":"BAD_INPUT","message":"the URL and the headers have more than 49152/)
  } finally {
    server.close().closeAllConnections()
  }
})

test.run()
