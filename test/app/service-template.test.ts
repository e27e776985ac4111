// runs in CI
// time limit: 400 s
/** The template `service`: its own tests, and the commands of its README under `npm run dev`. */

import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { BIN } from '../commands/musig.js'
import { freePorts } from '../free-ports.js'
import { until } from '../until.js'
import { BookingProject } from './booking-project.js'
import { endProcess } from './booking-service.js'

const PATIENCE_MS = 120_000
const project = await BookingProject.create(packageFolder, 'service')
const ports = await freePorts(20)
const port = present(
  ports.find((first) => ports.includes(first + 1)),
  'two consecutive ports',
)
let dev: ChildProcess | undefined

async function startDev(): Promise<void> {
  let output = ''
  dev = spawn(process.execPath, ['dev.js'], { cwd: project.folder, env: { ...project.env, PORT: `${port}` } })
  for (const stream of [dev.stdout, dev.stderr]) stream?.on('data', (text) => (output += text))
  const hasStarted = () => ['north', 'south'].every((name) => output.includes(`${name} is at`))
  await until(() => `the back ends have started: ${output}`, hasStarted, PATIENCE_MS)
}

/** Runs the README's call of curl with this number. */
async function curl(number: number): Promise<Record<string, unknown>> {
  const [secret, ...calls] = project.read('README.md').match(/^(AUTH=|curl ).*$/gm) ?? []
  const call = present(calls[number], 'a call').replace(/:808(\d)/, (_port, offset) => `:${port + Number(offset)}`)
  return JSON.parse(await project.run(`${secret}\n${call}`))
}

test.after(async () => {
  if (dev) await endProcess(dev)
  project.remove()
})

test('the project checks its types, builds and passes its tests, with the packages that we test', async () => {
  const own = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).devDependencies
  for (const [name, range] of Object.entries(project.dependencies))
    if (name !== 'musig-paxos' && name !== '@types/node') assert.is(range, `^${own[name]}`, name)
  assert.match(await project.run('npm test'), /^. pass 4\n. fail 0/m)
})

test('one back end seals an invoice, and the other opens and accepts it', async () => {
  await startDev()
  assert.is((await curl(0))['ok'], true)
  await until('the invoice is accepted', async () => (await curl(1))['status'] === 'accepted', PATIENCE_MS, 300)
  const invoice = { from: 'north', id: 'first', to: 'south', cents: 18_000, status: 'accepted' }
  assert.equal(await curl(1), { ...invoice, lines: [{ text: 'Repairs', cents: 18_000 }] })
  assert.equal(await curl(2), { rows: [invoice], next: null })
  assert.is((await fetch(`http://127.0.0.1:${port}/api/invoices/north/first`)).status, 401)
})

test('the next start keeps the data, and upgrades the application', async () => {
  await endProcess(present(dev, 'the first start'))
  assert.is(dev?.exitCode, 0)
  project.edit('src/machine/machine.ts', 'you have already sent', 'we have')
  await project.run('node build.js')
  await startDev()
  assert.equal(await curl(0), { ok: false, code: 'EXISTS', message: 'we have the invoice first', field: 'id' })
})

test('an upgrade removes a company’s key, and anyone can then enact that', async () => {
  await endProcess(present(dev, 'the second start'))
  project.edit('src/machine/decided.ts', "// ['west', null]", "['south', null]")
  await project.run('node build.js')
  await startDev()
  assert.is((await curl(0))['code'], 'NO_COMPANY')
  const enact = present(/musig (tx submit .* --deps auto)/.exec(project.read('README.md'))?.[1], 'the command')
  const cluster = /CLUSTER = '(.*)'/.exec(project.read('dev.js'))?.[1]
  const printed = await project.run(
    `node '${BIN}' ${enact.replace('east', 'south')} --home .musig --cluster ${cluster} --json`,
  )
  assert.is(JSON.parse(printed).receipt.ok, true, printed)
})

test.run()
