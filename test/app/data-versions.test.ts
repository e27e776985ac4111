// runs in CI
/** What readers get while the application is upgraded, with the upgrade placed between any two of their requests. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient, type AppClientOptions } from '../../src/app-client.js'
import { AppTestKit } from '../../src/app-testing.js'
import { isFormsPath } from '../../src/lib/app/machine/data-forms.js'
import { LAYOUT_PATH } from '../../src/lib/app/machine/keys.js'
import { MusigError, present } from '../../src/lib/base/errors.js'
import type { Client } from '../../src/lib/client/client.js'
import { NothingAt } from '../../src/lib/client/reading/state-queries.js'
import { findHidden } from '../../src/lib/node/api/users/hidden-values.js'
import type { MachineRuntime } from '../../src/lib/node/execution/machine-runtime.js'
import { until } from '../until.js'
import { bundleOf } from './notes-kit.js'
import type { Parcels } from './parcels.js'

const MISMATCH = 'VERSION_MISMATCH'
const kits: AppTestKit<Parcels>['kit'][] = []

/** Answers as honest signers do, from the state that one booking and the upgrades up to `version` leave. */
class StagedClient {
  readonly verifies = true
  readonly isClosed = false
  readonly paths: string[] = []
  /** Bundles up to this version answer as those of release 0.9.0. */
  lastOldBundle = 0
  isUser = false
  beforeRequest = (_path: string): void => {}
  /** Whether enough signers are up for a read barrier, which needs more of them than a plain read. */
  hasBarrier = true
  readonly #watches = new Set<() => void>()

  constructor(private version: number) {}

  app(options: AppClientOptions<Parcels>): AppClient<Parcels> {
    return new AppClient<Parcels>(this as unknown as Client, options)
  }

  upgradeTo(version: number): void {
    this.version = version
    for (const send of this.#watches) send()
  }

  onClose = () => () => {}
  manifest = async () => ({ clusterId: '11'.repeat(32) })

  async read(path: string, { fresh = true } = {}) {
    if (fresh && !this.hasBarrier) throw new MusigError('NO_QUORUM', 'too few signers respond')
    const value = this.#answer(path)
    const at = { key: path, epoch: this.version, height: 1 }
    if (value === undefined) throw new NothingAt(path, at)
    return { value, at }
  }

  async query(path: string, options?: { fresh?: boolean }) {
    return (await this.read(path, options)).value
  }

  async watch([key = '']: string[], onValue: (value: object) => void) {
    return this.#follow(key, (value) => onValue({ value, text: JSON.stringify(value), epoch: this.version }))
  }

  async watchPage({ path, onValue }: { path: string; onValue: (value: unknown) => void }) {
    return this.#follow(path, onValue)
  }

  #follow(path: string, onValue: (value: unknown) => void): () => void {
    const send = () => onValue(this.#stored(path))
    onValue(this.#answer(path))
    this.#watches.add(send)
    return () => this.#watches.delete(send)
  }

  #answer(path: string): unknown {
    this.beforeRequest(path)
    this.paths.push(path)
    if (this.isUser && !path.startsWith('in:')) throw new MusigError('BAD_INPUT', `this user may not read ${path}`)
    return this.#stored(path)
  }

  #stored(path: string): unknown {
    if (this.version <= this.lastOldBundle && isFormsPath(path)) return { entries: [], next: null }
    if (this.version <= this.lastOldBundle && path.includes('@')) return undefined
    return present(kits[this.version], 'a kit').query(path)
  }
}

type Reader = (app: AppClient<Parcels>, show: (result: unknown) => void) => Promise<unknown>

/** Each shows the price of the one parcel, and any warning. */
const READERS: Record<string, Reader> = {
  get: async (app, show) => show((await app.get('parcel', ['public', 1]))?.price),
  list: async (app, show) => show((await app.list('parcel', ['public'])).rows[0]?.price),
  index: async (app, show) => show((await app.list('parcel.latest', ['public'])).rows[0]?.price),
  watch: (app, show) => app.watch('parcel', ['public', 1], (row) => show(row?.price), { warning: show }),
  watchList: (app, show) => app.watchList('parcel', ['public'], ({ rows }) => show(rows[0]?.price), { warning: show }),
  events: async (app, show) => {
    for await (const { event } of app.events('booked', 'public', { warning: show })) return show(event.price)
  },
  handleEvents: (app, show) => {
    const stop = new AbortController()
    const end = (result: unknown) => stop.abort(show(result))
    const warning = () => end('tried again')
    return app.handleEvents('booked', 'public', ({ event }) => end(event.price), { warning, signal: stop.signal })
  },
}

