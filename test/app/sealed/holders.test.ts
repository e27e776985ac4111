// runs in CI
/** What the companies keep, copy and destroy after accidents, in races, and beside a hostile partner. */

import { mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Account, Reader, Sealed } from '../../../src/app.js'
import { folderStore, ignoreUnusable } from '../../../src/app-login.js'
import { publicKeyOf } from '../../../src/app-testing.js'
import { sealerOf } from '../../../src/lib/app/client/sealed/sealer.js'
import { inChunks } from '../../../src/lib/base/collections.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { bundleOf, codeOf, failureOf } from '../notes-kit.js'
import {
  Companies,
  type Company,
  dealsFile,
  type Name,
  openDeals,
  removeFolders,
  sealerAt,
  submitQuickly,
  tryOpen,
} from './companies.js'

async function withDeal(readers: Reader[] = ['@south']) {
  const opened = await Companies.open()
  const terms: Sealed = await opened.ann.seal('secret')
  opened.ann.submit('save', { id: 'a', readers, terms })
  return { ...opened, terms }
}

/** Runs `work` once, when the company's process next reaches this step. */
function at(company: Company, wanted: string, work: () => unknown): void {
  company.interrupt = (step) => {
    if (step !== wanted) return undefined
    company.interrupt = undefined
    return work()
  }
}

let inventedCount = 0

/** A company commits references without values. */
function invent({ app }: Companies, name: Name, count: number, readers: Reader[], perRow = 14): void {
  const all = Array.from({ length: count }, () => `@${name}#${`${inventedCount++}`.padStart(64, '0')}` as Sealed)
  for (const files of inChunks(all, perRow)) {
    const deal = { id: `${files[0]?.slice(-8)}`, readers, files }
    assert.is(submitQuickly(app, `${name}-login`, { op: 'saveAs', owner: `@${name}`, deal }, deal), 'ok')
  }
}

test('each holder keeps a value for as long as a row names it, and the queue ends empty', async () => {
  const { world, north, south, west, ann, terms } = await withDeal()
  const places = async () => world.sync().then(() => Promise.all([north, south, west].map((one) => one.has(terms))))
  assert.equal(await places(), [true, true, false])
  ann.submit('share', { from: 'a', to: 'a', readers: ['@west'] })
  assert.equal(await places(), [true, false, true])
  ann.submit('remove', { id: 'a' })
  assert.equal(await places(), [false, false, false])
  for (const { holder } of [north, south, west]) assert.equal(await holder.state.changesAfter(''), [])
})

test('a value comes from another holder if the first lies, and a damaged copy is replaced', async () => {
  const { north, south, west, terms } = await withDeal(['@south', '@west'])
  await west.sealed.sync()
  north.instead = async function* (values) {
    for (const sealed of values) yield [sealed, { bytes: 5, chunks: [Buffer.from('false')] }]
  }
  assert.is(await tryOpen(south.sealed, terms), 'secret')
  assert.equal(south.sealed.status().problems, ['cannot copy from the partner north: it has sent a false value'])
  writeFileSync(join(north.folder, 'values', ...terms.split('#')), 'damaged')
  assert.is(await tryOpen(north.sealed, terms), 'secret')
})

test('an empty store is refused until it is said to replace the lost one, and then gets the shared values', async () => {
  const { world, north, ann, terms } = await withDeal()
  const unshared = await ann.seal('mine')
  ann.submit('save', { id: 'b', readers: [], terms: unshared })
  await world.sync()
  rmSync(north.folder, { recursive: true })
  const [, id = ''] =
    /another store.*“(\w+)”/.exec(await failureOf(() => north.restart().accountOf('ann', undefined))) ?? []
  assert.is.not(id, '')
  const status = await north.restart({ replaces: [id] }).sealer.sync()
  assert.equal(status.problems, [`values that no holder delivers: 1, such as ${unshared}`])
  assert.equal([await north.has(terms), await tryOpen(ann, unshared)], [true, 'UNREACHABLE'])
})

test('a restored backup serves no erased value, and loses it and the pseudonym again', async () => {
  const { world, north, ann, terms } = await withDeal()
  const leaver = world.signIn(await north.holder.accountOf('a person', undefined))
  const restore = await north.place.backUp()
  ann.submit('remove', { id: 'a' })
  leaver.submit('leave', {})
  await world.sync()
  await restore()
  north.restart()
  assert.equal([await north.has(terms), await tryOpen(ann, terms)], [true, 'NOT_FOUND'])
  await north.sealed.sync()
  assert.equal([await north.has(terms), readdirSync(join(north.folder, 'pseudonyms'))], [false, []])
})

