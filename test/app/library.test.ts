// runs in CI
/** Operations, tables, timers, initial values and upgrades of `musig-paxos/app`, in the sandbox. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { outcomeOf } from '../../src/lib/app/machine/failures.js'
import type { Json } from '../../src/lib/base/canonical-json.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { openInSharedSandbox } from '../../src/lib/node/execution/keyed/shared-sandbox.js'
import type { StoredEntry } from '../../src/lib/protocol/machines/keyed-state-machine.js'
import { firingOf } from '../../src/lib/protocol/machines/timers.js'
import { checkingLayout } from '../../src/lib/tools/cluster/apps/check-layout.js'
import { openVersion } from '../../src/lib/tools/test-kit/open-machine.js'
import { TestKit } from '../../src/lib/tools/test-kit/test-kit.js'
import { freshSeed } from '../fresh-seed.js'
import { isLongRun } from '../long-run.js'
import type { Note } from './notes.js'
import { codeOf, failureOf, idsOf, initialValues, notesFile, openNotes } from './notes-kit.js'

const DONE = { ok: true, result: null }

function note(id: string, fields: Partial<Note> = {}): Note {
  return { scope: 'ann@north', id, slug: '', tags: [], rank: 0, stars: 0, ...fields }
}

function entriesIn(kit: TestKit, prefix: string): { key: string; value: Note }[] {
  return kit.query<{ entries: { key: string; value: Note }[] }>(`${prefix}*`)?.entries ?? []
}

/** Derives the index entries without the library, and so also pins the layout of keys. */
function assertIndexesMatchRows(kit: TestKit, hasTags: boolean, message: string): void {
  const stored = entriesIn(kit, 'in:').filter(({ key }) => key.includes(':note'))
  const implied = stored
    .filter(({ key }) => key.includes(':note:'))
    .flatMap(({ value: row }): [string, object][] => {
      const { scope, id, slug, rank, tags } = row
      return [
        [`in:${scope}:note:${id}`, row],
        [`in:${scope}:note.byRank:${`${rank}`.padStart(16, '0')}:${id}`, { id, rank, scope }],
        ...(hasTags ? tags : []).map((tag): [string, object] => [
          `in:${scope}:note.byTag:${tag}:${id}`,
          { id, scope, tags },
        ]),
        ...(slug ? [[`in:private:note.bySlug:${slug}`, { id, slug }] as [string, object]] : []),
      ]
    })
  const slugs = implied.map(([key]) => key).filter((key) => key.includes('bySlug'))
  assert.is(new Set(slugs).size, slugs.length, message)
  assert.equal(Object.fromEntries(stored.map(({ key, value }) => [key, value])), Object.fromEntries(implied), message)
}

test('a failure has a code, and that of a schema names the field', async () => {
  const { app, kit, ann } = await openNotes()
  const send = (payload: unknown) => outcomeOf(kit.submit(payload, { as: ann.account }))
  for (const payload of [null, 1, [], {}, { op: 'constructor' }, { op: '__proto__' }, { op: ['write'] }])
    assert.is(codeOf(send(payload)), 'UNKNOWN_OPERATION')
  assert.is(codeOf(send(Uint8Array.of(0xff))), 'INVALID_INPUT')
  assert.equal(send({ op: 'write', id: 'a', tags: ['x', 1] }), {
    ok: false,
    code: 'INVALID_INPUT',
    message: 'Invalid input',
    field: 'tags.1',
  })
  assert.equal(send({ op: 'pair' }), { ok: false, code: 'INVALID_INPUT', message: 'no text', field: 'left: "x".0' })
  assert.equal(send({ op: 'double' }), { ok: false, code: 'INVALID_INPUT', message: 'give a number' })
  assert.throws(() => ann.submit('write', { id: 'a', op: 'add' } as { id: string }), /has a field “op”/)
  assert.equal(app.stranger('eve').submit('double', { number: 2 }), { ok: true, result: 4 })
  assert.equal(ann.submit('write', { id: 'a', team: 'red' }), {
    ok: false,
    code: 'FORBIDDEN',
    message: 'this is not your team',
    field: 'team',
  })
  assert.is(codeOf(outcomeOf(kit.submit({ op: 'double', number: 1 }))), 'SIGNED_OUT')
  assert.is(codeOf(outcomeOf(kit.submit({ op: 'whoAmI' }, { as: ann.account, deps: ['other'] }))), 'FAILED')
})

