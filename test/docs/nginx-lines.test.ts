// runs in CI
/** The lines for nginx in docs/reference/connections.md, in front of a signer whose API has TLS. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { present } from '../../src/lib/base/errors.js'
import { CALLS_PATH, HELLO } from '../../src/lib/protocol/contract/calls.js'
import { freePorts } from '../free-ports.js'
import { grantOwn, ORIGIN, startUserCluster } from '../node/api/users/user-cluster.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'

const NGINX = process.env['MUSIG_NGINX'] ?? '/usr/sbin/nginx'
const manual = readFileSync(new URL('../../docs/reference/connections.md', import.meta.url), 'utf8')
const lines = (manual.match(/^ {4}proxy_.*$/gm) ?? []).join('\n')

if (!existsSync(NGINX)) skipped(1, 'no nginx on this machine (apt-get install nginx-light)', 'nginx')
else
  test('a page’s requests and its socket reach the signer', async () => {
    const cluster = await startUserCluster(1, { isRemote: true, listedPeersOnly: true })
    const folder = mkdtempSync(join(tmpdir(), 'musig-nginx-'))
    const [port] = await freePorts(1)
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${folder};`)
    const location = `proxy_pass ${present(cluster.addresses[0], 'an address')}; ${lines}`
    writeFileSync(
      join(folder, 'nginx.conf'),
      `daemon off; master_process off; pid ${folder}/nginx.pid; events {}
      http { access_log off; ${paths.join(' ')} server { listen 127.0.0.1:${port}; location / { ${location} } } }`,
    )
    const nginx = spawn(NGINX, ['-e', join(folder, 'error.log'), '-c', join(folder, 'nginx.conf')], { stdio: 'ignore' })
    const exit = once(nginx, 'exit')
    try {
      await cluster.run(grantOwn('ann'), ['set', 'ann:name', 'Ann'])
      const credential = cluster.credentialOf('ann')
      const headers = { origin: ORIGIN, authorization: `Bearer ${credential}` }
      const read = () => fetch(`http://127.0.0.1:${port}/api/query?path=ann:name`, { headers })
      await until('nginx has started', () => read().then(Boolean, () => false))
      const response = await read()
      const body = await response.text()
      assert.match(body, '"Ann"', body)
      assert.is(response.headers.get('access-control-allow-origin'), ORIGIN)
      const protocols = ['musig', `bearer.${credential}`]
      const socket = new WebSocket(`ws://127.0.0.1:${port}${CALLS_PATH}`, protocols, { origin: ORIGIN })
      await once(socket, 'open')
      socket.send(Buffer.from(HELLO))
      assert.match(String(await once(socket, 'message')), /^0 headers/)
      socket.terminate()
    } finally {
      nginx.kill()
      await exit
      await cluster.stop()
      rmSync(folder, { recursive: true })
    }
  })

test.run()
