/** A member gains nothing by listing many tokens, or the digest of another member's. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { callerNameOf } from '../../../src/lib/node/api/access/accepted-token.js'
import { TokenRegistry } from '../../../src/lib/node/api/access/token-registry.js'
import { quotasOf } from '../../../src/lib/node/api/admission/quotas.js'
import type { KnownToken } from '../../../src/lib/protocol/members/entries.js'
import { MemberLists } from '../../../src/lib/protocol/members/member-lists.js'
import { additionOf } from '../../../src/lib/protocol/members/statements.js'
import { serviceCaller } from '../../../src/lib/system/caller.js'
import { FairPool } from '../../../src/lib/system/fair-shares.js'
import { testManifest } from '../../manifest.js'
import { crypto, entryOf, MEMBERS, type Member, signed, tokenNamed } from '../../protocol/members/keys.js'

const [alice, dan] = [present(MEMBERS[0], 'a member'), present(MEMBERS[1], 'a member')]
const manifest = testManifest([alice, dan].map(entryOf))

function newRegistry() {
  const lists = new MemberLists(manifest.clusterId, crypto.ed25519)
  const registry = new TokenRegistry(undefined, () => {})
  registry.members = { genesis: manifest, manifest, lists, isWaiting: false, ignoresFile: false, recordUse: () => {} }
  const list = (member: Member, token: KnownToken) => {
    lists.add(member, [signed(manifest.clusterId, member, additionOf(token))])
    return present(registry.find(token.sha256), 'the listed token')
  }
  return { registry, list }
}

test('the many tokens of one member get as much as the one token of another', () => {
  const { list } = newRegistry()
  const pool = new FairPool('places', () => 20)
  const take = (member: Member, name: string) => {
    const token = list(member, tokenNamed(name))
    pool.take({ caller: serviceCaller(callerNameOf(token), token.share), evict: () => {} })
  }
  for (let i = 0; i < 20; i++) take(dan, `dan-${i}`)
  for (let i = 0; i < 10; i++) take(alice, 'erp')
  assert.throws(() => take(alice, 'erp'), /limit of 20 places/)
})

test('a copied digest takes no right and no quota from the customers of another member', () => {
  const ofAlice = tokenNamed('login', { role: 'user', origins: ['https://shop.example'], accountBytes: 50_000 })
  const copies: Partial<KnownToken>[] = [
    { role: 'operate' },
    { readOnly: true },
    { guestBytes: 1, accountBytes: 1, perSecond: 1, origins: [] },
  ]
  for (const copy of copies) {
    const { registry, list } = newRegistry()
    list(alice, ofAlice)
    const { share } = list(dan, tokenNamed('other'))
    list(dan, { ...ofAlice, ...copy })
    const token = present(registry.find(ofAlice.sha256, 'user'), 'the token')
    assert.equal(
      [token.role, !token.readOnly, token.perSecond, quotasOf(token)],
      ['user', true, 1000, quotasOf(ofAlice)],
    )
    assert.ok(registry.vouchesForAccounts(token) && token.origins?.includes('https://shop.example'))
    assert.is.not(token.share, share)
  }
})

test('a new statement restarts the rate limit of no other token', () => {
  const { registry, list } = newRegistry()
  const token = list(dan, tokenNamed('erp'))
  list(dan, tokenNamed('another'))
  assert.is(registry.find(token.sha256), token)
})

test.run()