/** Returns the list to which the reader adds its results and the codes of its errors. */
async function start(reader: Reader | undefined, app: AppClient<Parcels>): Promise<unknown[]> {
  const shown: unknown[] = []
  const show = (result: unknown) => void shown.push(result instanceof MusigError ? result.code : result)
  await present(reader, 'a reader')(app, show).catch(show)
  return shown
}

/** The staged client uses no timers, so all that follows from a change has happened by then. */
const settle = () => new Promise((resolve) => setImmediate(resolve))

test.before(async () => {
  for (let version = 1; version <= 4; version++) {
    const file = (number: number) => bundleOf('parcels', { VERSION: `${number}` })
    const app = await AppTestKit.open<Parcels>(file(1), { initialValues: { rows: {} } })
    app.service('staff').submit('book', { euros: 42 })
    for (let next = 2; next <= version; next++) await app.kit.upgrade(file(next))
    kits[version] = app.kit
  }
})

test('wherever the upgrade falls among its requests, no reader gets a form that it was not built for', async () => {
  const cases = [
    { dataVersion: 2, allowed: 42, lastOldBundle: 0 },
    { dataVersion: 2, allowed: 42, lastOldBundle: 2 },
    { dataVersion: 2, allowed: 42, lastOldBundle: 3 },
    { dataVersion: 3, allowed: 4200, lastOldBundle: 0 },
  ]
  for (const [name, reader] of Object.entries(READERS))
    for (const { dataVersion, allowed, lastOldBundle } of cases) {
      const outcomes = new Set<unknown>()
      for (let requests = 0; requests < 16; requests++) {
        const client = Object.assign(new StagedClient(2), { lastOldBundle })
        client.beforeRequest = () => client.paths.length === requests && client.upgradeTo(3)
        const shown = await start(reader, client.app({ dataVersion }))
        await settle()
        for (const result of shown) outcomes.add(result)
      }
      assert.equal([...outcomes].sort(), [allowed, MISMATCH], `${name} of version ${dataVersion}, ${lastOldBundle}`)
    }
})

test('a reader goes on after an upgrade that changes nothing for it, and is told of a later change', async () => {
  for (const [name, reader] of Object.entries(READERS))
    for (const setting of [{}, { lastOldBundle: 3 }, { lastOldBundle: 2, isUser: true }]) {
      const client = Object.assign(new StagedClient(1), setting)
      const app = client.app({ dataVersion: 1 })
      const running = await start(reader, app)
      client.upgradeTo(2)
      await settle()
      assert.equal([running, await start(reader, app)], [[42], [42]], name)
      client.upgradeTo(3)
      await settle()
      assert.equal(running, name.startsWith('watch') ? [42, MISMATCH] : [42], name)
      assert.equal(await start(reader, app), [MISMATCH], name)
      assert.equal(await app.get('depot', ['public', 'main']), { name: 'main', count: 1 })
      assert.equal(await start(reader, client.app({ dataVersion: 3 })), [4200], name)
      // Plain JavaScript can leave the version out.
      assert.equal(await start(reader, client.app(undefined as never)), [MISMATCH], name)
    }
})

test('a reader can handle both forms', async () => {
  for (const [name, reader] of Object.entries(READERS)) {
    const client = new StagedClient(1)
    const app = client.app({ dataVersion: [1, 3] })
    const running = await start(reader, app)
    client.upgradeTo(3)
    await settle()
    assert.equal(running, name.startsWith('watch') ? [42, 4200] : [42], name)
    assert.equal(await start(reader, app), [4200], name)
  }
})

test('the stored layout knows of a migration that the code has lost, and of a field that an index has lost', async () => {
  const client = new StagedClient(4)
  for (const reader of Object.values(READERS))
    assert.equal(await start(reader, client.app({ dataVersion: 1 })), [MISMATCH])
  assert.equal(await start(READERS['list'], client.app({ dataVersion: 3 })), [4200])
  assert.equal(await start(READERS['index'], client.app({ dataVersion: 3 })), [MISMATCH])
})

test('an absent row is checked too, and values of one epoch share one check', async () => {
  const client = new StagedClient(2)
  const app = client.app({ dataVersion: 2 })
  const readAll = () => Promise.all([7, 8, 9].map((id) => app.get('parcel', ['public', id])))
  for (let round = 0; round < 3; round++) await readAll()
  await app.list('parcel', ['public'])
  assert.is(client.paths.filter(isFormsPath).length, 2)
  client.upgradeTo(3)
  assert.is(await readAll().catch(({ code }) => code), MISMATCH)
})

test('a watch holds a value back while its check fails, and a signer’s error code does not end it', async () => {
  const client = new StagedClient(2)
  const shown = await start(READERS['watch'], client.app({ dataVersion: [2, 3] }))
  let failures = 0
  client.beforeRequest = (path) => {
    if (isFormsPath(path) && failures++ === 0) throw new MusigError(MISMATCH, 'a signer says so')
  }
  client.upgradeTo(3)
  await settle()
  assert.equal(shown, [42])
  await until('the watch has tried again', () => shown.length > 1)
  assert.equal(shown, [42, 4200])
})

