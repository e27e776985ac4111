// time limit: 300 s
// runs in CI
/** Installs the Python client from the packed package, and tests it against a real cluster. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canonicalJson } from '../../src/lib/base/canonical-json.js'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import { LiveCluster } from '../commands/live-cluster.js'
import { BIN } from '../commands/musig.js'
import { isLongRun, longTest } from '../long-run.js'
import { clusterFiles } from '../node/cluster-fixture.js'
import { hasOpenssl, OwnAuthority } from '../node/replica/sinks/own-authority.js'
import { startSigner } from '../node/signers-fixture.js'
import { Project } from '../package/packed.js'
import { skipped } from '../skip.js'
import { installClient, pythonProblem } from './installed-client.js'

/** JSON that Python and JavaScript write differently by default. */
const AWKWARD_JSON = [
  '[1.0, -0.0, 1e21, 1e20, 123456789012345678901, 1e-6, 1.5e-7, 1e-10, 0.00001234, 5e-324, -1.25e300, 1e16, 0.1]',
  '{"\\uff5e": "\\ud800", "\\ud83d\\ude00": "\\u007f\\u2028\\u001f\\b/\\"", "10": null, "9": [true]}',
]

if (pythonProblem) skipped(1, pythonProblem, 'python3')
else {
  const cluster = new LiveCluster()
  let python = ''

  const unittest = async (name: string, more: object = {}) => {
    const settings = {
      folder: join(cluster.home, 'clusters', 'default'),
      musig: [process.execPath, BIN],
      canonical: AWKWARD_JSON.map((text) => [text, canonicalJson(JSON.parse(text))]),
      ...more,
    }
    const { stderr } = await promisify(execFile)(python, ['-B', '-m', 'unittest', '-v', name], {
      cwd: fileURLToPath(new URL('.', import.meta.url)),
      env: { ...process.env, MUSIG_HOME: cluster.home, TEST_SETTINGS: JSON.stringify(settings) },
      timeout: 280_000,
    })
    assert.match(stderr, /^Ran [1-9]\d* tests/m)
  }

  test.before(async () => {
    const project = new Project()
    try {
      python = await installClient(join(cluster.folder, 'venv'), join(project.installed, 'examples', 'python'))
    } finally {
      project.remove()
    }
    const n = isLongRun ? '5' : '3'
    await cluster.good(['cluster', 'up', '-n', n, '--pack', n, '--machine', 'ledger'])
  })
  test.after(() => cluster.end())

  test('the client submits, reads and subscribes, and believes no single signer', () => unittest('test_client'))

  longTest('the client survives killed, frozen and evicted signers', () => unittest('test_faults.Faults'))

  if (!hasOpenssl()) skipped(1, 'there is no openssl', 'openssl')
  else
    longTest('the client authenticates a remote signer, and presents its token', async () => {
      const files = await clusterFiles(1, 'python', '127.0.0.1', 0, { machine: 'ledger/4' })
      const authority = new OwnAuthority()
      const [access, webCertificate] = [join(files.folder, 'access.json'), join(files.folder, 'web.pem')]
      const { certificate, key } = authority.certify('DNS:localhost')
      writeFileSync(webCertificate, certificate + key, { mode: 0o600 })
      const { port } = new URL(files.addresses[0] ?? '')
      const tls = {
        port,
        manifest: join(files.folder, 'manifest.json'),
        authority: authority.root,
        submit: await addToken(access, { name: 'writer', role: 'submit' }),
        read: await addToken(access, { name: 'reader', role: 'read' }),
      }
      const api = `https://127.0.0.1:${port}`
      const signer = await startSigner(
        { configs: files.configs.map((one) => ({ ...one, api, access, webCertificate })) },
        0,
      )
      try {
        await unittest('test_faults.Tls', { tls })
      } finally {
        await signer.stop()
        files.remove()
        authority.remove()
      }
    })
}

test.run()
