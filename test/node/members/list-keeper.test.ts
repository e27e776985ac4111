/**
 * Signers keep the members' lists in one process and in virtual time, through statements, replacements,
 * partitions, restarts and reinstalls, while one member lies (protocol/members.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { MusigError, present } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { TokenRegistry, watchPeerList } from '../../../src/lib/node/api/access/token-registry.js'
import { ListKeeper, type OtherSigner, STRAGGLER_MS } from '../../../src/lib/node/members/list-keeper.js'
import { type Entry, entryId, isToken } from '../../../src/lib/protocol/members/entries.js'
import { listQuorum } from '../../../src/lib/protocol/members/list-transfer.js'
import { MemberLists } from '../../../src/lib/protocol/members/member-lists.js'
import {
  additionOf,
  type Content,
  listIdOf,
  removalOf,
  type Statement,
  statementCodec,
} from '../../../src/lib/protocol/members/statements.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { manifestAfter, operatorBaseOf, signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { testManifest } from '../../manifest.js'
import { crypto, entryOf, MEMBERS, type Member, signed, tokenNamed } from '../../protocol/members/keys.js'

const member = (index: number) => present(MEMBERS[index], 'a member')
const firstTokenOf = ({ name }: Member) => tokenNamed(`operator-${name}`)
const isIn = (manifest: Manifest, one: Member) => signerIndexOf(manifest, one.publicKey) >= 0
const genesisOf = (n: number, b = 3) => testManifest(MEMBERS.slice(0, n).map(entryOf), { tolerance: { a: 1, b } })

/** An honest signer. Its backup always has its first token, even after that was revoked. */
class Signer {
  keeper!: ListKeeper
  lists!: MemberLists
  readonly tokens = new TokenRegistry(undefined, () => {})
  readonly peers = watchPeerList(
    undefined,
    () => {},
    () => this.tokens.members,
  )
  manifest: Manifest
  #disk: { lists: unknown; completeIn: number | null } = { lists: [], completeIn: null }

  constructor(
    readonly key: Member,
    private readonly genesis: Manifest,
    private readonly now: () => number,
  ) {
    this.manifest = genesis
    this.restart()
  }

