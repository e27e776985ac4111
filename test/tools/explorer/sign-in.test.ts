// runs in CI
/** A browser must send the explorer's cookie to no path that another user of the machine can guess. */
import type { IncomingMessage } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Visitors } from '../../../src/lib/tools/explorer/sign-in.js'

function requestWith(headers: object): IncomingMessage {
  return { headers, socket: {} } as IncomingMessage
}

test('the cookie is sent and accepted only below a path that each start chooses anew', () => {
  const [visitors, later] = [new Visitors(), new Visitors()]
  const signIn = (at: Visitors) => at.signIn(requestWith({ authorization: `Bearer ${at.secret}` }))
  const { body: base, headers } = signIn(visitors)
  const [cookie, path] = String(headers['set-cookie']).split('; ')
  assert.match(base, /^\/~[0-9a-f]{32}$/)
  assert.is(path, `Path=${base}/`)
  assert.equal(
    [base, '', signIn(later).body].map((given) => visitors.mayRead(requestWith({ cookie }), given)),
    [true, false, false],
  )
})

test('what a browser has kept from an explorer opens no later one', () => {
  const [ended, later] = [new Visitors(), new Visitors()]
  const authorization = `Bearer ${ended.secret}`
  const { body: base, headers } = ended.signIn(requestWith({ authorization }))
  const kept = requestWith({ authorization, cookie: String(headers['set-cookie']).split('; ')[0] })
  const laterBase = later.signIn(requestWith({ authorization: `Bearer ${later.secret}` })).body
  assert.not.ok([base, laterBase].some((given) => later.mayRead(kept, given)))
  assert.throws(() => later.checkSecret(kept), /changes at each start/)
})

test.run()
