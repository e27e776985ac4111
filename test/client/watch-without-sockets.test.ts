// runs in CI
/** Watches behind proxies that do not carry WebSockets. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import { timeoutMs } from '../node/api/users/user-cluster.js'
import type { Lies } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { errorOf, type Shop, startShop } from './customers.js'

let shop: Shop
test.before(async () => {
  shop = await startShop()
})
test.after.each(() => shop.reset())
test.after(() => shop.stop())

const PROXIES: Record<string, NonNullable<Lies['upgrade']>> = {
  'drops the upgrade': (socket) => socket.write('HTTP/1.1 200 OK\r\nmusig-version: 0\r\n\r\n'),
  'refuses the upgrade': (socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\n'),
  'closes the connection': (socket) => socket.destroy(),
  'accepts the upgrade and passes nothing on': (socket, incoming) =>
    new WebSocketServer({ noServer: true }).handleUpgrade(incoming, socket, Buffer.alloc(0), () => {}),
}

for (const [index, [name, upgrade]] of Object.entries(PROXIES).entries())
  test(`watches follow changes if a proxy ${name}`, async () => {
    for (const { lies } of shop.proxies) lies.upgrade = upgrade
    const [client, key] = [shop.connect(), `ann:${index}:a`]
    const seen = new Set<unknown>()
    await Promise.all([
      client.watch([key], ({ value }) => seen.add(value), { timeoutMs }),
      client.watchQuery<{ entries: [] }>(`ann:${index}:*`, (list) => seen.add(list?.entries.length), { timeoutMs }),
    ])
    await shop.run(['set', key, 'größer'])
    await until('both watches show the change', () => seen.has('größer') && seen.has(1))
  })

test('the refusal of a signer reaches the caller, and not that of the proxy', async () => {
  for (const { lies } of shop.proxies) lies.upgrade = (socket) => socket.end('HTTP/1.1 502 Bad Gateway\r\n\r\n')
  const watch = shop.connect().watch(['bob:name'], () => {}, { timeoutMs })
  assert.match(await errorOf(watch), /^BAD_INPUT: .*may not read “bob:name”/)
})

test.run()
