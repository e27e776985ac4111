/** The parts of a PostgreSQL URL whose password or parameters contain the URL's own punctuation. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parsePostgresUrl, withParameters } from '../../../../src/lib/node/replica/sinks/postgres-url.js'

const parse = (url: string) => Object.fromEntries(parsePostgresUrl(url) ?? [])

test('a password may contain a question mark', () => {
  for (const password of ['a?b', '?', '12?x=y', 'a?user=b', 'a??b#c', 'a?b@c', '50%?']) {
    const expected = { user: 'app', password, host: 'db', port: '5', dbname: 'shop', application_name: 'a@b' }
    assert.equal(parse(`postgres://app:${password}@db:5/shop?application_name=a@b`), expected)
    assert.equal(parse(`postgres://app:${password}@db`), { user: 'app', password, host: 'db' })
  }
})

test('an at sign in a parameter does not begin the host', () => {
  assert.equal(parse('postgres://db:5?user=app@corp'), { host: 'db', port: '5', user: 'app@corp' })
  assert.equal(parse('postgres://db?typo=a@b'), { host: 'db', typo: 'a@b' })
  assert.equal(parse('postgres://app:word@db?typo=a@b'), { user: 'app', password: 'word', host: 'db', typo: 'a@b' })
})

test('replacing a parameter leaves the password as it is', () => {
  assert.is(
    withParameters('postgres://app:a?sslkey=b@db/shop?sslkey=c&options=a%20b', new Map([['sslkey', '/run/a&b']])),
    'postgres://app:a?sslkey=b@db/shop?sslkey=/run/a%26b&options=a%20b',
  )
})

test.run()