test('any text is one part of a key, numbers sort, and pages stay in their scope', async () => {
  const { kit, ann, bob } = await openNotes()
  const ids = ['a', 'a:b', 'a%3ab', 'a*', 'a*1,', '', '\u00e9', ':\u0301', 'a,b']
  for (const [i, id] of ids.entries()) assert.equal(ann.submit('write', { id, rank: 10 ** i - 1 }), DONE)
  for (const id of ids) assert.is(ann.get('note', [ann.account, id])?.id, id)
  assert.equal(idsOf(ann.list('note', [ann.account], { startsWith: 'a*' })), ['a*', 'a*1,'])
  const seen: string[] = []
  for (let after: string | null | undefined; after !== null; ) {
    const page = ann.list('note.byRank', [ann.account], { limit: 3, after })
    seen.push(...idsOf(page))
    after = page.next
  }
  assert.equal(seen, ids)
  assert.equal(kit.query('in:bob@north:note:*100,in:ann@north:', { as: bob.account }), { rows: [], next: null })
  for (const after of ['a', 'z', 0, ann.list('note.byRank', [ann.account], { limit: 1 }).next])
    assert.throws(() => ann.list('note', [ann.account], { after: after as string }), /“next” of an earlier page/)
  for (const path of ['in:*100,in:bob@north:', 'musig-app:layout', 'app:layout'])
    assert.throws(() => kit.query(path, { as: bob.account }), /not granted/)
  assert.throws(() => ann.list('note', [ann.account], { limit: 201 }), /from 1 to 200, not 201/)
  assert.throws(() => ann.submit('write', { id: 'a', rank: -1 }), /whole number from 0, not -1/)
  assert.match(JSON.stringify(ann.submit('write', { id: 'x'.repeat(128) })), 'at most 128 bytes')
})

test('texts sort with the colon after them, unless they end in two spaces', async () => {
  const { ann } = await openNotes()
  const sorted = ['Ann', 'Ann 2', 'Ann Lee', 'Ann2', 'Anna']
  for (const id of sorted) ann.submit('write', { id, tags: [`a ${id}`, `b ${id}  `] })
  const list = (startsWith: string) => idsOf(ann.list('note.byTag', [ann.account], { startsWith }))
  assert.equal(list('a '), ['Ann 2', 'Ann Lee', 'Ann2', 'Ann', 'Anna'])
  assert.equal(list('b '), sorted)
})

test('two spellings of a text never name one row, but they find the same index entries', async () => {
  const { ann, bob } = await openNotes()
  const spellings = [
    ['\u00e9', 'e\u0301'],
    ['K', '\u212a'],
    ['a:\u00e9', 'a:e\u0301'],
  ] as const
  for (const [id, other] of spellings) {
    assert.equal(ann.submit('write', { id, slug: other }), DONE)
    assert.is(codeOf(ann.submit('write', { id: other })), 'INVALID_INPUT')
    assert.is(codeOf(ann.submit('rename', { id: other, slug: '' })), 'INVALID_INPUT')
    assert.is(codeOf(ann.submit('erase', { id: other })), 'INVALID_INPUT')
    assert.is(codeOf(bob.submit('write', { id, slug: id })), 'DUPLICATE')
    assert.is(ann.get('note', [ann.account, other])?.id, id)
  }
  assert.match(await failureOf(() => openNotes({ rows: { note: [note('e\u0301')] } })), /row 1 .* NFC/)
})

test('initial rows get their index entries, and a page of 200 fits the budget', async () => {
  const rows = Array.from({ length: 201 }, (_, i) => note(`n${i}`, { rank: i, tags: ['one', 'two'] }))
  const { kit, ann } = await openNotes({ rows: { note: rows } })
  assertIndexesMatchRows(kit, true, 'after the start')
  const page = ann.list('note.byTag', [ann.account, 'two'], { limit: 200 })
  assert.is(page.rows.length, 200)
  assert.is(ann.list('note.byTag', [ann.account, 'two'], { after: page.next }).rows.length, 1)
})