test('a restored cluster must be named, and the later values are only set aside', async () => {
  const { world, north, south, terms } = await withDeal()
  assert.match(
    await failureOf(() => south.newProcess({ store: folderStore(north.folder) }).ready()),
    'the issuer north',
  )
  Object.assign(world, { app: await openDeals(), clusterId: 'second' })
  assert.match(await failureOf(() => north.restart().ready()), 'add “first” to the option replaces')
  assert.is((await north.restart({ replaces: ['first'] }).sealer.sync()).setAside, 1)
  const ann = world.signIn('ann@north')
  assert.is(await tryOpen(ann, terms), 'NOT_FOUND')
  ann.submit('save', { id: 'a', readers: [], terms })
  assert.is(await tryOpen(ann, terms), 'secret')
})

test('going back to a file without sealed values destroys nothing, and customers still sign in', async () => {
  const { world, north, ann, terms } = await withDeal([])
  const account = await north.holder.accountOf('a person', undefined)
  await world.app.kit.upgrade(bundleOf('sealed/unaware'))
  assert.is(await north.restart().accountOf('a person', undefined), account)
  assert.match((await north.sealed.sync({ audit: true })).problems.join(), 'knows no sealed values')
  await world.app.kit.upgrade(dealsFile(3))
  assert.is(await tryOpen(ann, terms), 'secret')
})

test('without the signers, nothing is opened or destroyed', async () => {
  const { north, ann, terms } = await withDeal()
  north.interrupt = (step) => step === 'before query' && Promise.reject(new Error('no majority'))
  assert.is(await tryOpen(north.sealed, terms), 'no majority')
  ann.submit('remove', { id: 'a' })
  assert.match((await north.sealed.sync({ audit: true })).problems.join(), 'no majority')
  assert.ok(await north.has(terms))
})

test('a purge keeps a value whose commit overtakes it, and refuses a commit that comes later', async () => {
  const { north, ann } = await withDeal()
  const [early, late] = [await ann.seal('early'), await ann.seal('late')]
  assert.is(await north.sealed.purge({ olderThanMs: 3_600_000 }), 0)
  at(north, 'before submit', () => ann.submit('save', { id: 'b', readers: [], terms: early }))
  assert.is(await north.sealed.purge({ olderThanMs: 0 }), 1)
  assert.is(await tryOpen(ann, early), 'early')
  assert.is(codeOf(ann.submit('save', { id: 'c', readers: [], terms: late })), 'ERASED')
})

test('a confirmation does not remove a later change', async () => {
  const { south, ann, terms } = await withDeal()
  await tryOpen(south.sealed, terms)
  at(south, 'before submit', () => ann.submit('remove', { id: 'a' }))
  for (let i = 0; i < 2; i++) await south.sealed.sync()
  assert.not(await south.has(terms))
})

test('a copy that arrives after another process has handled its erasure goes too', async () => {
  const { south, ann, terms } = await withDeal()
  at(south, 'before put', () => ann.submit('leave', {}) && south.newProcess().sealer.sync())
  await south.sealed.sync()
  assert.ok(await south.has(terms))
  await south.sealed.sync()
  assert.not(await south.has(terms))
})

test('a copy that is deleted after another process has handled its next row comes back', async () => {
  const { south, ann, terms } = await withDeal()
  const share = (readers: Reader[]) => ann.submit('share', { from: 'a', to: 'a', readers })
  for (let round = 0; round < 2; round++) await south.sealed.sync()
  share([])
  at(south, 'before delete', () => share(['@south']) && south.newProcess().sealer.sync())
  for (let round = 0; round < 2; round++) await south.sealed.sync()
  assert.ok(await south.has(terms))
})

test('nobody stores another’s envelope as its own', async () => {
  const { north } = await Companies.open()
  const envelope = Buffer.from(`musig-sealed-1 ann@north ${'0'.repeat(64)} null\n7`)
  const put = (owner: Account) =>
    failureOf(() =>
      north.holder.put(`${owner}#${sha256Id(envelope)}` as Sealed, { bytes: envelope.length, chunks: [envelope] }),
    )
  assert.is(await put('ann@north'), 'no error')
  assert.match(await put('bob@north'), 'does not match')
})