  restart(): void {
    const lists = new MemberLists(this.genesis.clusterId, crypto.ed25519)
    lists.restore(this.#disk.lists, 'lists')
    const manifest = () => this.manifest
    const keeper = new ListKeeper({
      ...{ self: this.key, ed25519: crypto.ed25519, lists, manifest, now: this.now, completeIn: this.#disk.completeIn },
      save: async (completeIn) => {
        this.#disk = { lists: lists.toJson(), completeIn }
      },
      pace: (_, work) => work(),
    })
    keeper.announce({ link: `wss://${this.key.name}.example`, api: null, tokens: [firstTokenOf(this.key)] })
    Object.assign(this, { lists, keeper })
    this.tokens.members = {
      ...{ genesis: this.genesis, lists, ignoresFile: false, recordUse: () => {} },
      get manifest() {
        return manifest()
      },
      get isWaiting() {
        return keeper.isWaiting
      },
    }
  }

  serves(entry: Entry): boolean {
    return isToken(entry) ? !this.keeper.isWaiting && !!this.tokens.find(entry.sha256) : this.peers.has(entry.key)
  }

  /** This signer as `caller` reaches it. Like the link port, it refuses a key that is not in its manifest. */
  reachedBy(caller: Member): OtherSigner {
    return {
      greet: async (greeting) => {
        if (!isIn(this.manifest, caller)) throw new MusigError('UNREACHABLE', 'it does not know this key')
        return this.keeper.onGreeting(caller, greeting)
      },
      read: async (id) => this.keeper.listWithId(id).toJson(),
      write: (id, statements) => this.keeper.receive(caller.name, id, statements),
    }
  }

  /** Returns whether the exchange has succeeded. */
  async visit(other: Member, source: OtherSigner | undefined): Promise<boolean> {
    if (!isIn(this.manifest, other)) return false
    const hasSucceeded = await (source
      ? this.keeper.exchangeWith(other, source)
      : Promise.reject(new MusigError('UNREACHABLE', 'cut off'))
    ).then(
      () => true,
      (error) => (error instanceof MusigError ? false : Promise.reject(error)),
    )
    if (!hasSucceeded) this.keeper.onUnreachable(other)
    await this.keeper.review()
    return hasSucceeded
  }
}

interface Listed {
  owner: Member
  entry: Entry
  isRemoved: boolean
  /** Present once a quorum has acknowledged the removal: for each signer, those that it has heard since. */
  heard?: Map<Signer, Set<Member>>
}

class World {
  readonly random: SeededRandom
  readonly genesis: Manifest
  readonly liar = member(0)
  manifest: Manifest
  signers: Signer[]
  readonly listed: Listed[] = []
  readonly counts = { refusals: 0, reinstalls: 0, replacements: 0, copies: 0 }
  #nowMs = 0
  #cutOff: Signer | undefined
  #nextMember: number
  /** The liar keeps every statement except the removals, and the ids of the entries that it has copied. */
  readonly #hoard = new Map<Id, Statement[]>()
  readonly #copied = new Set<Id>()
  /** For each signer, the manifest at the time when it got its store. */
  readonly #installedIn = new Map<Signer, Manifest>()

  constructor(seed: number) {
    this.random = new SeededRandom(seed)
    this.#nextMember = this.random.pick([4, 4, 5])
    this.genesis = genesisOf(this.#nextMember)
    this.manifest = this.genesis
    this.signers = MEMBERS.slice(1, this.#nextMember).map((key) => this.#install(key))
    for (const { key } of this.signers) this.#list(key, firstTokenOf(key))
  }

  async step(): Promise<void> {
    const signer = this.random.pick(this.signers)
    const visit = () => this.#visit(signer, this.random.pick([this.liar, ...this.signers.map(({ key }) => key)]))
    const catchUp = () => {
      signer.manifest = this.manifest
      return signer.keeper.review()
    }
    const name = `entry-${this.listed.length}`
    const token = tokenNamed(name)
    const steps = [
      ...[visit, visit, visit, visit, visit, visit, catchUp, catchUp],
      () => this.#send(signer.key, this.#list(signer.key, this.random.pick([token, { name, key: entryId(token) }]))),
      () => this.#revoke(),
      () => this.#revoke(),
      () => this.#lie(),
      () => signer.restart(),
      () => this.#reinstall(signer),
      () => this.random.fraction() < 0.3 && this.#replace(),
      () => {
        this.#cutOff = this.random.pick([signer, undefined])
        this.#nowMs += STRAGGLER_MS
      },
    ]
    await this.random.pick(steps)()
    this.#check()
  }

  /** Ends the partition, and lets the honest signers exchange their lists while the liar is silent. */
  async settle(): Promise<void> {
    this.#cutOff = undefined
    for (const signer of this.signers) signer.manifest = this.manifest
    for (const signer of [...this.signers, ...this.signers]) {
      await signer.visit(this.liar, undefined)
      for (const { key } of this.signers) await this.#visit(signer, key)
    }
  }

  #install(key: Member): Signer {
    const signer = new Signer(key, this.genesis, () => this.#nowMs)
    this.#installedIn.set(signer, this.manifest)
    // A new store must refuse every acknowledged revocation from its first answer on.
    for (const { heard } of this.listed) heard?.set(signer, new Set(MEMBERS))
    return signer
  }

  #list(owner: Member, entry: Entry): Statement {
    this.listed.push({ owner, entry, isRemoved: false })
    return this.#hoarded(owner, additionOf(entry))
  }

  #hoarded(author: Member, content: Content): Statement {
    const statement = signed(this.genesis.clusterId, author, content)
    this.#hoard.set(listIdOf(author), [...(this.#hoard.get(listIdOf(author)) ?? []), statement])
    return statement
  }

  /** Sends a statement as a command does, and returns how many signers have acknowledged it. The liar always does. */
  async #send(author: Member, statement: Statement): Promise<number> {
    let stored = Number(isIn(this.manifest, this.liar))
    for (const signer of this.signers.filter((one) => one !== this.#cutOff && this.random.fraction() < 0.8))
      stored += await signer.keeper.receive('command', listIdOf(author), [toJson(statementCodec, statement)]).then(
        () => 1,
        () => 0,
      )
    return stored
  }

  async #revoke(): Promise<void> {
    const listed = this.random.pick(this.listed)
    if (listed.heard || !isIn(this.manifest, listed.owner)) return
    listed.isRemoved = true
    const stored = await this.#send(listed.owner, signed(this.genesis.clusterId, listed.owner, removalOf(listed.entry)))
    if (stored >= listQuorum(this.manifest))
      listed.heard = new Map(this.signers.map((one) => [one, new Set([one.key])]))
  }

  /** The liar copies an entry with other rights, revokes it in its own list, or forges its revocation. */
  async #lie(): Promise<void> {
    const { owner, entry } = this.random.pick(this.listed)
    const forged = signed(this.genesis.clusterId, this.liar, removalOf(entry))
    const kind = this.random.pick(['copy', 'remove', 'forge'])
    if (kind !== 'copy') return void (await this.#send(kind === 'forge' ? owner : this.liar, forged))
    this.#copied.add(entryId(entry))
    this.counts.copies++
    const role = this.random.pick(['read', 'user'] as const)
    await this.#send(
      this.liar,
      this.#hoarded(this.liar, additionOf(isToken(entry) ? { ...entry, role, perSecond: 1 } : entry)),
    )
  }

  /** A store that is lost, or leaves, is a second fault beside the liar until the others have heard what it held. */
  async #reinstall(lost: Signer): Promise<void> {
    await this.settle()
    this.signers = this.signers.map((signer) => (signer === lost ? this.#install(lost.key) : signer))
    this.counts.reinstalls++
  }

  async #replace(): Promise<void> {
    const joiner = MEMBERS[this.#nextMember++]
    const leaver = this.random.pick([this.liar, ...this.signers.map(({ key }) => key)])
    if (!joiner || !isIn(this.manifest, leaver)) return
    await this.settle()
    this.manifest = manifestAfter(this.manifest, {
      type: 'replace',
      publicKey: leaver.publicKey,
      signer: entryOf(joiner),
    })
    // The others are already in the new epoch, as a quorum must be before the step is executed.
    for (const signer of this.signers) signer.manifest = this.manifest
    this.signers = [...this.signers.filter(({ key }) => key !== leaver), this.#install(joiner)]
    this.#list(joiner, firstTokenOf(joiner))
    this.counts.replacements++
  }

  async #visit(signer: Signer, key: Member): Promise<void> {
    const other = this.signers.find((one) => one.key === key)
    if (other === signer) return
    const isCut = this.#cutOff !== undefined && [signer, other].includes(this.#cutOff)
    const source = key === this.liar ? this.#liarFor(signer) : isCut ? undefined : other?.reachedBy(signer.key)
    if (!(await signer.visit(key, source)) || signer.manifest !== this.manifest) return
    if (key === this.liar || other?.manifest === this.manifest)
      for (const { heard } of this.listed) heard?.get(signer)?.add(key)
  }

  /** The liar claims the caller's own signer set, and sends every list without its removals. */
  #liarFor({ manifest }: Signer): OtherSigner {
    const digests = Object.fromEntries(manifest.signers.map((one) => [listIdOf(one), toHex(this.random.bytes(32))]))
    return {
      greet: async () => ({ epoch: manifest.epoch, base: operatorBaseOf(manifest), digests }),
      read: async (id) => (this.#hoard.get(id) ?? []).map((statement) => toJson(statementCodec, statement)),
      write: async () => {},
    }
  }

  #check(): void {
    for (const signer of this.signers)
      for (const { owner, entry, isRemoved, heard } of this.listed) {
        const known = signer.manifest.epoch > 0 ? signer.manifest : present(this.#installedIn.get(signer), 'a manifest')
        const hasLeft = !isIn(known, owner) && !isIn(this.manifest, owner)
        const hasHeard = (heard?.get(signer)?.size ?? 0) >= listQuorum(this.manifest)
        const isCopied = this.#copied.has(entryId(entry)) && isIn(known, this.liar)
        if ((hasLeft || hasHeard) && !isCopied) {
          assert.not.ok(signer.serves(entry), `${signer.key.name} serves ${entry.name} of ${owner.name}`)
          this.counts.refusals++
        }
        const isHeld = isIn(signer.manifest, owner) && signer.lists.of(owner).statementOn(entryId(entry))
        if (isRemoved || !isHeld || signer.keeper.isWaiting) continue
        assert.ok(signer.serves(entry), `${signer.key.name} refuses ${entry.name}`)
        if (!isToken(entry)) continue
        const { role, perSecond, share } = present(signer.tokens.find(entry.sha256), 'the token')
        assert.equal([role, perSecond], [entry.role, entry.perSecond])
        assert.match(String(share), toHex(owner.publicKey))
      }
  }
}

test('no revoked or departed entry is served, and the liar takes nothing away', async () => {
  const totals = { refusals: 0, reinstalls: 0, replacements: 0, copies: 0 }
  const first = freshSeed(1_000_000)
  for (let seed = first; seed < first + (isLongRun ? 200 : 8); seed++) {
    const world = new World(seed)
    try {
      for (let step = 0; step < 120; step++) await world.step()
      await world.settle()
      const digests = world.signers.map(({ keeper }) => JSON.stringify(keeper.greeting.digests))
      assert.is(new Set(digests).size, 1, 'the lists are equal')
      assert.not.ok(
        world.signers.some(({ keeper }) => keeper.isWaiting),
        'a silent member keeps no signer closed',
      )
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
    }
    for (const name of ['refusals', 'reinstalls', 'replacements', 'copies'] as const) totals[name] += world.counts[name]
  }
  assert.ok(
    Object.values(totals).every((total) => total > 0),
    JSON.stringify(totals),
  )
})

/** Returns four new signers, and a function that lets the first one visit another. */
function fourSigners(toleratedPart: number) {
  const clock = { nowMs: 0 }
  const signers = [0, 1, 2, 3].map((i) => new Signer(member(i), genesisOf(4, toleratedPart), () => clock.nowMs))
  const first = present(signers[0], 'a signer')
  return { clock, first, signers, visit: (i: number) => first.visit(member(i), signers[i]?.reachedBy(first.key)) }
}

test('a new store gives the last signer a moment, but one that stays silent does not keep it closed', async () => {
  for (const toleratedPart of [3, 2]) {
    const { clock, first, visit } = fourSigners(toleratedPart)
    await visit(1)
    clock.nowMs += 10 * STRAGGLER_MS
    await visit(2)
    assert.ok(first.keeper.isWaiting)
    clock.nowMs += STRAGGLER_MS
    await first.keeper.review()
    assert.not.ok(first.keeper.isWaiting)
  }
})

test('a new store does not wait for signers that keep no lists', async () => {
  const { first } = fourSigners(3)
  const old: OtherSigner = {
    greet: async () => undefined,
    read: async () => assert.unreachable(),
    write: async () => assert.unreachable(),
  }
  for (const i of [1, 2, 3]) await first.visit(member(i), old)
  assert.not.ok(first.keeper.isWaiting)
})

test('a new store that can dial no signer of the previous release counts their links', async () => {
  const { first } = fourSigners(3)
  for (const i of [1, 2, 3]) first.keeper.onLinkWithoutLists(member(i))
  await first.keeper.review()
  assert.not.ok(first.keeper.isWaiting)
})

test('a new store does not count a signer that has another signer set', async () => {
  const { first, signers } = fourSigners(3)
  for (const other of signers.slice(1)) {
    const reached = other.reachedBy(first.key)
    const greet: OtherSigner['greet'] = async (own) => ({ ...Object(await reached.greet(own)), base: 'ab'.repeat(32) })
    assert.ok(await first.visit(other.key, { ...reached, greet }))
  }
  assert.ok(first.keeper.isWaiting)
})

test('an added signer does not count founders that claim the signer set from before its admission', async () => {
  const added = new Signer(member(4), genesisOf(4), () => 0)
  const departed: OtherSigner = { greet: async (own) => own, read: async () => [], write: async () => {} }
  for (const i of [0, 1, 2, 3]) await added.visit(member(i), i < 2 ? undefined : departed)
  assert.ok(added.keeper.isWaiting)
})

test('a member cannot sign the address of another by naming a successor with that public key', async () => {
  const { first } = fourSigners(3)
  const [liar, victim] = [member(1), member(2)]
  const impostor = { ...liar, publicKey: victim.publicKey }
  const send = (author: Member, content: Content) =>
    first.keeper.receive(liar.name, listIdOf(author), [
      toJson(statementCodec, signed(first.manifest.clusterId, author, content)),
    ])
  await send(liar, { type: 'successor', counter: 0, publicKey: victim.publicKey, linkKey: liar.linkKey })
  const outcome = await send(impostor, { type: 'addresses', counter: 0, link: 'wss://liar.example', api: null }).catch(
    String,
  )
  assert.match(String(outcome), 'keeps no such list')
})

test('a signer that can dial nobody hears those that dial it', async () => {
  const { first, signers } = fourSigners(3)
  for (const other of signers.slice(1)) await other.visit(first.key, first.reachedBy(other.key))
  assert.not.ok(first.keeper.isWaiting)
})

test.run()