test('wrong initial values are refused with their place', async () => {
  const cases: [Record<string, Json>, RegExp][] = [
    [{ 'in:ann@north:note:a': note('a') }, /“in:ann@north:note:a”; list the row below “rows”/],
    [{ issuer: {} }, /key “issuer”; use “issuers” and “rows”/],
    [{ issuers: { North: 'ab'.repeat(32) } }, /unlike “North”/],
    [{ issuers: { north: 'north-login' } }, /write !publicKey NAME/],
    [{ rows: { notes: [note('a')] } }, /no table “notes”/],
    [{ rows: { note: note('a') } }, /must be a list/],
    [initialValues({ note: [note('a'), { id: 'b' }] }), /row 2 of the table “note” does not suit/],
    [initialValues({ note: [note('a', { slug: 's' }), note('b', { slug: 's' })] }), /row 2 .* same key/],
  ]
  for (const [values, message] of cases)
    assert.match(await failureOf(() => TestKit.open(notesFile(2), { initialValues: values })), message)
})

test('two rows cannot share an index key, even if the handler catches the failure', async () => {
  const { ann, bob } = await openNotes()
  ann.submit('write', { id: 'a', slug: 'home' })
  bob.submit('write', { id: 'b', slug: 'away' })
  assert.is(codeOf(bob.submit('rename', { id: 'b', slug: 'home' })), 'DUPLICATE')
  ann.submit('rename', { id: 'a', slug: 'other' })
  assert.equal(bob.submit('rename', { id: 'b', slug: 'home' }), DONE)
  assert.equal(ann.submit('lookUp', { slug: 'home' }), { ok: true, result: 'b' })
  assert.equal(ann.submit('lookUp', { slug: 'away' }), DONE)
})

test('a timer whose keys can be known fires once each time', async () => {
  const { kit, ann } = await openNotes()
  ann.submit('write', { id: 'a', rank: 1 })
  assert.not.match(kit.findKeys({ op: 'promote', id: 'a' }, { as: ann.account }).join(), 'counter')
  ann.submit('promote', { id: 'a' })
  const receipts = kit.advance(10_000).map(({ receipt }) => receipt)
  assert.equal(receipts, [DONE, DONE, DONE])
  assert.is(ann.list('note.byRank', [ann.account]).rows[0]?.rank, 3001)
  assert.equal(kit.get('in:private:counter:promotions'), { name: 'promotions', value: 3 })
  ann.submit('promote', { id: 'a' })
  ann.submit('demote', { id: 'a' })
  assert.equal(kit.timers, [])
})

test('a timer finds keys that did not exist when it was set, and takes effect once', async () => {
  const { app, kit, ann } = await openNotes()
  ann.submit('write', { id: 'a', rank: 1 })
  ann.submit('promote', { id: 'a' })
  ann.submit('inviteLater', {})
  ann.submit('write', { id: 'a', rank: 7 })
  const phone = app.signIn(ann.account, { device: 'phone' })
  assert.is(kit.advance(1000).length, 4)
  assert.equal(ann.get('note', [ann.account, 'a']), note('a', { rank: 1007, stars: 1 }))
  assert.equal(phone.list('note', ['team/authors']).rows, [])
})

test('a timer that needs too many keys fails and does not repeat', async () => {
  const { kit, ann } = await openNotes()
  ann.submit('startGreedy', {})
  assert.throws(() => kit.advance(1000), /more than 63 keys/)
  assert.equal(kit.timers, [])
})

test('a timer with the clock in a key takes effect once, however much it reads', async () => {
  const rows = { counter: [{ name: 'large', value: 0, text: 'x'.repeat(5000) }] }
  const { machine } = await openVersion(notesFile(2), {
    ...initialValues(rows),
    'musig:timer:restless': { atMs: 0, value: { id: [], attempts: 0 } },
  })
  // The kit's clock stands still between firings, unlike that of a cluster.
  for (let firing = 1; ; firing++) {
    const [[, text] = []] = machine.entries(['musig:timer:restless'])
    if (text === undefined) break
    assert.ok(firing < 20, 'the timer ends')
    const transaction = firingOf({ name: 'restless', deps: [], ...JSON.parse(text) }, new Uint8Array(16), null)
    const heights = new Map(transaction.deps.map((key) => [key, firing]))
    const position = { txId: '0'.repeat(64), batchId: '0'.repeat(64), index: 0, heights, timeMs: firing * 1_000_000 }
    const { receipt, writes } = machine.dryRun({ transaction, position }, machine.entries(transaction.deps))
    assert.equal(receipt, DONE)
    machine.write(new Map(writes.map(([key, value]) => [key, value ?? undefined])))
  }
  assert.is(machine.entries({ prefix: 'in:private:counter:at ' }).length, 1)
})