test('a bundle that cannot tell its version stays readable, but narrow grants do not excuse the check', async () => {
  const oldBundle = Object.assign(new StagedClient(1), { lastOldBundle: 1, isUser: true })
  for (const reader of Object.values(READERS))
    assert.equal(await start(reader, oldBundle.app({ dataVersion: 1 })), [42])
  const narrow = new StagedClient(1)
  narrow.beforeRequest = (path) => {
    if (isFormsPath(path) || path === LAYOUT_PATH) throw new MusigError('BAD_INPUT', 'only one key is granted')
  }
  assert.equal(await start(READERS['get'], narrow.app({ dataVersion: 1 })), ['BAD_INPUT'])
  for (const dataVersion of [0, 1.5, '1', [2, 1], [1, 2, 3], null])
    assert.throws(() => narrow.app({ dataVersion } as never), /give a whole number from 1/)
})

test('with fresh: false, a reader needs no barrier, and is still checked', async () => {
  const readers: Reader[] = [
    async (app, show) => show((await app.get('parcel', ['public', 1], { fresh: false }))?.price),
    async (app, show) => show((await app.list('parcel', ['public'], { fresh: false })).rows[0]?.price),
  ]
  for (const reader of readers)
    for (const lastOldBundle of [0, 3]) {
      const client = Object.assign(new StagedClient(2), { hasBarrier: false, lastOldBundle })
      const app = client.app({ dataVersion: 2 })
      assert.equal([await start(reader, app), await start(READERS['get'], app)], [[42], ['NO_QUORUM']])
      client.upgradeTo(3)
      assert.equal(await start(reader, app), [MISMATCH])
    }
})

test('a current page opens its list with one request, which an older bundle may refuse', async () => {
  for (const reader of [READERS['list'], READERS['watchList']]) {
    const client = new StagedClient(3)
    assert.equal([await start(reader, client.app({ dataVersion: 3 })), client.paths.length], [[4200], 1])
    const old = Object.assign(new StagedClient(1), { lastOldBundle: 1 })
    old.beforeRequest = (path) => {
      if (path.includes('@')) throw new MusigError('BAD_INPUT', 'this is no key')
    }
    assert.equal(await start(reader, old.app({ dataVersion: 1 })), [42])
  }
})

test('a query of the application that makes an empty page of another version deceives no reader', async () => {
  const client = new StagedClient(3)
  const { query } = StagedClient.prototype
  client.query = (path) => query.call(client, path).catch(() => ({ rows: [], next: null }))
  assert.equal(await start(READERS['list'], client.app({ dataVersion: 2 })), [MISMATCH])
})

test('no reader gets the record of sealed values in a row', async () => {
  const stored = { id: 1, 'musig:sealed': { key: 'in:public:parcel:1', sharing: {} } }
  const page = { rows: [stored], next: null }
  const client = new StagedClient(1)
  const { query } = StagedClient.prototype
  Object.assign(client, {
    read: async (path: string) => ({ value: isFormsPath(path) ? kits[1]?.query(path) : stored }),
    query: async (path: string) => (isFormsPath(path) ? query.call(client, path) : page),
    async watch(_keys: unknown, onValue: (value: object) => void) {
      onValue({ value: stored, text: '' })
      return () => {}
    },
    async watchPage({ onValue }: { onValue: (value: object) => void }) {
      onValue(page)
      return () => {}
    },
  })
  const app = client.app({ dataVersion: 1 })
  const rows: unknown[] = [await app.get('parcel', ['public', 1]), ...(await app.list('parcel', ['public'])).rows]
  await app.watch('parcel', ['public', 1], (row) => rows.push(row))
  await app.watchList('parcel', ['public'], (shown) => rows.push(...shown.rows))
  await settle()
  assert.equal(rows, Array(4).fill({ id: 1 }))
})

test('a program can wrap its client in a proxy, or derive an object from it', async () => {
  const app = new StagedClient(2).app({ dataVersion: 2 })
  for (const wrapped of [new Proxy(app, {}), Object.create(app)])
    for (const reader of Object.values(READERS)) assert.equal(await start(reader, wrapped), [42])
})

test('a signer that is switching tells a user when to ask again', async () => {
  const runtime = { name: 'new' } as MachineRuntime
  const error = await findHidden(runtime, 'old', [], undefined as never).catch((thrown: MusigError) => thrown)
  assert.equal([Object(error).code, Object(error).afterMs], ['BUSY', 100])
})

test.run()
