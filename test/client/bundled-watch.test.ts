// runs in CI
/** A watch in a Node.js program whose bundler has broken the package `ws`. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import { buildSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HEARTBEAT } from '../../src/lib/protocol/contract/watch.js'
import { packageFolder } from '../../src/lib/system/package-folder.js'

const PROGRAM = `import { WatchTransport } from './src/lib/client/watching/watch-transport.js'
const end = (text) => process.stdout.write(text, () => process.exit())
const target = { url: new URL(process.argv[2]), maxMessageBytes: 1000 }
new WatchTransport().open(target, { opened() {}, received: end, closed: end })`

test('a watch uses an event stream if WebSockets cannot be loaded', async () => {
  // In an ES module from esbuild, the package throws at its first `require`.
  const stdin = { contents: PROGRAM, resolveDir: packageFolder }
  const { outputFiles } = buildSync({ stdin, bundle: true, platform: 'node', format: 'esm', write: false })
  const server = createServer((_, response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write(`data: ${HEARTBEAT}\n\n`),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '-', url], { timeout: 30_000 })
  running.child.stdin?.end(outputFiles[0]?.text)
  const { stdout } = await running.finally(() => server.close())
  assert.is(stdout, HEARTBEAT)
})

test.run()
