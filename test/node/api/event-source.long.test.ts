// time limit: 240 s
/** A browser's `EventSource` at a signer with TLS and tokens, across refusals and a restart. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { hasOpenssl, OwnAuthority } from '../replica/sinks/own-authority.js'
import { startSigner } from '../signers-fixture.js'

if (chromiumPath === undefined || !hasOpenssl())
  skipped(1, 'no chromium or openssl on this machine', chromiumPath ? 'openssl' : 'chromium')
else
  test('a page of another origin receives each transaction of its key once', async () => {
    const pages = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<title>a</title>'))
    await once(pages.listen(0, '127.0.0.1'), 'listening')
    const origin = `http://127.0.0.1:${(pages.address() as AddressInfo).port}`
    const files = await clusterFiles(1, 'event-source', '127.0.0.1')
    const [access, webCertificate] = [join(files.folder, 'access.json'), join(files.folder, 'web.pem')]
    const authority = new OwnAuthority()
    const { certificate, key } = authority.certify('DNS:localhost')
    writeFileSync(webCertificate, certificate + key, { mode: 0o600 })
    const token = await addToken(access, { name: 'page', role: 'read', origins: [origin], perSecond: 1 })
    const api = (files.addresses[0] ?? '').replace('http:', 'https:')
    const start = () =>
      startSigner({ configs: files.configs.map((one) => ({ ...one, api, access, webCertificate })) }, 0)
    let signer = await start()
    const put = async (id: string, content: number) => {
      const client = new Client({ addresses: [api], manifest: files.manifest, token: TOKEN })
      await client.submit(putDocument(files.manifest, id, content), { timeoutMs: 60_000 }).finally(() => client.close())
    }
    try {
      await withChromium(
        async (browser) => {
          const page = await browser.newPage()
          await page.goto(origin)
          await put('a', 1)
          // The token allows one request a second, so sources are opened until one is refused.
          await page.evaluate(`(async () => {
            const url = 'https://localhost:${new URL(api).port}/api/events?after=start&key=doc:a&access_token=${token}'
            for (globalThis.ends = []; ends.length === 0; ) {
              globalThis.source?.close()
              globalThis.seen = []
              globalThis.source = new EventSource(url)
              source.onmessage = ({ data }) => seen.push(JSON.parse(data).position['doc:a'])
              source.addEventListener('end', ({ data }) => ends.push(JSON.parse(data).message))
              await new Promise((resolve) => ['cursor', 'end'].forEach((type) => source.addEventListener(type, resolve)))
            }
          })()`)
          const hasSeen = (count: number) =>
            until(
              `${count} have arrived`,
              async () => (await page.evaluate(`seen.length >= ${count}`)) === true,
              60_000,
            )
          await hasSeen(1)
          await signer.stop()
          signer = await start()
          await put('b', 0)
          await put('a', 2)
          await put('a', 3)
          await hasSeen(3)
          assert.equal(await page.evaluate('seen'), [1, 2, 3])
          assert.match(String(await page.evaluate('ends')), /^this token is limited.*the node is stopping/)
        },
        { offline: false, flags: ['--ignore-certificate-errors'] },
      )
    } finally {
      pages.close()
      await signer.stop()
      files.remove()
      authority.remove()
    }
  })

test.run()
