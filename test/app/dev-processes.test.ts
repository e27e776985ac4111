// runs in CI
// time limit: 300 s
/** What `npm run dev` starts and stops. Stand-ins for `musig` and the shops' servers keep this fast. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { freePorts } from '../free-ports.js'
import { until } from '../until.js'
import { BookingProject } from './booking-project.js'

/** Records when a command of the topic `cluster` begins and ends. It waits while the file `hold` names it. */
const MUSIG = `import fs from 'node:fs'
const [topic, command] = process.argv.slice(2)
if (topic === 'cluster') {
  fs.appendFileSync('commands', command + ' begins, ')
  while (fs.readFileSync('hold', 'utf8') === command) await new Promise((resolve) => setTimeout(resolve, 20))
  fs.appendFileSync('commands', command + ' ends, ')
}`
const SERVER = `import { createServer } from 'node:http'
createServer(({ url }, response) => response.end(() => url === '/exit' && process.exit(7))).listen(Number(process.env.PORT), '127.0.0.1', () => console.log(process.env.SHOP, 'listens'))`

const project = await BookingProject.create()
const ports = await freePorts(30)
const firstPorts = ports.filter((first) => ports.includes(first + 1) && ports.includes(first + 2))
const [port, otherPort] = [present(firstPorts[0], 'three ports'), present(firstPorts.at(-1), 'three other ports')]
const started: ChildProcess[] = []
const write = (path: string, content: string) => writeFileSync(project.at(path), content)

/** Starts the command in a process group of its own, as a terminal does. */
function startDev(firstPort: number) {
  const env = { ...project.env, PORT: `${firstPort}` }
  const child = spawn(process.execPath, ['dev/dev.js'], { cwd: project.folder, env, detached: true })
  let output = ''
  started.push(child)
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  return {
    child,
    exit: once(child, 'exit'),
    prints: (pattern: RegExp) =>
      until(
        () => `${pattern} is in: ${output}`,
        () => pattern.test(output),
        60_000,
      ),
    pressCtrlC: () => process.kill(-present(child.pid, 'a process'), 'SIGINT'),
  }
}

test.before(async () => {
  write('musig.js', MUSIG)
  write('src/server/main.ts', SERVER)
  project.edit('dev/dev.js', '[BIN, ...args]', "['musig.js', ...args]")
  await project.run('mkdir -p .musig/clusters/bookings && touch .musig/clusters/bookings/cluster.json commands hold')
})
test.after(() => {
  write('hold', '')
  for (const { pid } of started)
    try {
      process.kill(-present(pid, 'a process'), 'SIGKILL')
    } catch {
      // The whole group has already ended.
    }
  project.remove()
})

test('a second one leaves the first alone on any ports, a server’s end is reported, and a killed one frees its ports', async () => {
  const first = startDev(port)
  await first.prints(/listens.*listens/s)
  for (const second of [port, otherPort].map(startDev)) {
    await second.prints(/already running here/)
    assert.equal(await second.exit, [1, null])
  }
  assert.is(project.read('commands'), 'up begins, up ends, ')
  await fetch(`http://127.0.0.1:${port}/exit`)
  await first.prints(/The server of north has ended with the exit code 7/)
  first.child.kill('SIGKILL')
  await first.exit
  for (const shop of [port, port + 1])
    await until('the shop has ended', () =>
      fetch(`http://127.0.0.1:${shop}`).then(
        () => false,
        () => true,
      ),
    )
})

test('the next one starts, and no Ctrl-C interrupts the start or the stop of the signers', async () => {
  write('commands', '')
  write('hold', 'up')
  const dev = startDev(port)
  await until('the signers are starting', () => project.read('commands') !== '', 60_000)
  dev.pressCtrlC()
  await dev.prints(/Stopping/)
  write('hold', 'down')
  await until('the signers are stopping', () => project.read('commands').includes('down'), 60_000)
  dev.pressCtrlC()
  write('hold', '')
  assert.equal(await dev.exit, [0, null])
  assert.is(project.read('commands'), 'up begins, up ends, down begins, down ends, ')
})

test.run()
