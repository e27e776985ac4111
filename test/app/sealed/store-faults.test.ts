// runs in CI
/** The status tells the truth after a store has lost writes, was copied while it ran, or has stopped. */
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { folderStore, type SealedStore } from '../../../src/app-login.js'
import { bytesOf } from '../../../src/lib/app/client/sealed/sealer.js'
import { inChunks } from '../../../src/lib/base/collections.js'
import { until } from '../../until.js'
import { failureOf } from '../notes-kit.js'
import { Companies, type Company, newFolder, removeFolders, submitQuickly } from './companies.js'
import { kindsOfPlaces, PostgresPlaces } from './places.js'

const databases = new PostgresPlaces()

/** A person signs in at north, and shares a value with south. */
async function register(world: Companies, person: string) {
  const customer = world.signIn(await world.all.north.holder.accountOf(person, undefined))
  const terms: Sealed = await customer.seal(person)
  customer.submit('save', { id: person, readers: ['@south'], terms })
  await world.sync()
  return Object.assign(customer, { terms })
}

/** Has only the methods that a store had in release 0.9.0. */
function olderStore({ place }: Company): SealedStore {
  return new Proxy(place.newStore(), {
    has: (store, method) => method in store && method !== 'probe' && method !== 'linkedAmong',
    get: (store, method) => Reflect.get(store, method).bind(store),
  })
}

/** Runs `work` with a clock that is so much later. */
async function later<Result>(ms: number, work: () => Result): Promise<Awaited<Result>> {
  const now = performance.now() + ms
  performance.now = () => now
  try {
    return await work()
  } finally {
    Reflect.deleteProperty(performance, 'now')
  }
}

for (const [kind, newPlace] of kindsOfPlaces(databases, 5)) {
  test(`${kind}: the accounts from after a backup are reported until they are erased or linked again`, async () => {
    const { world, north, south } = await Companies.open(newPlace)
    await register(world, 'Bob')
    const restore = await north.place.backUp()
    const [cy, dee, eve] = [await register(world, 'Cy'), await register(world, 'Dee'), await register(world, 'Eve')]
    world.app.ban(eve.account)
    await restore()
    // The values return from the partner at the first start, and must not hide the loss at the second.
    await north.restart().sealer.sync()
    const status = await north.restart().sealer.sync()
    assert.equal(status.unlinkedAccounts, [cy.account, dee.account, eve.account].sort())
    assert.match(status.problems.join(), /^accounts whose pseudonym is lost: 3, such as/)

    cy.submit('leave', {})
    const another = north.newProcess()
    world.signIn(await another.accountOf('Dee', undefined)).submit('leave', {})
    assert.is(await another.accountOf('Dee', dee.account), dee.account)
    assert.is(await another.accountOf('Eve', eve.account), eve.account)
    await another.sealer.sync()
    await world.sync()
    assert.equal([north.sealed.status().problems, await south.has(cy.terms)], [[], false])
  })

  test(`${kind}: a failover is audited without a restart, and a store that is down is reported`, async () => {
    const { world, north } = await Companies.open(newPlace)
    const bob = await register(world, 'Bob')
    const failOver = await north.place.backUp()
    bob.submit('leave', {})
    await world.sync()
    await failOver()
    assert.ok(await north.has(bob.terms))
    assert.equal([(await north.sealed.sync()).problems, [...(await north.place.accounts())]], [[], []])
    await north.place.whileDown(async () => {
      assert.match((await north.sealed.sync()).problems.join(), /^writing to the store has failed/)
    })
    assert.equal((await north.sealed.sync()).problems, [])
  })

  test(`${kind}: an unfinished upload in a backup goes with its erased owner`, async () => {
    const { north, ann } = await Companies.open(newPlace)
    let restore = async () => {}
    async function* chunks() {
      yield new Uint8Array(300_000)
      restore = await north.place.backUp()
    }
    await north.place.newStore().put(`ann@north#${'1'.repeat(64)}` as Sealed, chunks())
    ann.submit('leave', {})
    await north.sealed.sync()
    await restore()
    assert.equal([...(await north.place.accounts())], ['ann@north'])
    assert.equal([(await north.restart().sealer.sync()).problems, [...(await north.place.accounts())]], [[], []])
  })

  test(`${kind}: a store without the newer methods works, and is audited when it comes back`, async () => {
    const { world, north } = await Companies.open(newPlace)
    north.restart({ store: olderStore(north) })
    const bob = await register(world, 'Bob')
    const restore = await north.place.backUp()
    const cy = await register(world, 'Cy')
    bob.submit('leave', {})
    const { problems, setAside } = await north.sealed.sync({ audit: true })
    assert.equal([problems, setAside], [[], 0])
    await north.place.whileDown(async () => assert.is((await north.sealed.sync()).problems.length, 1))
    await restore()
    for (const audit of [false, true]) assert.equal((await north.sealed.sync({ audit })).unlinkedAccounts, [cy.account])
    assert.not(await north.has(bob.terms))
  })

  test(`${kind}: a failed erasure is left to the other process`, async () => {
    const { world, north } = await Companies.open(newPlace)
    const bob = await register(world, 'Bob')
    await north.sealed.sync()
    const failing = north.newProcess({}, (step) => step === 'before erase' && Promise.reject(new Error('EIO')))
    bob.submit('leave', {})
    assert.is((await failing.sealer.sync()).awaitingErasure, 1)
    await north.sealed.sync()
    assert.equal([...(await north.place.accounts())], [])
  })
}