test('an erasure that fails is reported and repeated, and holds up no other', async () => {
  const { north, ann, terms } = await withDeal()
  const files = await Promise.all([1, 2, 3].map(ann.seal))
  ann.submit('save', { id: 'a', readers: [], files })
  ann.submit('remove', { id: 'a' })
  north.interrupt = (step, sealed) => step === 'before delete' && sealed === terms && Promise.reject(new Error('EIO'))
  assert.is((await north.sealed.sync()).awaitingErasure, 1)
  for (const file of files) assert.not(await north.has(file))
  north.interrupt = undefined
  assert.equal([(await north.sealed.sync()).problems, await north.has(terms)], [[], false])
})

test('a partner that inflates its holds and never answers delays no other erasure', async () => {
  const { world, north, south } = await Companies.open()
  const sue = world.signIn('sue@south')
  sue.submit('save', { id: 'a', readers: [], terms: await sue.seal('secret') })
  await south.sealed.sync()
  invent(world, 'north', 400, ['@south'])
  sue.submit('remove', { id: 'a' })
  const steps: string[] = []
  south.interrupt = (step) => steps.push(step)
  north.instead = async function* () {
    steps.push('asked')
    yield* await Promise.reject<[]>(new Error('it does not respond'))
  }
  const { missing, failingPartners } = await south.sealed.sync()
  assert.equal({ missing, failingPartners }, { missing: 400, failingPartners: ['north'] })
  const earlier = steps.slice(0, steps.indexOf('before delete'))
  assert.equal([earlier.filter((step) => step === 'before submit').length, earlier.includes('asked')], [3, false])
})

test('a partner whose changes nearly fill each page leaves the next company a whole turn', async () => {
  const { world, south } = await Companies.open()
  const sue = world.signIn('sue@south')
  sue.submit('save', { id: 'a', readers: [], files: await Promise.all([1, 2, 3].map(sue.seal)) })
  await south.sealed.sync()
  sue.submit('remove', { id: 'a' })
  invent(world, 'north', 179, ['@south'])
  const steps: string[] = []
  south.interrupt = (step, path) => {
    if (step === 'before delete') steps.push('delete')
    if (step === 'before query' && `${path}`.endsWith('change:*180,')) steps.push('round')
  }
  await south.sealed.sync()
  assert.equal(steps.slice(0, 4), ['round', 'delete', 'delete', 'delete'])
})

test('a file that cannot be read holds up neither an erasure nor a list, and is copied again', async () => {
  const { world, north, south, ann, terms } = await withDeal()
  const other = await ann.seal('other')
  ann.submit('save', { id: 'b', readers: ['@south'], terms: other })
  await world.sync()
  for (const { folder } of [north, south]) {
    const file = join(folder, 'values', ...(folder === north.folder ? other : terms).split('#'))
    rmSync(file)
    symlinkSync(file, file)
  }
  const opened = await Promise.all([terms, other].map((sealed) => tryOpen(ann, sealed)))
  for (const id of ['a', 'b']) ann.submit('remove', { id })
  await south.sealed.sync()
  assert.equal([opened, readdirSync(join(south.folder, 'values', ann.account))], [['secret', 'other'], []])
})

test('the audit replaces a damaged copy before anybody asks for it', async () => {
  const { world, north, ann, terms } = await withDeal()
  await world.sync()
  writeFileSync(join(north.folder, 'values', ...terms.split('#')), '')
  await north.restart().sealer.sync()
  ann.submit('share', { from: 'a', to: 'a', readers: [] })
  assert.is(await tryOpen(ann, terms), 'secret')
})

test('the status reports erasures that hang', async () => {
  const { north, ann } = await withDeal()
  ann.submit('remove', { id: 'a' })
  let problems: string[] = []
  at(north, 'before delete', () => {
    const later = performance.now() + 600_000
    performance.now = () => later
    problems = north.sealed.status().problems
    Reflect.deleteProperty(performance, 'now')
  })
  assert.equal((await north.sealed.sync()).problems, [])
  assert.match(problems.join(), 'erasures are more than five minutes behind')
})

test('many readers of a new value cause one copy', async () => {
  const { world, south, terms } = await withDeal(['sue@south'])
  const tabs = Array.from({ length: 20 }, () => world.signIn('sue@south'))
  let copies = 0
  south.interrupt = (step) => step === 'before put' && copies++
  const opened = await Promise.all(tabs.map((tab) => tryOpen(tab, terms)))
  assert.equal([[...new Set(opened)], copies], [['secret'], 1])
})

