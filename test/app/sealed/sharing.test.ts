// runs in CI
// time limit: 300 s
/** Who may open a sealed value, and what operations and migrations may do with its reference. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Reader, Sealed } from '../../../src/app.js'
import { AppTestKit, publicKeyOf } from '../../../src/app-testing.js'
import { outcomeOf } from '../../../src/lib/app/machine/failures.js'
import { deviceKey, issuerKey } from '../../../src/lib/app/machine/keys.js'
import { bundleOf, codeOf, failureOf } from '../notes-kit.js'
import { dealsFile, initialValues, keysOfDeal, openDeals, submitQuickly, tryOpen } from './companies.js'
import type { Deal } from './deals.js'

async function withDeal(readers: Reader[] = []) {
  const app = await openDeals()
  const [ann, bob, sue] = [app.signIn('ann@north'), app.signIn('bob@north'), app.signIn('sue@south')]
  const terms: Sealed = await ann.seal('secret')
  const deal = { id: 'a', readers, terms }
  assert.is(submitQuickly(app, ann.account, { op: 'save', ...deal }, deal), 'ok')
  return { app, ann, bob, sue, terms }
}

test('the owner, the holders and the named accounts open a value, and the row’s scope grants nothing', async () => {
  const { app, ann, bob, sue, terms } = await withDeal(['sue@south'])
  for (const reader of [ann, sue, app.company('north'), app.company('south')])
    assert.is(await tryOpen(reader, terms), 'secret')
  assert.is(bob.get('deal', ['public', 'a'])?.terms, terms)
  for (const other of [bob, app.signIn('sam@south'), app.company('west')])
    assert.is(await tryOpen(other, terms), 'NOT_FOUND')
  app.forget(sue.account)
  assert.is(await tryOpen(sue, terms), 'REJECTED')
})

test('a group covers only its present members at the holders of the same row', async () => {
  const { ann, bob, sue, terms } = await withDeal(['team/red'])
  ann.submit('share', { from: 'a', to: 'b', readers: ['@south'] })
  for (const member of [bob, sue]) member.submit('join', { group: 'team/red' })
  assert.equal([await tryOpen(bob, terms), await tryOpen(sue, terms)], ['secret', 'NOT_FOUND'])
  bob.submit('quit', { group: 'team/red' })
  assert.is(await tryOpen(bob, terms), 'NOT_FOUND')
  ann.submit('remove', { id: 'a' })
  bob.submit('join', { group: 'team/red' })
  assert.is(await tryOpen(bob, terms), 'NOT_FOUND')
})

test('having read a row gives its value neither to a new reader nor to a new row', async () => {
  const { bob, sue, terms } = await withDeal(['sue@south', '@south'])
  const deal = { id: 'b', readers: [bob.account], terms }
  assert.throws(() => bob.submit('spread', { from: 'a', to: 'a', readers: [bob.account] }), /to a new reader/)
  assert.throws(() => bob.submit('readThenStore', { from: 'a', deal }), /gains a sealed value/)
  assert.throws(() => bob.submit('shareThenStore', { from: 'a', deal }), /gains a sealed value/)
  bob.submit('save', { id: 'c', readers: [], loose: terms })
  assert.throws(() => bob.submit('shareLoose', { from: 'c', to: 'b', readers: [bob.account] }), /needs a sealed field/)
  assert.is(await tryOpen(bob, terms), 'NOT_FOUND')
  assert.is(codeOf(bob.submit('spread', { from: 'a', to: 'a', readers: ['@south'] })), 'ok')
  assert.is(await tryOpen(sue, terms), 'NOT_FOUND')
})

test('a reshare that changes nothing lets no later put take the value', async () => {
  const { ann, bob, terms } = await withDeal()
  ann.submit('share', { from: 'a', to: 'courier', readers: ['@south'] })
  const deal = { id: 'b', readers: [bob.account], terms }
  assert.throws(() => bob.submit('shareThenStore', { from: 'a', deal }), /gains a sealed value/)
})

test('a reference in the input cannot take the permit of a reshare, unless its owner has sent it', async () => {
  const { app, ann, bob, terms } = await withDeal()
  ann.submit('share', { from: 'a', to: 'courier', readers: ['@south'] })
  const input = { from: 'a', deal: { id: 'b', readers: [bob.account], terms } }
  assert.is(codeOf(bob.submit('storeBeforeSharing', input)), 'NOT_OWNER')
  const plain = JSON.stringify({ op: 'storeBeforeSharing', ...input })
  const escaped = plain.replace(terms, terms.replace(/\d/g, '\\u003$&'))
  assert.is(codeOf(outcomeOf(app.kit.submit(new TextEncoder().encode(escaped), { as: bob.account }))), 'NOT_OWNER')
  assert.is(await tryOpen(bob, terms), 'NOT_FOUND')
  assert.is(codeOf(bob.submit('storeBeforeSharing', { from: 'a', deal: { id: 'b', readers: [] } })), 'ok')
  assert.is(codeOf(ann.submit('storeBeforeSharing', input)), 'ok')
})

test('a reshare lets no other field of the same put take the value', async () => {
  const { bob, terms } = await withDeal()
  const send = (files: Sealed[]) =>
    bob.submit('shareBeside', { from: 'a', deal: { id: '', readers: [bob.account], files } })
  assert.throws(() => send([terms]), /gains a sealed value/)
  assert.is(codeOf(send([])), 'ok')
  // Now the intended field changes nothing.
  assert.throws(() => send([terms]), /to a new reader/)
  assert.is(await tryOpen(bob, terms), 'NOT_FOUND')
})

test('a value that is reshared in two fields leaves no permit for a later put', async () => {
  const { ann, bob, terms } = await withDeal()
  ann.submit('save', { id: 'a', readers: [], terms, files: [terms, terms] })
  const send = (files: Sealed[]) =>
    bob.submit('shareAllThenStore', { from: 'a', deal: { id: 'b', readers: [bob.account], files } })
  assert.throws(() => send([terms]), /gains a sealed value/)
  assert.is(codeOf(send([])), 'ok')
})

test('the readers cannot depend on another table or on the clock', async () => {
  const { ann, terms } = await withDeal()
  for (const id of ['usesTable', 'usesClock'])
    assert.throws(() => ann.submit('save', { id, readers: ['@south'], terms }), /must depend on the row alone/, id)
})

test('timers share a value and erase an account, and a repeated submit counts its row once', async () => {
  const { app, ann, sue, terms } = await withDeal()
  const deal = { id: 'b', readers: [], terms: await ann.seal('second') }
  for (let i = 0; i < 2; i++) assert.is(codeOf(ann.submit('save', deal, { id: 'once' })), 'ok')
  ann.submit('remove', { id: 'b' })
  assert.is(await tryOpen(ann, deal.terms), 'NOT_FOUND')
  ann.submit('discloseThenLeave', { id: 'a' })
  for (const expected of ['NOT_FOUND', 'secret', 'NOT_FOUND']) {
    assert.is(await tryOpen(sue, terms), expected)
    app.kit.advance(1000)
  }
})

test('sealedBy checks the owner against the sender', async () => {
  const { app, ann, bob, terms } = await withDeal()
  const deal = { id: 'b', readers: [bob.account], terms }
  assert.is(codeOf(bob.submit('save', deal)), 'NOT_OWNER')
  assert.is(codeOf(bob.submit('saveAs', { owner: ann.account, deal })), 'NOT_OWNER')
  const priced = { owner: '@north', deal: { ...deal, terms: await app.company('north').seal(7) } } as const
  for (const other of [bob, app.company('south')]) assert.is(codeOf(other.submit('saveAs', priced)), 'NOT_OWNER')
  assert.is(codeOf(app.company('north').submit('saveAs', priced)), 'ok')
  assert.is(await tryOpen(bob, priced.deal.terms), 7)
  app.forget(ann.account)
  assert.is(codeOf(ann.submit('saveAs', { owner: ann.account, deal })), 'NOT_OWNER')
})

test('a stale form that saves A, B and A again keeps B', async () => {
  const { ann, terms } = await withDeal()
  const second = await ann.seal('second')
  ann.submit('save', { id: 'a', readers: [], terms: second })
  assert.is(codeOf(ann.submit('save', { id: 'a', readers: [], terms })), 'ERASED')
  assert.equal([await tryOpen(ann, terms), await tryOpen(ann, second)], ['NOT_FOUND', 'second'])
})

test('a value outlives a move and all but its last row, which a timer can delete', async () => {
  const { app, ann, sue, terms } = await withDeal(['sue@south'])
  ann.submit('share', { from: 'a', to: 'b', readers: [sue.account], moves: true })
  assert.is(codeOf(ann.submit('save', { id: 'c', readers: [sue.account], files: [terms, terms] })), 'ok')
  ann.submit('remove', { id: 'b' })
  ann.submit('expire', { id: 'c' })
  assert.is(await tryOpen(sue, terms), 'secret')
  app.kit.advance(1000)
  assert.is(await tryOpen(ann, terms), 'NOT_FOUND')
})

test('an operation fails if a value reaches no declared field, or an unknown company', async () => {
  const { ann, terms } = await withDeal()
  assert.throws(() => ann.submit('storeLoosely', { value: terms }), /reached no sealed field/)
  assert.is(codeOf(ann.submit('save', { id: 'b', readers: ['@east'], terms }, { id: 'once' })), 'UNKNOWN_READER')
  assert.throws(() => ann.submit('save', { id: 'b', readers: ['public' as Reader], terms }), /must look like/)
})

test('neither an operation nor a caller sees a row’s record, and an input cannot plant one', async () => {
  const { ann, bob, terms } = await withDeal()
  assert.equal(ann.submit('show', { id: 'a' }), { ok: true, result: { id: 'a', readers: [], terms } })
  const row = { id: 'a', readers: [], terms }
  assert.equal([ann.get('deal', ['public', 'a']), ann.list('deal', ['public']).rows], [row, [row]])
  const planted = { 'musig:sealed': { key: 'in:public:deal:b', sharing: { [terms]: [] } } }
  bob.submit('save', { id: 'b', readers: [], ...planted })
  bob.submit('remove', { id: 'b' })
  assert.is(await tryOpen(ann, terms), 'secret')
  assert.throws(() => bob.submit('note', planted), /has no sealed field/)
  const rows = { deal: [{ id: 'b', readers: [], terms, ...planted }] }
  assert.match(
    await failureOf(() => AppTestKit.open(dealsFile(), { initialValues: { ...initialValues(), rows } })),
    'can add',
  )
})

test('one value reaches 250 accounts and 199 groups, and a row takes 15 files at once', async () => {
  const { app, ann, sue, terms } = await withDeal()
  const share = (to: string, readers: Reader[]) =>
    submitQuickly(
      app,
      'ann@north',
      { op: 'share', from: 'a', to, readers },
      { id: to, readers, terms },
      { id: 'a', readers: [] },
    )
  const many = (length: number, name: (i: number) => Reader) => Array.from({ length }, (_, i) => name(i))
  for (let row = 0; row < 10; row++)
    assert.is(
      share(
        `r${row}`,
        many(25, (i) => `u${row}-${i}@south`),
      ),
      'ok',
    )
  for (let row = 0; row < 10; row++)
    assert.is(share(`g${row}`, ['@south', ...many(row ? 20 : 19, (i) => `team/${row}-${i}`)]), 'ok')
  assert.is(share('more', ['team/more']), 'TOO_MANY_READERS')
  assert.is(await tryOpen(app.signIn('u9-9@south'), terms), 'secret')
  const files = await Promise.all(many(15, () => '@north').map((_, i) => sue.seal(i)))
  const deal: Deal = { id: 'f', readers: ['@north'], files }
  const keys = keysOfDeal(deal).filter((key) => !key.includes('moved'))
  const deps = [...keys.filter((key) => !key.includes('@south:change')), deviceKey(sue.publicKey), issuerKey('north')]
  assert.ok(app.kit.submit({ op: 'save', ...deal }, { as: sue.account, deps }).ok)
  assert.ok(app.kit.submit({ op: 'remove', id: 'f' }, { as: ann.account, deps: keys }).ok)
})

test('an erased account’s values open for nobody, and its issuer cannot bring it back', async () => {
  const { app, ann, sue, terms } = await withDeal(['sue@south'])
  ann.submit('leave', {})
  for (const reader of [sue, app.company('north')]) assert.is(await tryOpen(reader, terms), 'NOT_FOUND')
  assert.throws(() => app.unban(ann.account), /ERASED/)
  assert.throws(() => app.signIn(ann.account, { device: 'new' }), /BANNED/)
})

test('only an issuer’s present key reads and changes its records', async () => {
  const { app, ann } = await withDeal(['@south'])
  const send = (op: string, as: string) => app.kit.submit({ op, issuer: 'south', store: 'x' }, { as }).ok
  for (const op of ['sealed.register', 'sealed.confirm', 'sealed.abandon'])
    assert.equal([send(op, 'north-login'), send(op, 'south-login')], [false, true])
  const list = (issuer: string) => app.kit.query<unknown[]>(`sealed:@${issuer}:hold:*9,`, { as: 'south-login' })
  assert.is(list('south')?.length, 1)
  assert.throws(() => list('north'), /not granted/)
  ann.submit('setIssuer', { name: 'south', key: publicKeyOf('another') })
  assert.throws(() => list('south'), /not granted/)
})

test('an upgrade may move a value, but may not add, drop or change it or its readers', async () => {
  const { app, ann, sue, terms } = await withDeal(['sue@south'])
  const upgrade = (version: number, change: string) => failureOf(() => app.kit.upgrade(dealsFile(version, change)))
  for (const change of ['undeclared', 'dropped', 'deleted', 'added', 'changed', 'readers', 'droppedTable'])
    assert.match(await upgrade(3, change), 'only an operation can', change)
  for (const change of ['undeclared', 'readers'])
    assert.match(await upgrade(1, change), 'only an operation can', change)
  assert.is(await upgrade(1, 'rebuilt'), 'no error')
  assert.is(await upgrade(2, 'rebuilt'), 'no error')
  assert.is(await tryOpen(sue, terms), 'secret')
  ann.submit('remove', { id: 'a' })
  assert.is(await tryOpen(ann, terms), 'NOT_FOUND')
  assert.is(await upgrade(3, 'undeclared'), 'no error')
})

test('a row that a file without sealed values has copied cannot release the original’s hold', async () => {
  const { app } = await withDeal()
  await app.kit.upgrade(bundleOf('sealed/unaware'))
  app.kit.submit({})
  assert.match(await failureOf(() => app.kit.upgrade(dealsFile(3))), /can add a sealed value.*deal:copy/)
})

test('content is untrusted: a parser checks it, and a file’s name and type cannot run a script', async () => {
  const { ann, terms } = await withDeal()
  const quoting = await failureOf(() => ann.open(terms, (value) => JSON.parse(`${value}`)))
  assert.is(quoting, 'ann@north has sealed a value of the wrong form')
  for (const lossy of [new Map(), { n: Number.NaN }, undefined])
    assert.match(await failureOf(() => ann.seal(lossy)), 'plain JSON')
  const given = [
    new File(['<svg/>'], '../a\n.svg', { type: 'image/svg+xml' }),
    new File([], 'Ä 1.pdf', { type: 'application/pdf' }),
  ]
  const files = await Promise.all(given.map(ann.sealFile))
  ann.submit('save', { id: 'b', readers: [], files })
  assert.equal(
    (await Promise.all(files.map(ann.openFile))).map(({ name, type, size }) => [name, type, size]),
    [
      ['_._a_.svg.bin', 'application/octet-stream', 6],
      ['Ä 1.pdf', 'application/pdf', 0],
    ],
  )
})

test.run()
