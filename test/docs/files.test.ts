/**
 * docs/reference/files.md documents every file of a cluster and its signers, every field of those
 * files, and every environment variable.
 */
// time limit: 300 s
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../commands/live-cluster.js'
import { isLongRun, longTest } from '../long-run.js'
import { pageOf, rowsOf } from './rows.js'

const page = pageOf('reference/files.md')
const rows = rowsOf(page)

test('every environment variable that the sources read is documented', () => {
  const root = fileURLToPath(new URL('../../src', import.meta.url))
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))
  const read = new Set(
    files.flatMap((file) => {
      const source = readFileSync(join(root, file), 'utf8')
      return [...source.matchAll(/process\.env(?:\[')?\.?([A-Z][A-Z0-9_]+)|\benv: '([A-Z0-9_]+)'/g)].map(
        ([, direct, flag]) => direct ?? flag ?? '',
      )
    }),
  )
  // oclif reads this variable, and the build sets it.
  read.delete('OCLIF_SKIP_NEW_VERSION_CHECK')
  assert.ok(read.size >= 8, `${read.size} found`)
  for (const name of read)
    assert.ok(
      rows.has(name),
      `docs/reference/files.md, “Environment variables”, needs a row: | \`${name}\` | WHAT IT DOES |`,
    )
})

const cluster = new LiveCluster()
const folder = join(cluster.home, 'clusters', 'default')
test.before(async () => {
  if (!isLongRun) return
  await cluster.good(['cluster', 'up', '-n', '4', '--pack', '4', '--peers', '1'])
  await cluster.good(['tx', 'open', 'alice', '1'])
  await cluster.good(['cluster', 'renew', '--retention', '1d'])
  const tokenFile = join(cluster.folder, 'page.token')
  await cluster.good(['access', 'add', 'page', '--file', join(folder, 'access.json'), '--out', tokenFile])
  await cluster.good(['cluster', 'partition', '0-1/2-3'])
  const passphrase = cluster.file('passphrase', 'a long passphrase')
  await cluster.good(['keys', 'gen', '--name', 'mine', '--kind', 'client', '--passphrase-file', passphrase])
  await cluster.good(['keys', 'gen', '--name', 'unattended', '--kind', 'client'])
})
test.after(() => (isLongRun ? cluster.end() : cluster.remove()))

/** The documented paths in the home folder and in a store, as patterns. */
function patterns(): RegExp[] {
  const paths = [...rows.keys()].filter(
    (name) =>
      name.includes('/') ||
      [
        'head',
        'outlines-N',
        'offsets-N',
        'candidate-N',
        'checkpoint',
        'indexes',
        'first-store',
        'base',
        'owner',
        'signer.pid',
        'history-heads',
      ].includes(name),
  )
  const store = 'clusters/NAME/signers/I/store/'
  const whole = paths
    .filter((path) => path !== store)
    .map((path) => (/^(keys|passphrases|clusters)\//.test(path) ? path : store + path))
  return whole.map((path) => {
    const words = path
      .replaceAll('.', '\\.')
      .replace('NAME', '[A-Za-z0-9-]+')
      .replace(/-N$/, '-\\d+')
      .replace('manifest-E', 'manifest-\\d+')
      .replace('FILE', '[^/]+')
      .replace('/I/', '/\\d+/')
      .replace('/P\\.', '/(\\d+(-\\d+)?|peer-\\d+)\\.')
      .replace('CLUSTER', '[0-9a-f]{8}')
    return new RegExp(`^${path.endsWith('/') ? `${words}.+` : words}$`)
  })
}

longTest('every file in the home folder of a running cluster is documented', () => {
  const known = patterns()
  const files = readdirSync(cluster.home, { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile() && entry.name !== '.gitignore',
  )
  assert.ok(files.length > 20)
  for (const entry of files) {
    const path = relative(cluster.home, join(entry.parentPath, entry.name))
    assert.ok(
      known.some((pattern) => pattern.test(path)),
      `docs/reference/files.md, “The home directory”, needs a row: | \`${path}\` | WHAT IT IS |`,
    )
  }
  const seen = (pattern: RegExp) =>
    files.some((entry) => pattern.test(relative(cluster.home, join(entry.parentPath, entry.name))))
  const absent = known.filter((pattern) => !seen(pattern)).map(String)
  // These files exist only sometimes: a lock during a command, an old log after 32 MiB, evidence
  // after a Byzantine fault, a state machine that is not built in, a genesis state, the records
  // of imports, and a checkpoint, its indexes or a base after many transactions.
  assert.equal(
    absent.filter(
      (pattern) => !/lock|old|evidence|machine|genesis|imports|candidate|checkpoint|indexes|base/.test(pattern),
    ),
    [],
    'the page has files that there are not',
  )
})

/**
 * The names of all fields of a document, except the entries of path lists and of records keyed by
 * name.
 */
function fieldsOf(document: unknown): string[] {
  if (Array.isArray(document)) return fieldsOf(document[0])
  if (typeof document !== 'object' || document === null) return []
  return Object.entries(document).flatMap(([name, value]) => [name, ...fieldsOf(value)])
}

for (const [file, title] of [
  ['manifest.json', 'manifest.json'],
  ['cluster.json', 'cluster.json'],
  ['addresses.json', 'addresses.json'],
  ['client.json', 'Key files'],
  ['processes/0-3.json', 'Several signers in one process'],
  ['processes/peer-0.json', "A peer's process"],
] as const) {
  longTest(`every field of ${file} is documented`, () => {
    const section = page.split(`### ${title}\n`)[1]?.split('\n#')[0] ?? ''
    const fields = fieldsOf(JSON.parse(readFileSync(join(folder, file), 'utf8')))
    assert.ok(fields.length > 0)
    for (const field of fields) {
      const isTold = new RegExp(`[\`"]${field}[\`"]`).test(section)
      assert.ok(isTold, `docs/reference/files.md, “${title}”, needs the field \`${field}\` of ${file}`)
    }
  })
}

test.run()
