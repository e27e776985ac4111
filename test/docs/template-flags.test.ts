/** People copy the tutorial and the templates, so these must show that the defaults are safe. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import AccessAdd from '../../src/commands/access/add.js'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { BookingProject } from '../app/booking-project.js'

/** A token without an origin has to name its role. */
const NEEDLESS_FLAG = /--tolerance|--fanout|--listed-peers-only|--role.*--origin|--origin.*--role/

test('no flag gives the tolerance, the fanout, the role of a page’s token or listed peers', () => {
  const entries = readdirSync(join(packageFolder, 'templates/machine'), { recursive: true, withFileTypes: true })
  const templates = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
  const others = [
    ...['README.md', 'docs/tutorial.md', 'docs/operating/deployment.md'],
    ...['src/commands/machine/new.ts', 'src/commands/manifest/create.ts'],
  ].map((path) => join(packageFolder, path))
  assert.equal(
    [...templates, ...others].filter((file) => NEEDLESS_FLAG.test(readFileSync(file, 'utf8'))),
    [],
  )
})

test('git ignores the secrets that the production checklist leaves in a project', async () => {
  const secrets = [
    'customers.token',
    'web.pem',
    'bank/operator.token',
    ...['key.json', 'passphrase', 'token', 'web.pem'].map((file) => `bank/alice/${file}`),
  ]
  const shared = ['values.yaml', 'north.pub.json', 'package-lock.json']
  for (const template of ['app', 'service'] as const) {
    const project = await BookingProject.create(packageFolder, template)
    try {
      const ignored = await project.run(`git init -q && git check-ignore ${[...secrets, ...shared].join(' ')} || true`)
      assert.equal(ignored.trim().split('\n'), secrets, template)
    } finally {
      project.remove()
    }
  }
})

test('no example in the help gives a page’s token a role, with which every visitor could read everything', () => {
  assert.not.match(AccessAdd.examples.join('\n'), NEEDLESS_FLAG)
})

test.run()
