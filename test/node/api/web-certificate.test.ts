// runs in CI
/** Which certificate browsers get after a renewal, and what a node reports about it. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect, createServer } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { webCertificate } from '../../../src/lib/node/api/browser-tls-certificate.js'
import { usageOf, warningsOf } from '../../../src/lib/node/process/capacity-limit-warnings.js'
import { skipped } from '../../skip.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { hasOpenssl, OwnAuthority } from '../replica/sinks/own-authority.js'
import { startSigner } from '../signers-fixture.js'

type Issued = { certificate: string; key: string }

const DAY_SECONDS = 86_400
const [realDate, realClock] = [Date.now, performance.now]
const files = await clusterFiles(1, 'renewal', '127.0.0.1')
const file = join(files.folder, 'web.pem')
const ends: (() => unknown)[] = []
const serialOf = ({ certificate }: Issued) => new X509Certificate(certificate).serialNumber

/** Writes the file, and skips the time for which a node does not look at it. */
function install({ certificate, key }: Issued): void {
  writeFileSync(file, certificate + key, { mode: 0o600 })
  const earlier = performance.now.bind(performance)
  performance.now = () => earlier() + 1_001
}

async function serve(first: Issued, publicUrl?: string) {
  install(first)
  const SNICallback = webCertificate(file, () => {}, publicUrl === undefined ? undefined : new URL(publicUrl))
  const server = createServer({ SNICallback }, (socket) => socket.on('error', () => {})).listen(0, '127.0.0.1')
  ends.push(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  async function shown(servername = 'a.shop.example'): Promise<string | undefined> {
    const socket = connect({ host: '127.0.0.1', port, servername, rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    const { serialNumber } = socket.getPeerCertificate()
    socket.destroy()
    return serialNumber
  }
  return { shown, problem: () => SNICallback.report().problem }
}

test.after.each(async () => {
  for (const end of ends.splice(0)) await end()
  Date.now = realDate
  performance.now = realClock
})
test.after(() => files.remove())

test('the warning begins weeks before the end, but after the usual time for a renewal', () => {
  const warning = (lifetimeDays: number, daysLeft: number) =>
    warningsOf(
      [usageOf('web-certificate', (lifetimeDays - daysLeft) * DAY_SECONDS, lifetimeDays * DAY_SECONDS, 'X')],
      0,
    )[0]?.message
  assert.equal([warning(90, 22), warning(45, 15), warning(6, 2)], [undefined, undefined, undefined])
  assert.is(warning(90, 20), 'the web certificate is valid only until X (20 d left)')
  assert.match(warning(6, 1) ?? '', '1 d left')
})

if (!hasOpenssl()) skipped(4, 'there is no openssl on this machine', 'openssl')
else {
  const authority = new OwnAuthority()
  const HOST = 'DNS:a.shop.example'
  const [good, rsa] = [authority.certifyPeriod(-1, 90, HOST), authority.certifyKey('rsa', HOST)]
  const elsewhere = authority.certify('DNS:other.example')
  test.after(() => authority.remove())

  test('no series of faulty renewals replaces the good certificate, and each is reported', async () => {
    const faulty: [Issued, RegExp][] = [
      [{ certificate: rsa.certificate, key: good.key }, /matching private key/],
      [elsewhere, /not valid for a.shop.example/],
      [authority.certifyPeriod(-9, -1, HOST), /expired at/],
      [authority.certifyPeriod(1, 9, HOST), /not valid before/],
      [authority.certifyKey('ed25519', HOST), /RSA or ECDSA key, not ed25519/],
      [authority.certifyKey('secp256k1', HOST), /cannot use the curve secp256k1/],
    ]
    for (const publicUrl of ['https://a.shop.example:7443', 'https://0.0.0.0:7443']) {
      const { shown, problem } = await serve(good, publicUrl)
      for (const [renewal, expected] of [...faulty, ...faulty, ...faulty, ...faulty]) {
        install(renewal)
        assert.match(problem() ?? 'none', expected)
        assert.is(await shown(), serialOf(good))
      }
      install(good)
      assert.is(problem(), undefined)
    }
  })

  test('a correct renewal is used, with any type of key, fewer names, a wildcard or an earlier end', async () => {
    const { shown, problem } = await serve(authority.certifyPeriod(-1, 99, 'DNS:old.example', HOST))
    for (const renewal of [good, rsa, authority.certify('DNS:*.shop.example'), good]) {
      install(renewal)
      assert.equal([await shown(), problem()], [serialOf(renewal), undefined])
    }
    assert.is.not(await shown('old.example'), serialOf(good))
    assert.match(problem() ?? 'none', 'not valid for old.example')
    install(elsewhere)
    assert.is(await shown('other.example'), serialOf(elsewhere))
  })

  test('a renewal that comes early is used from its first day', async () => {
    const { shown, problem } = await serve(good)
    const early = authority.certifyPeriod(1, 99, HOST)
    install(early)
    assert.is(await shown(), serialOf(good))
    Date.now = () => realDate() + 2_000 * DAY_SECONDS
    assert.equal([await shown(), problem()], [serialOf(early), undefined])
  })

  test('a signer starts with an expired certificate, and has it in its status and its metrics', async () => {
    install(authority.certifyPeriod(-9, -1, HOST))
    const api = present(files.addresses[0], 'an address').replace('http:', 'https:')
    const signer = await startSigner(
      { configs: files.configs.map((one) => ({ ...one, api, webCertificate: file })) },
      0,
    )
    ends.push(() => signer.stop())
    async function ask(path: string): Promise<string> {
      const options = { rejectUnauthorized: false, agent: false, headers: { authorization: `Bearer ${TOKEN}` } }
      return text(await new Promise<IncomingMessage>((resolve) => get(new URL(path, api), options, resolve)))
    }
    const messages = warningsOf(JSON.parse(await ask('/api/status')).limits, Date.now()).map(({ message }) => message)
    assert.match(messages.join('\n'), /^the web certificate is valid only until .* UTC \(it has expired\)$/m)
    assert.match(await ask('/metrics'), /^musig_web_certificate_remaining_seconds\{.*\} -8\d{4}$/m)
  })
}

test.run()