test('the test kit notices a secret in the key of an index', async () => {
  const rows = { locker: [{ id: 'gym', pin: 4711 }] }
  const { ann } = await openNotes({ rows })
  assert.equal(ann.submit('openLocker', { id: 'gym' }), { ok: true, result: true })
  assert.throws(() => ann.submit('clearLocker', { id: 'gym' }), /shows “4711” from a hidden row to ann@north/)
  const allowed = await openNotes({ rows, mayReveal: ['locker.byPin'] })
  assert.equal(allowed.ann.submit('clearLocker', { id: 'gym' }), DONE)
})

test('random changes and an upgrade keep every index equal to its table', async () => {
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  const { app, kit } = await openNotes()
  // These callers have the keys of the two devices, and skip the search for secrets.
  const users = [app.service('ann@north'), app.service('bob@north')]
  const codes = new Set<string>()
  const steps = isLongRun ? 3000 : 100
  for (let step = 0; step < steps; step++) {
    if (step === steps * 0.8) {
      const rows = entriesIn(kit, 'in:ann@north:note:')
      await kit.upgrade(notesFile(3))
      assert.equal(entriesIn(kit, 'in:ann@north:note:'), rows, 'the conversion of version 2 does not run again')
    }
    const user = random.pick(users)
    const id = random.pick(['a', 'b', 'c'])
    const slug = random.pick(['', 'p', 'q', 'r'])
    const tags = [random.pick(['x', 'y']), random.pick(['x', 'z'])].slice(random.pick([0, 0, 1, 2]))
    const write = () => user.submit('write', { id, slug, tags, rank: random.pick([1, 2]) })
    const change = random.pick([
      write,
      write,
      () => user.submit('rename', { id, slug }),
      () => user.submit('erase', { id }),
      () => user.submit('promote', { id }),
    ])
    codes.add(codeOf(change()))
    kit.advance(random.pick([0, 600]))
    assertIndexesMatchRows(kit, step < steps * 0.8, `seed ${seed}, step ${step}`)
  }
  assert.equal([...codes].sort(), ['DUPLICATE', 'NO_NOTE', 'ok'])
})

test('an upgrade that changes an index without a new dataVersion is refused, and others are not', async () => {
  const { kit, ann } = await openNotes({ version: 1 })
  for (const id of ['a', 'obsolete']) ann.submit('write', { id, slug: id, tags: ['x', 'x', 'y'] })
  await kit.upgrade(notesFile(1))
  assert.match(
    await failureOf(() => kit.upgrade(notesFile(1, true))),
    'the index note.bySlug has changed, but no migration would run; raise dataVersion to 2',
  )
  assert.match(await failureOf(() => kit.upgrade(notesFile(3))), 'would miss its migration to version 2')
  await kit.upgrade(notesFile(2))
  assert.equal(idsOf(ann.list('note.byTag', [ann.account, 'x'])), ['a'])
  assert.is(ann.get('note', [ann.account, 'a'])?.stars, 100)
  assertIndexesMatchRows(kit, true, 'version 2')
})

test('each difference between the stored rows and the layout of a file is named', async () => {
  const { code, machine } = await openVersion(notesFile(2), initialValues({ note: [note('a', { slug: 'home' })] }))
  async function differenceAfter(from: string | RegExp, to: string): Promise<string> {
    async function* changed() {
      yield machine.entries().map(([key, text]): StoredEntry => [key.replace(from, to), text.replace(from, to)])
    }
    return failureOf(async () => {
      for await (const _ of checkingLayout(code, changed(), async () => undefined, openInSharedSandbox));
    })
  }
  assert.is(await differenceAfter('nothing', ''), 'no error')
  assert.match(await differenceAfter(/"note.byTag":[^\]]*\]/, '"note.old":[]'), 'the index note.old is gone')
  assert.match(await differenceAfter(/,"note.byTag":[^\]]*\]/, ''), 'the index note.byTag is new')
  assert.match(await differenceAfter('["id","pin"]', '["id"]'), 'the index locker.byPin has other fields')
  assert.match(await differenceAfter('note:a', 'note:old-a'), 'the key of the table note has changed')
  assert.match(await differenceAfter('bySlug:home', 'bySlug:HOME'), 'the index note.bySlug has changed')
  assert.match(await differenceAfter(',"tags":[]', ''), 'fail for the stored row “in:ann@north:note:a”')
})

test.run()