test('customers share their reads, and do not wait behind one who floods the server', async () => {
  const { world, north, terms } = await withDeal(['b.b@north'])
  for (const account of ['eve@north', 'b.b@north'] as const) world.signIn(account)
  const open = (account: Account, sealed: Sealed) =>
    tryOpen(
      sealerAt(() => north.holder, account),
      sealed,
    )
  let reads = 0
  north.interrupt = (step) => step === 'before query' && reads++
  const opened = await Promise.all(Array.from({ length: 200 }, () => open('b.b@north', terms)))
  assert.equal([[...new Set(opened)], reads < 12], [['secret'], true])

  const paths: string[] = []
  north.interrupt = (step, path) => step === 'before query' && paths.push(`${path}`)
  const flood = Array.from({ length: 1000 }, () => open('eve@north', terms))
  await Promise.all([...flood, open('ann@north', terms)])
  assert.ok(paths.slice(0, 6).some((path) => path.includes('aann')))
})

test('a list that needs several reads never combines an earlier hold with a later group', async () => {
  const { world, north, ann, terms } = await withDeal(['team/red'])
  const eve = world.signIn('eve@north')
  let reads = 0
  north.interrupt = async (step) => {
    if (step !== 'before query' || ++reads !== 2) return
    await new Promise(setImmediate)
    ann.submit('share', { from: 'a', to: 'a', readers: [] })
    eve.submit('join', { group: 'team/red' })
  }
  const padding = Array.from({ length: 120 }, (_, i) => `u${i}@north#${'0'.repeat(64)}` as Sealed)
  const [opened] = await Promise.all([terms, ...padding].map((sealed) => tryOpen(eve, sealed)))
  assert.equal([opened, reads > 1], ['NOT_FOUND', true])
})

test('a request gets no answer from a read that began before it, and no right of another caller', async () => {
  const { world, north, ann, terms } = await withDeal(['bob@north'])
  for (const account of ['bob@north', 'eve@north'] as const) world.signIn(account)
  const open = (account: Account) =>
    tryOpen(
      sealerAt(() => north.holder, account),
      terms,
    )
  const mixed = await Promise.all(Array.from({ length: 12 }, (_, i) => open(i % 2 ? 'eve@north' : 'bob@north')))
  assert.equal(
    mixed,
    mixed.map((_, i) => (i % 2 ? 'NOT_FOUND' : 'secret')),
  )
  let later: Promise<unknown> | undefined
  at(north, 'after query', () => {
    ann.submit('share', { from: 'a', to: 'a', readers: [] })
    later = open('bob@north')
    return new Promise(setImmediate)
  })
  assert.equal([await open('bob@north'), await later], ['secret', 'NOT_FOUND'])
})

test('a partner’s key opens nothing once it is replaced', async () => {
  const { north, ann, terms } = await withDeal()
  ann.submit('setIssuer', { name: 'south', key: publicKeyOf('another') })
  const thief = { name: '@south', publicKey: publicKeyOf('south-login') } as const
  assert.match(await failureOf(() => north.holder.open([terms], thief)), 'knows no partner')
})

test('a further row of a value changes no answer, so that the signers’ replies match', async () => {
  const { north, ann, terms } = await withDeal(['@south', 'team/red'])
  const { state } = north.holder
  const answers = async () => [[...(await state.standings([terms]))], await state.holdsAfter('')]
  const before = await answers()
  ann.submit('share', { from: 'a', to: 'b', readers: ['@south', 'team/red'] })
  assert.equal(await answers(), before)
})

test('holds that exceed the steps of one query are read in parts', async () => {
  const { world, north } = await Companies.open()
  const readers = Array.from({ length: 100 }, (_, i): Reader => `team/${`${i}`.padStart(64, 'x')}`)
  invent(world, 'north', 60, readers, 1)
  assert.throws(() => world.app.kit.query('sealed:@north:hold:*180,'), /steps/)
  assert.is((await north.sealed.sync({ audit: true })).missing, 60)
})

test('simultaneous uploads and a partner’s copies stay within their quotas, and erasure frees them', async () => {
  const { north, south, ann, terms } = await withDeal()
  north.restart({ accountBytes: 3 * 4096 })
  const results = await Promise.allSettled([1, 2, 3, 4].map(ann.seal))
  assert.is(results.filter(({ status }) => status === 'fulfilled').length, 2)
  assert.match(
    (await south.restart({ partnerBytes: 100 }).sealer.sync()).problems.join(),
    'raise the option partnerBytes',
  )
  assert.not(await south.has(terms))
  ann.submit('remove', { id: 'a' })
  await north.sealed.sync()
  assert.is(await failureOf(() => ann.seal(5)), 'no error')
})

