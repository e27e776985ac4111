// runs in CI
/** A rejected upgrade request does not crash the signer, and its connection is not kept open. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createLinkServer } from '../../../src/lib/node/links/link-tls.js'
import { linkCertificate } from '../../../src/lib/system/tls/link-certificate.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'
import { type ClusterFiles, clusterFiles } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const uncaught: string[] = []
const note = (error: Error) => uncaught.push(error.message)
test.before.each(() => {
  uncaught.length = 0
  process.on('uncaughtException', note)
})
test.after.each(() => {
  process.off('uncaughtException', note)
})

function upgrade(port: string): string {
  return `GET /nothing HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`
}

async function withSigner(tlsHost: string | undefined, work: (files: ClusterFiles) => Promise<void>): Promise<void> {
  const files = await clusterFiles(1, 'upgrades', tlsHost)
  const signer = await startSigner(files, 0)
  try {
    await work(files)
  } finally {
    await signer.stop()
    files.remove()
  }
}

test('the API: a client that resets its connection does not crash the signer', () =>
  withSigner(undefined, async ({ addresses }) => {
    const { port } = new URL(addresses[0] ?? '')
    for (let i = 0; i < 50; i++) {
      const socket = connect(Number(port), '127.0.0.1')
      socket.on('error', () => {})
      socket.write(upgrade(port), () => socket.resetAndDestroy())
      await new Promise((resolve) => socket.on('close', resolve))
    }
    await sleep(100)
    assert.equal(uncaught, [])
  }))

test('the API: a client that never closes its half is cut off', () =>
  withSigner(undefined, async ({ addresses }) => {
    const { port } = new URL(addresses[0] ?? '')
    const socket = connect({ port: Number(port), host: '127.0.0.1', allowHalfOpen: true })
    let ended = false
    socket.on('error', () => {
      ended = true
    })
    socket.resume()
    socket.write(upgrade(port))
    await new Promise((resolve) => socket.on('end', resolve))
    // Once the other end has closed, a write causes a reset.
    for (let i = 0; i < 50 && !ended; i++) {
      await sleep(200)
      socket.write('x')
    }
    assert.ok(ended, 'the signer still holds the connection')
    socket.destroy()
  }))

test('the TLS link port: a request for another path does not crash the signer, and its connection is closed', () =>
  withSigner('127.0.0.1', async ({ configs }) => {
    const [{ url }] = JSON.parse(readFileSync(configs[0]?.addresses ?? '', 'utf8'))
    const { port } = new URL(url)
    const stranger = (raw: Socket) => {
      const secure = connectTls({
        socket: raw,
        rejectUnauthorized: false,
        ...linkCertificate(Uint8Array.from(randomBytes(32))),
      })
      for (const socket of [raw, secure]) socket.on('error', () => {})
      secure.resume()
      secure.write(upgrade(port))
      return secure
    }
    const patient = stranger(connect(Number(port), '127.0.0.1'))
    const closed = new Promise<string>((resolve) => patient.on('close', () => resolve('closed')))
    for (let i = 0; i < 5; i++) {
      // Use a proxy, because a TLS socket cannot reset its own connection.
      const between = createServer((near) => {
        const far = connect(Number(port), '127.0.0.1')
        for (const socket of [near, far]) socket.on('error', () => {})
        near.pipe(far).pipe(near)
        setTimeout(() => far.resetAndDestroy(), 200)
      })
      await new Promise<void>((resolve) => between.listen(0, '127.0.0.1', resolve))
      const secure = stranger(connect((between.address() as AddressInfo).port, '127.0.0.1'))
      await sleep(300)
      secure.destroy()
      between.close()
    }
    assert.equal(uncaught, [])
    assert.is(await Promise.race([closed, sleep(60_000, 'kept', { ref: false })]), 'closed')
  }))

test('the TLS link port: a request that arrives after the transport has stopped is closed', async () => {
  const { manifest } = new SmallCluster({ n: 1 })
  const server = createLinkServer({ self: 0, manifest, linkSecretKey: Uint8Array.from(randomBytes(32)) })
  // A further `upgrade` listener would stand for a transport.
  const upgraded = new Promise<Socket>((resolve) => server.once('secureConnection', resolve))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const certificate = linkCertificate(Uint8Array.from(randomBytes(32)))
  const secure = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false, ...certificate })
  secure.on('error', () => {})
  secure.write(upgrade(`${port}`).replace('/nothing', '/peer'))
  const accepted = await upgraded
  while (!accepted.destroyed && accepted.bytesRead === 0) await sleep(10)
  const wasClosed = accepted.destroyed
  for (const socket of [secure, accepted]) socket.destroy()
  server.close()
  assert.ok(wasClosed, 'the signer still holds the connection')
})

test.run()
