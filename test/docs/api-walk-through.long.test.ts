// time limit: 600 s
/** The commands of the walk-through with curl and of docs/api.md do what the pages say. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'
import { blocksOf, pageText, runShell, succeeds } from './shell-examples.js'

const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))
const MUSIG = `musig() {
  '${process.execPath}' '${BIN}' "$@"
}
trap 'kill $(jobs -p) 2>/dev/null || true
  for name in $(ls "$MUSIG_HOME/clusters"); do musig cluster rm --cluster $name; done' EXIT
`

if (!succeeds('type curl jq xxd && openssl version | grep -q "^OpenSSL [3-9]"'))
  skipped(1, 'curl, jq, xxd or OpenSSL 3 is missing (apt-get install curl jq xxd openssl)', 'openssl')
else
  test('curl submits a signed transaction, reads, follows a stream across a restart and gets a proof', () => {
    const sections = (pageText('reference/client-walk-throughs.md') + pageText('api.md')).split(/^## /m)
    const walkThrough = sections.find((section) => section.startsWith('Walk-through with curl')) ?? ''
    const others = sections.filter((section) => !section.startsWith('Walk-through'))
    const folder = mkdtempSync(join(tmpdir(), 'musig-api-'))
    try {
      const commands = blocksOf([walkThrough, ...others].join(''), 'sh').join('')
      const output = runShell(MUSIG + commands, folder, { HOME: folder })
      assert.match(output, /^10\n\{\n {2}"client": "[0-9a-f]{64}",\n {2}"json": \{\n {4}"amount": 10,/m)
      assert.match(output, /^ {2}"time": \d{10},$/m)
      assert.ok(output.includes(`}\n${blocksOf(walkThrough, 'text').join('')}`), output)
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  })

test.run()