test('a repeated upload succeeds although it has filled the quota, unless it or the stored copy is damaged', async () => {
  const { north } = await Companies.open()
  north.restart({ accountBytes: 2 * 4096 })
  const uploads = new Map<Sealed, Uint8Array>()
  const upload = (sealed: Sealed, envelope = uploads.get(sealed) ?? new Uint8Array()) => {
    uploads.set(sealed, uploads.get(sealed) ?? envelope)
    return north.holder.put(sealed, { bytes: envelope.length, chunks: [envelope] })
  }
  const ann = sealerOf('ann@north', { put: upload, async *get() {} })
  const [first, second] = [await ann.seal(1), await ann.seal(2)]
  await Promise.all([upload(first), upload(second)])
  assert.match(await failureOf(() => ann.seal(3)), 'quota')
  assert.match(await failureOf(() => upload(first, uploads.get(second))), 'does not match')
  await folderStore(north.folder).put(first, [uploads.get(second) ?? new Uint8Array()])
  assert.match(await failureOf(() => upload(first)), 'quota')
})

test('a person keeps an existing account, and is someone new after its erasure', async () => {
  const { world, north, south, ann, terms } = await withDeal()
  // The second round checks the new copy, so that only the queue can tell the partner of the erasure.
  for (let round = 0; round < 2; round++) await world.sync()
  const accountOfAnn = () => north.holder.accountOf('the id of Ann', 'ann@north')
  assert.is(await accountOfAnn(), 'ann@north')
  assert.match(await north.holder.accountOf('the id of Bob', 'bob@north'), /^[0-9a-f]{24}@north$/)
  ann.submit('leave', {})
  const [first, second] = await Promise.all([accountOfAnn(), accountOfAnn()])
  await world.sync()
  assert.is.not(first, 'ann@north')
  assert.equal([second, await accountOfAnn()], [first, first])
  assert.equal([await north.has(terms), await south.has(terms)], [false, false])
})

test.after(removeFolders)

test('a value is unusable only once every holder has answered that it lacks it', async () => {
  const { world, north, south, west, ann } = await Companies.open()
  const open = (company: Pick<typeof ann, 'open'>, sealed: Sealed) =>
    company
      .open(sealed, String)
      .catch(ignoreUnusable)
      .catch((error) => error.code)
  const restoreNorth = await north.place.backUp()
  const [terms, invented] = [await ann.seal('terms'), `ann@north#${'0'.repeat(64)}` as Sealed]
  ann.submit('save', { id: 'a', readers: ['@south', '@west'], terms, files: [invented] })
  assert.is(await open(west.sealed, terms), 'terms')
  await restoreNorth()
  west.instead = () => {
    throw new Error('it is down')
  }
  assert.is(await open(south.sealed, terms), 'UNREACHABLE')
  west.instead = async function* () {
    yield [terms, { bytes: 1, chunks: [new Uint8Array(1)] }]
  }
  assert.is(await open(south.sealed, terms), 'UNREACHABLE')
  west.instead = undefined
  assert.is(await open(south.sealed, terms), 'terms')
  for (const company of [north.sealed, south.sealed, world.app.company('south')])
    assert.equal([await open(company, invented), await tryOpen(company, invented)], [undefined, 'UNREACHABLE'])
  ann.submit('remove', { id: 'a' })
  assert.is(await open(south.sealed, terms), undefined)
})

for (const fault of ['an unreadable file', 'an unmounted volume'])
  test(`${fault} does not make a value unusable`, async () => {
    const { north, south, ann } = await Companies.open()
    const terms = await ann.seal('terms')
    ann.submit('save', { id: 'a', readers: ['@south'], terms })
    const open = ({ sealed }: typeof north) =>
      sealed
        .open(terms, String)
        .catch(ignoreUnusable)
        .catch(() => 'throws')
    const path = fault === 'an unreadable file' ? join(north.folder, 'values', ...terms.split('#')) : north.folder
    renameSync(path, `${path}.away`)
    mkdirSync(path)
    assert.equal([await open(north), await open(south)], ['throws', 'throws'])
    rmSync(path, { recursive: true })
    renameSync(`${path}.away`, path)
    assert.equal([await open(north), await open(south)], ['terms', 'terms'])
  })

test('JSON in the place of a file is unusable, as is a file that nobody has', async () => {
  const { south, ann } = await Companies.open()
  const file = await ann.sealFile(new File(['text'], 'a.txt'))
  const files = [file, await ann.seal('text'), `ann@north#${'0'.repeat(64)}`] as (typeof file)[]
  ann.submit('save', { id: 'a', readers: ['@south'], files })
  const textOf = async (one: typeof file) => (await south.sealed.openFile(one).catch(ignoreUnusable))?.text()
  assert.equal(await Promise.all(files.map(textOf)), ['text', undefined, undefined])
})

test.run()
