/** A list depends only on its statements, and takes only those that its member has signed for this cluster. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toJson } from '../../../src/lib/base/codec.js'
import { present } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { entryId } from '../../../src/lib/protocol/members/entries.js'
import { MemberList } from '../../../src/lib/protocol/members/member-list.js'
import { MemberLists } from '../../../src/lib/protocol/members/member-lists.js'
import { entriesOfFile } from '../../../src/lib/protocol/members/owned-entries.js'
import {
  additionOf,
  type Content,
  LIST_LIMITS,
  removalOf,
  type Statement,
  statementCodec,
} from '../../../src/lib/protocol/members/statements.js'
import { freshSeed } from '../../fresh-seed.js'
import { crypto, MEMBERS, signed, tokenNamed } from './keys.js'

const CLUSTER = 'ab'.repeat(32)
const [alice, bob] = [present(MEMBERS[0], 'a member'), present(MEMBERS[1], 'a member')]
const unsigned = (content: Content): Statement => ({ content, signature: new Uint8Array(64) })

test('the order of the statements does not matter, even if the list overflows', () => {
  const tokens = Array.from({ length: LIST_LIMITS.entries + 100 }, (_, i) => tokenNamed(`t${i}`))
  const removed = tokens.slice(0, 300)
  const statements = [
    ...tokens.map(additionOf),
    ...tokens.slice(200, 400).map((token) => additionOf({ ...token, role: 'read' })),
    ...removed.map(removalOf),
    ...[7, 7, 3].map((counter, i): Content => ({ type: 'addresses', counter, link: `wss://h${i}.example`, api: null })),
  ].map(unsigned)
  const random = new SeededRandom(freshSeed())
  const lists = [0, 1].map(() => {
    const shuffled = statements.map((one) => ({ one, at: random.fraction() })).sort((a, b) => a.at - b.at)
    const list = new MemberList(alice)
    for (let start = 0; start < shuffled.length; start += 100)
      list.add(shuffled.slice(start, start + 100).map(({ one }) => one))
    list.add(removed.map(additionOf).map(unsigned))
    return list
  })
  assert.is(lists[0]?.digest, lists[1]?.digest)
  for (const list of lists) {
    const live = new Set(list.entries.map(entryId))
    assert.equal([list.size, list.get('addresses')?.counter], [LIST_LIMITS.entries, 7])
    assert.not.ok(removed.some((token) => live.has(entryId(token))))
  }
})

test('a statement counts only for its cluster and for both keys of its author', async () => {
  const json = [toJson(statementCodec, signed(CLUSTER, alice, additionOf(tokenNamed('erp'))))]
  const accepts = (clusterId: string, author: typeof alice) =>
    new MemberLists(clusterId, crypto.ed25519).merge(author, json)
  const others = [
    accepts('cd'.repeat(32), alice),
    accepts(CLUSTER, bob),
    accepts(CLUSTER, { ...alice, publicKey: bob.publicKey }),
  ]
  assert.equal(await Promise.all([accepts(CLUSTER, alice), ...others]), [true, false, false, false])
})

test('malformed statements are refused without an error', async () => {
  const lists = new MemberLists(CLUSTER, crypto.ed25519)
  const plain = {
    content: { type: 'addresses', counter: 0, link: 'http://10.0.0.1', api: null },
    signature: '00'.repeat(64),
  }
  for (const json of [null, {}, [null], [plain], Array(5000).fill(plain)])
    assert.is(await lists.merge(alice, json), false)
  assert.is(lists.version, 0)
})

test('a founder’s token in an access file ends with its key, even if a successor has its name', () => {
  const tokens = [alice, bob].map(({ name }) => tokenNamed(`operator-${name}`))
  const successor = { ...present(MEMBERS[2], 'a member'), name: bob.name }
  const membership = { genesis: { signers: [alice, bob] }, manifest: { signers: [alice, successor] } }
  assert.equal(
    entriesOfFile([...tokens, tokenNamed('erp')], membership).map(({ hasEnded }) => hasEnded),
    [false, true, false],
  )
})

test.run()