test('pages of failed erasures hold up no later one', async () => {
  const { world, north } = await Companies.open()
  const values: Sealed[] = await Promise.all(Array.from({ length: 190 }, (_, i) => north.sealed.seal(i)))
  for (const [i, files] of [...inChunks(values, 14)].entries()) {
    const deal = { id: `${i}`, readers: [], files }
    submitQuickly(world.app, 'north-login', { op: 'saveAs', owner: '@north', deal }, deal)
    submitQuickly(world.app, 'north-login', { op: 'remove', id: deal.id }, deal)
  }
  const first = await north.holder.state.changesAfter('')
  const stuck = new Set<unknown>(first.map(([, { subject }]) => subject))
  north.interrupt = (step, sealed) => step === 'before delete' && stuck.has(sealed) && Promise.reject(new Error('EIO'))
  await north.sealed.sync()
  assert.is((await folderStore(north.folder).heads(values)).size, stuck.size)
  assert.equal(await north.holder.state.changesAfter(''), first)
})

test('derived users are not reported, but a pseudonym of release 0.9.0 that has a value is', async () => {
  const { world, north } = await Companies.open()
  world.signIn(`${'1'.repeat(24)}@north`)
  const active = world.signIn(`${'2'.repeat(24)}@north`)
  active.submit('save', { id: 'a', readers: [], terms: await active.seal(1) })
  assert.equal((await north.sealed.sync({ audit: true })).problems, [])
  await register(world, 'Bob')
  assert.equal((await north.sealed.sync({ audit: true })).unlinkedAccounts, [active.account])
})

for (const isAudited of [true, false])
  test(`a link without its way back is erased ${isAudited ? 'by the audit' : 'when its person returns'}`, async () => {
    const { world, north } = await Companies.open()
    const bob = await register(world, 'Bob')
    const [links, copy] = [join(north.folder, 'pseudonyms'), newFolder()]
    cpSync(links, copy, { recursive: true })
    bob.submit('leave', {})
    await world.sync()
    cpSync(copy, links, { recursive: true })
    if (isAudited) await north.restart().sealer.sync()
    else assert.is.not(await north.restart().accountOf('Bob', undefined), bob.account)
    assert.not((await north.place.accounts()).has(bob.account))
  })

test('a damaged link signs nobody in, is reported, and goes with its account', async () => {
  const { world, north } = await Companies.open()
  const bob = await register(world, 'Bob')
  const links = join(north.folder, 'pseudonyms')
  for (const person of readdirSync(links)) writeFileSync(join(links, person), '')
  assert.match(await failureOf(() => north.holder.accountOf('Bob', undefined)), 'is damaged')
  assert.equal((await north.sealed.sync({ audit: true })).unlinkedAccounts, [bob.account])
  bob.submit('leave', {})
  assert.equal([(await north.sealed.sync()).problems, readdirSync(links)], [[], []])
})

