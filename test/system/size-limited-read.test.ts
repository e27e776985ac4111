/** Readers of files stop at their size limit, also where the size is not known in advance. */
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readToken, watchCluster } from '../../src/lib/client/platform/cluster-file.js'
import { readAccess } from '../../src/lib/node/api/access/token-file.js'
import { webCertificate } from '../../src/lib/node/api/browser-tls-certificate.js'
import { readJsonFile } from '../../src/lib/node/process/config-files.js'
import { MAX_FILE_BYTES, readLimited, readLimitedSync } from '../../src/lib/system/size-limited-read.js'
import { readJson } from '../../src/lib/tools/cluster/cluster-folder.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-limited-'))
const file = join(folder, 'file')
test.after(() => rmSync(folder, { recursive: true, force: true }))

const outcomeOf = (read: () => unknown): Promise<string> => Promise.resolve().then(read).then(String, String)

test('a file of exactly the limit is read, and a larger or endless one is not', async () => {
  const text = 'abc'.repeat(50_000)
  writeFileSync(file, text)
  for (const read of [readLimited, readLimitedSync]) {
    assert.is(await outcomeOf(() => read(file, text.length)), text)
    assert.match(await outcomeOf(() => read(file, text.length - 1)), /larger than 149999 bytes/)
    assert.match(await outcomeOf(() => read('/dev/zero', 10)), /larger than 10 bytes/)
  }
})

test('the readers of configuration files name the file and the limit', async () => {
  truncateSync(file, MAX_FILE_BYTES + 1)
  for (const read of [
    readJsonFile,
    watchCluster,
    readToken,
    readAccess,
    (path: string) => readJson(path, () => undefined),
    (path: string) => webCertificate(path, () => {}),
  ])
    assert.match(await outcomeOf(() => read(file)), /^MusigError: .*\/file\b.* larger than 67108864 bytes$/)
})

test.run()
