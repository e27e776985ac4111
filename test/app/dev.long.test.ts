// time limit: 600 s
/** `npm run dev` of the template `app`, with the README's commands and the manual's SQL view. */
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../free-ports.js'
import { noServer, PostgresServer } from '../node/replica/sinks/postgres-server.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { BookingProject } from './booking-project.js'
import { endProcess } from './booking-service.js'

const project = await BookingProject.create()
const ports = await freePorts(20)
const port = ports.find((first) => ports.includes(first + 1) && ports.includes(first + 2))
const musig = (words: string) => project.run(`node node_modules/musig-paxos/bin/run.js ${words}`)
let dev: ChildProcess
let output = ''

async function printed(text: string): Promise<void> {
  await until(
    () => `“${text}” is in: ${output}`,
    () => output.includes(text),
    180_000,
  )
  output = output.slice(output.indexOf(text) + text.length)
}

async function startDev(): Promise<void> {
  const env = { ...project.env, PORT: `${port}` }
  dev = spawn(process.execPath, ['dev/dev.js'], { cwd: project.folder, env, stdio: ['ignore', 'pipe', 'pipe'] })
  for (const stream of [dev.stdout, dev.stderr]) stream?.on('data', (text) => (output += text))
  await printed('The shop north is at')
  assert.match(await (await fetch(`http://localhost:${port}`)).text(), 'Library of things')
  for (const shop of ['north', 'south']) {
    const idOfStore = () => JSON.parse(project.read(`.musig/clusters/bookings/sealed/${shop}/label.json`)).id
    const isKnown = async () => (await musig(`query sealed:@${shop}:store --fresh`)).includes(idOfStore())
    await until(`the cluster knows the store of ${shop}`, isKnown, 60_000, 500)
  }
}

test.after(async () => {
  await endProcess(dev)
  project.remove()
})

test('it starts a cluster with the settings for production, which imports the README’s items', async () => {
  await startDev()
  const manifest = JSON.parse(project.read('.musig/clusters/bookings/manifest.json'))
  assert.equal([manifest.signers.length, manifest.tolerance, manifest.retentionSeconds], [4, '1/3', 86_400])
  for (const [, words = ''] of project.read('README.md').matchAll(/^npx musig (.*)$/gm)) await musig(words)
  assert.match(await musig(`query 'in:public:item.search:dri*' --fresh`), /Hammer drill.*Drill press/s)
})

test('a saved file upgrades the application, but a changed index only with a new dataVersion', async () => {
  project.edit('src/machine/words.ts', 'word.length >= 2', 'word.length >= 4')
  await printed('the index item.search has changed, but no migration would run; raise dataVersion to 2')
  assert.match(await musig(`query 'in:public:item.search:saw*' --fresh`), 'Circular saw')
  project.edit('src/page/page.tsx', 'dataVersion: 1', 'dataVersion: 2')
  project.edit('src/machine/machine.ts', 'dataVersion: 1', 'dataVersion: 2')
  await until(
    'the layout is new',
    async () => /"dataVersion": ?2/.test(await musig('query app:layout --json')),
    180_000,
    2000,
  )
  assert.not.match(await musig(`query 'in:public:item.search:saw*' --fresh`), 'Circular saw')
})

test('it stops the cluster, and starts it again with its data and the changes made meanwhile', async () => {
  await endProcess(dev)
  assert.is(dev.exitCode, 0)
  assert.match(await musig('query app:layout').catch(String), /is down|not running|cannot reach|stopped/i)
  project.edit('src/machine/machine.ts', 'there already is an item', 'we have')
  output = ''
  await startDev()
  const again = `tx submit '{"op":"addItem","id":"saw","shop":"north","title":"Saw","lateFee":1}' --deps auto --as north-staff`
  await until('the change runs', async () => (await musig(again).catch(String)).includes('we have saw'), 180_000, 2000)
})

const reason = noServer()
if (reason) skipped(1, reason, 'postgres')
else
  test('the manual’s view shows the rows in SQL', async () => {
    const manual = readFileSync(new URL('../../docs/building/data.md', import.meta.url), 'utf8')
    const [, sql = ''] = /```sql\n(.*?)```/s.exec(manual) ?? []
    const server = await PostgresServer.start()
    try {
      await musig(`cluster up --peers 1 --sink ${server.url()},content=state`)
      await until('the mirror is filled', async () => (await server.query('SELECT 1 FROM musig_state')).length > 0)
      const results = []
      for (const statement of sql.split(';').filter((text) => text.trim())) results.push(await server.query(statement))
      assert.equal(results.at(-1), [
        { shop: 'north', count: '4', max: 300 },
        { shop: 'south', count: '1', max: 100 },
      ])
    } finally {
      await endProcess(dev)
      await server.remove()
    }
  })

test('it starts afresh after the cluster is removed, and after the whole folder is', async () => {
  for (const reset of [() => musig('cluster rm'), () => rmSync(project.home, { recursive: true })]) {
    await endProcess(dev)
    await reset()
    output = ''
    await startDev()
  }
})

test('npm run bench books and cancels without a failure', async () => {
  await endProcess(dev)
  const report = await project.run('npm run --silent bench -- --warm-up 0 --seconds 15')
  assert.match(report, 'executed')
  assert.not.match(report, 'first failure')
})

test.run()