test('a server that has refused a store accepts none before its restart', async () => {
  const { world, north } = await Companies.open()
  const bob = await register(world, 'Bob')
  const backup = `${north.folder}.backup`
  renameSync(north.folder, backup)
  const signIn = () => failureOf(() => north.holder.accountOf('Bob', undefined))
  north.restart()
  assert.match(await signIn(), 'another store')
  cpSync(join(backup, 'label.json'), join(north.folder, 'label.json'))
  assert.match(await later(60_000, signIn), 'another store')
  cpSync(backup, north.folder, { recursive: true })
  assert.is(await north.restart().accountOf('Bob', undefined), bob.account)
})

test('a running server refuses another store that has taken the place of its own', async () => {
  const { north } = await Companies.open()
  rmSync(north.folder, { recursive: true })
  await failureOf(() => north.newProcess().ready())
  assert.match((await north.sealed.sync()).problems.join(), 'another store')
  assert.match(await failureOf(() => north.holder.accountOf('Bob', undefined)), 'another store')
})

test('a disk that has room only for small values is reported from the first failed upload until it has room', async () => {
  const { north, ann } = await Companies.open()
  const store = north.place.newStore()
  const put = store.put.bind(store)
  let freeBytes = 10_000
  store.put = async (sealed, chunks) => {
    const bytes = await bytesOf(chunks)
    if (bytes.length > freeBytes) throw new Error('no space left')
    await put(sealed, [bytes])
  }
  north.restart({ store })
  assert.is(await failureOf(() => ann.seal('x'.repeat(20_000))), 'no space left')
  assert.equal((await north.sealed.sync()).problems, ['writing to the store has failed: no space left'])
  freeBytes = 30_000
  assert.equal([(await north.sealed.sync()).problems, await store.usage('north')], [[], 0])
})

test('the status reports a store that hangs', async () => {
  const { north } = await Companies.open()
  let problems: string[] = []
  north.interrupt = async (step) => {
    if (step === 'before probe') problems = await later(60_000, () => north.sealed.status().problems)
  }
  assert.equal((await north.sealed.sync()).problems, [])
  assert.match(problems.join(), 'for 30 seconds')
})

test('a store that hangs is probed ever more rarely, so that the probes do not use up its connections', async () => {
  const { north } = await Companies.open()
  const [timeouts, answers]: [number[], (() => void)[]] = [[], []]
  north.interrupt = (step) => step === 'before probe' && new Promise<void>((answer) => answers.push(answer))
  const realTimeout = globalThis.setTimeout
  const hurried = (work: () => void, ms: number) => {
    if (ms < 30_000) return realTimeout(work, ms)
    timeouts.push(ms)
    setImmediate(work)
    return realTimeout(() => {}, ms)
  }
  Object.assign(globalThis, { setTimeout: hurried })
  try {
    for (let i = 0; i < 3; i++) assert.match((await north.sealed.sync()).problems.join(), 'does not respond')
  } finally {
    globalThis.setTimeout = realTimeout
  }
  assert.equal(timeouts, [30_000, 60_000, 120_000])
  north.interrupt = undefined
  assert.equal((await north.sealed.sync()).problems, [])
  for (const answer of answers) answer()
})

test('the lost values of an account leave the status as soon as it is erased', async () => {
  const { north, ann } = await Companies.open()
  const restore = await north.place.backUp()
  ann.submit('save', { id: 'a', readers: [], terms: await ann.seal(1) })
  await restore()
  // The pause before the next attempt has then grown to an hour.
  for (let i = 0; i < 11; i++) assert.is((await north.sealed.sync()).missing, 1)
  ann.submit('leave', {})
  north.holder.upkeep.start(() => {})
  await until('nothing is missing', () => north.sealed.status().missing === 0).finally(() => north.holder.upkeep.stop())
})

test.after(() => databases.remove().then(removeFolders))

test.run()
