// runs in CI
// time limit: 300 s
/**
 * Mixes operations with crashes, two processes for each company, backups of running stores, restores,
 * failovers, dead stores, jumps of the clock, migrations and restored clusters. A model of the rows says
 * who needs a value, who may open it, and whose each account is.
 */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Account, Reader, Sealed } from '../../../src/app.js'
import type { Holder } from '../../../src/lib/app/login/sealed/holder.js'
import { probeOf } from '../../../src/lib/app/login/sealed/kept-values.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import {
  Companies,
  dealsFile,
  NAMES,
  type Name,
  openDeals,
  removeFolders,
  sealerAt,
  submitQuickly,
  tryOpen,
} from './companies.js'
import type { Deal } from './deals.js'
import { kindsOfPlaces, type NewPlace, PostgresPlaces } from './places.js'

const ACCOUNTS = NAMES.flatMap((name) => ['a', 'b', 'c'].map((user): Account => `${user}@${name}`))
const READERS: Reader[] = [...ACCOUNTS, '@north', '@south', '@west', 'team/red', 'team/red']
const IDS = ['1', '2', '3', '4', '5']
const PEOPLE = ['Pat', 'Quin', 'Ray']
const CRASH = 'the process has crashed'

const ownerOf = (sealed: Sealed) => sealed.split('#')[0] as Account
const companyOf = (reader: string) => reader.split('@')[1] as Name

/** What the rows mean, without holds or counts. */
class Model {
  readonly rows = new Map<string, { terms: Sealed | undefined; readers: Reader[] }>()
  readonly erased = new Set<string>()
  readonly members = new Set<string>()
  /** The person who has signed in to each pseudonymous account. */
  readonly people = new Map<Account, string>()
  /** Each `COMPANY REFERENCE` that a row has ever needed, and each that has ever ceased to be needed. */
  readonly wasNeeded = new Set<string>()
  readonly wasReleased = new Set<string>()
  version = 1

  rowsAt(company: Name, sealed: Sealed) {
    if (this.erased.has(ownerOf(sealed))) return []
    const rows = [...this.rows.values()].filter(({ terms }) => terms === sealed)
    return rows.filter(({ readers }) => [ownerOf(sealed), ...readers].some((one) => companyOf(one) === company))
  }

  mayOpen(caller: Account, sealed: Sealed): boolean {
    const isReader = ({ readers }: { readers: Reader[] }) =>
      caller.startsWith('@') ||
      [ownerOf(sealed), ...readers].includes(caller) ||
      (readers.includes('team/red') && this.members.has(caller))
    return !this.erased.has(caller) && this.rowsAt(companyOf(caller), sealed).some(isReader)
  }

  /** A partner's deletion may be overtaken by a new row, which makes it copy the value again. */
  mayDestroy(company: Name, sealed: Sealed): boolean {
    if (this.erased.has(ownerOf(sealed))) return true
    const isNeededAtOrigin = company === companyOf(ownerOf(sealed)) && this.rowsAt(company, sealed).length > 0
    return this.wasReleased.has(`${company} ${sealed}`) && !isNeededAtOrigin
  }

  remember(values: Iterable<Sealed>): void {
    for (const sealed of values)
      for (const company of NAMES) {
        const pair = `${company} ${sealed}`
        if (this.rowsAt(company, sealed).length > 0) this.wasNeeded.add(pair)
        else if (this.wasNeeded.has(pair)) this.wasReleased.add(pair)
      }
  }
}

async function run(seed: number, newPlace: NewPlace, seen: Set<string>, moveClock: (ms: number) => void) {
  const random = new SeededRandom(seed)
  const { world } = await Companies.open(newPlace)
  let model = new Model()
  const contents = new Map<Sealed, string>()
  /** The values that their own company has lost in a restore, as the manual says that it can. */
  const lost = new Set<Sealed>()
  const history: (() => unknown)[] = []
  const backups = new Map<Name, () => Promise<void>>()
  const replaces: string[] = []
  const faults: string[] = []
  const processes = new Map<string, Holder>()
  const crashed = new Set<string>()
  let isCalm = true
  let hasLostWrites = false

  function commit(step: () => unknown) {
    history.push(step)
    const result = step()
    model.remember(contents.keys())
    return result
  }

  function submit(as: string, payload: object, effect: () => unknown) {
    commit(() => world.app.kit.submit(payload, { as }).ok && effect())
  }

  const dealOf = (id: string): Deal => ({ id, readers: [], ...model.rows.get(id) })

  /** Submits an operation that replaces the row `deal`, and may read or delete the row `from`. */
  function write(as: string, payload: object, deal: Deal, from: string, effect: () => unknown) {
    commit(() => {
      try {
        if (submitQuickly(world.app, as, payload, deal, dealOf(deal.id), dealOf(from)) === 'ok') effect()
      } catch (error) {
        if (!/gains a sealed value/.test(`${error}`)) faults.push(`${error}`)
      }
    })
  }

  /** Sends another's reference to a careful or to a careless operation. */
  function steal(thief: Account, from: string) {
    const deal = { ...dealOf(from), id: 'stolen', readers: [thief] }
    if (!deal.terms || ownerOf(deal.terms) === thief) return
    const payload = random.pick([
      { op: 'save', ...deal },
      { op: 'readThenStore', from, deal },
    ])
    write(thief, payload, deal, from, () => faults.push(`${thief} steals a value with ${payload.op}`))
  }

  function operate(fresh?: Sealed) {
    const [id, from, account] = [random.pick(IDS), random.pick(IDS), random.pick(ACCOUNTS)]
    const readers = Array.from({ length: random.upTo(3) }, () => random.pick(READERS))
    const kind = fresh ? 0 : random.upTo(39)
    if (kind < 8 && contents.size > 0) {
      const deal = { id, readers, terms: fresh ?? random.pick([...contents.keys()]) }
      write(ownerOf(deal.terms), { op: 'save', ...deal }, deal, id, () => model.rows.set(id, deal))
    } else if (kind < 25) {
      const [deal, moves] = [{ id, readers, terms: dealOf(from).terms }, kind < 12]
      write(account, { op: 'share', from, to: id, readers, moves }, deal, from, () => {
        if (moves) model.rows.delete(from)
        model.rows.set(id, deal)
      })
    } else if (kind < 28) steal(account, from)
    else if (kind < 32) write(account, { op: 'remove', id }, dealOf(id), id, () => model.rows.delete(id))
    else if (kind < 37) submit(account, { op: 'join', group: 'team/red' }, () => model.members.add(account))
    else if (kind < 39) submit(account, { op: 'quit', group: 'team/red' }, () => model.members.delete(account))
    else submit(account, { op: 'leave' }, () => model.erased.add(account))
  }

  /** Between any two steps, a process may crash, or be overtaken by an operation and the other process. */
  function start(name: Name, number: number) {
    const process = `${name} ${number}`
    const interrupt = async (step: string, given: unknown) => {
      if (!isCalm && random.upTo(120) === 0) crashed.add(process)
      if (crashed.has(process)) throw new Error(CRASH)
      if (!isCalm && random.upTo(25) === 0) {
        operate()
        if (number === 0 && step !== 'after put') await processes.get(`${name} 1`)?.sealer.sync()
      }
      if (step !== 'before delete' && step !== 'before erase') return
      if (given === probeOf(name)) return
      seen.add(step)
      if (!(step === 'before erase' ? model.erased.has(given as string) : model.mayDestroy(name, given as Sealed)))
        faults.push(`${name} destroys ${contents.get(given as Sealed) ?? given}`)
    }
    crashed.delete(process)
    // Partners call a third instance, so that a process never waits for itself.
    if (number === 0) world.all[name].restart({ replaces })
    processes.set(process, world.all[name].newProcess({ replaces }, interrupt))
  }

  async function restart(names: readonly Name[]) {
    for (const name of names) for (const number of [0, 1]) start(name, number)
    await findLost()
  }

  async function findLost() {
    for (const sealed of contents.keys())
      if (!(await world.all[companyOf(ownerOf(sealed))].has(sealed))) lost.add(sealed)
  }

  const anyProcess = (name: Name) => processes.get(`${name} ${random.upTo(1)}`) as Holder

  const erase = (account: Account) => submit(account, { op: 'leave' }, () => model.erased.add(account))

  /** A person signs in, and then either saves a value for a partner or deletes the account. */
  async function visit(name: Name) {
    const [person, holder, leaves] = [random.pick(PEOPLE), anyProcess(name), random.upTo(2) === 0]
    const account = await holder.accountOf(person, undefined).catch(() => undefined)
    if (!account) return
    if ((model.people.get(account) ?? person) !== person) faults.push(`${person} gets the account of another`)
    if (model.erased.has(account)) return void faults.push(`${person} gets an erased account`)
    if (!model.people.has(account)) commit(() => world.app.signIn(account) && model.people.set(account, person))
    if (leaves) return erase(account)
    const content = `value ${contents.size} of ${person}`
    const terms = await sealerAt(() => holder, account)
      .seal(content)
      .catch(() => undefined)
    if (!terms) return
    contents.set(terms, content)
    const deal: Deal = { id: `${person}-${name}`, readers: [`@${random.pick(NAMES)}`], terms }
    write(account, { op: 'save', ...deal }, deal, deal.id, () =>
      model.rows.set(deal.id, { terms, readers: deal.readers }),
    )
  }

  /** Copies the files or tables in any order, while people come and go. */
  async function backUp(name: Name) {
    let visits = 4
    const restore = await world.all[name].place.backUp(async function* (names) {
      while (names.length > 0) {
        if (random.upTo(2) === 0 && visits-- > 0) await visit(name).then(() => anyProcess(name).sealer.sync())
        yield* names.splice(random.upTo(names.length - 1), 1)
      }
    })
    backups.set(name, restore)
  }

  /** If the status is clean, each erased person's values and link are gone, and every other reaches their account. */
  async function checkStatus(name: Name, audit: boolean) {
    const holder = anyProcess(name)
    const status = await holder.sealer.sync({ audit })
    if (status.problems.length > 0) return status
    seen.add('clean status')
    for (const account of await world.all[name].place.accounts())
      if (model.erased.has(account)) faults.push(`the status of ${name} is clean, but it still has ${account}`)
    for (const [account, person] of model.people)
      if (companyOf(account) === name && !model.erased.has(account))
        if ((await holder.accountOf(person, undefined)) !== account)
          faults.push(`the status of ${name} is clean, but ${person} does not reach ${account}`)
    return status
  }

  /** The staff does what the problems ask for, after which there must be none. */
  async function repair(name: Name, audit = true) {
    const { problems, unlinkedAccounts } = await checkStatus(name, audit)
    if (problems.length === 0) return
    for (const account of unlinkedAccounts) {
      seen.add('unlinked account')
      if (!hasLostWrites) faults.push(`${name} reports ${account}, although nothing was restored`)
      erase(account)
    }
    for (const [id, { terms }] of [...model.rows])
      if (terms && lost.has(terms)) write('anyone', { op: 'remove', id }, dealOf(id), id, () => model.rows.delete(id))
    for (const problem of (await checkStatus(name, audit)).problems) faults.push(`${name} still reports: ${problem}`)
  }

  async function restore(name: Name) {
    hasLostWrites = true
    await backups.get(name)?.()
  }

  /** The processes keep running, and nobody asks them for an audit. */
  async function failOver(name: Name) {
    for (const number of [0, 1]) await processes.get(`${name} ${number}`)?.sealer.sync()
    await restore(name)
    await findLost()
    await repair(name, false)
  }

  async function killStore(name: Name) {
    // A process that starts on a dead store pauses before its next attempt, which the model does not know.
    for (const number of [0, 1]) await processes.get(`${name} ${number}`)?.ready()
    await world.all[name].holder.ready()
    await world.all[name].place.whileDown(async () => {
      const holder = anyProcess(name)
      if ((await holder.sealer.sync()).problems.length === 0) faults.push(`the dead store of ${name} is not reported`)
      const accounts = [...model.people.keys()].filter((account) => !model.erased.has(account))
      if (accounts.length > 0) erase(random.pick(accounts))
      await holder.sealer.sync()
    })
  }

  async function checkOpening(caller: Account, sealed: Sealed) {
    const holder = anyProcess(companyOf(caller))
    const result = await tryOpen(caller.startsWith('@') ? holder.sealer : sealerAt(() => holder, caller), sealed)
    const allowed: unknown[] = model.mayOpen(caller, sealed)
      ? [contents.get(sealed), lost.has(sealed) && 'UNREACHABLE']
      : ['NOT_FOUND', 'REJECTED']
    seen.add(result === contents.get(sealed) ? 'opened' : `${result}`)
    if (!allowed.includes(result)) faults.push(`${caller} gets ${result} for ${contents.get(sealed)}`)
  }

  const entitled = new Set<string>()

  /** Yields each account that has lost a value since the last call, which a random choice would rarely hit. */
  function* lostRights(): Iterable<[Account, Sealed]> {
    for (const sealed of contents.keys())
      for (const account of ACCOUNTS) {
        if (model.mayOpen(account, sealed)) entitled.add(`${account} ${sealed}`)
        else if (entitled.delete(`${account} ${sealed}`)) yield [account, sealed]
      }
  }

  /** It asks for no audit, so the queue must have been enough wherever no process has restarted. */
  async function checkStores() {
    for (let round = 0; round < 2; round++) for (const holder of processes.values()) await holder.sealer.sync()
    for (const [sealed, content] of contents)
      for (const name of NAMES) {
        const [isStored, isNeeded] = [await world.all[name].has(sealed), model.rowsAt(name, sealed).length > 0]
        if (isNeeded && !isStored && !lost.has(sealed)) faults.push(`${name} lacks ${content}`)
        // An erasure in a restored cluster reaches the holders of the lost one only through their audits.
        const isKnown = name === companyOf(ownerOf(sealed)) || model.wasNeeded.has(`${name} ${sealed}`)
        if (isStored && !isNeeded && (isKnown ? model.mayDestroy(name, sealed) : replaces.length === 0))
          faults.push(`${name} keeps ${content}`)
      }
  }

  async function restoreCluster() {
    hasLostWrites = true
    replaces.push(world.clusterId)
    Object.assign(world, { app: await openDeals(), clusterId: `cluster ${replaces.length}` })
    model = new Model()
    const kept = Math.max(1, history.length - random.upTo(15))
    for (const step of history.splice(0).slice(0, kept)) await commit(step)
    await restart(NAMES)
  }

  /** The audits after crashes hide a faulty queue, so the last erasures have only the queue, and then only an audit. */
  async function windDown() {
    await checkStores()
    for (const name of NAMES) backups.set(name, await world.all[name].place.backUp())
    for (const id of IDS) {
      const { terms } = dealOf(id)
      if (terms && random.upTo(1) === 0) submit(ownerOf(terms), { op: 'leave' }, () => model.erased.add(ownerOf(terms)))
      else write('anyone', { op: 'remove', id }, dealOf(id), id, () => model.rows.delete(id))
    }
    await checkStores()
    for (const name of NAMES) await restore(name)
    await restart(NAMES)
    await checkStores()
    for (const name of NAMES) await repair(name)
  }

  const accidents: Record<string, (name: Name) => unknown> = {
    clock: () => moveClock((random.upTo(800) - 400) * 86_400_000),
    backup: backUp,
    restore: (name) => restore(name).then(() => restart([name])),
    drill: async (name) => {
      await backUp(name)
      await restore(name)
      await restart([name])
      await repair(name)
    },
    failover: failOver,
    death: killStore,
    audit: repair,
    migration: () => model.version < 3 && commit(() => world.app.kit.upgrade(dealsFile(++model.version))),
    cluster: () => replaces.length < 2 && restoreCluster(),
    check: checkStores,
  }

  commit(() => ACCOUNTS.map((account) => world.app.signIn(account)))
  await restart(NAMES)
  await checkStores()
  for (const name of NAMES) await backUp(name)
  for (let step = 0; step < 150 && faults.length === 0; step++) {
    const [kind, account] = [random.upTo(12), random.pick(ACCOUNTS)]
    const holder = anyProcess(companyOf(account))
    isCalm = kind > 10
    if (kind < 4) {
      const sealed = await sealerAt(() => holder, account)
        .seal(`value ${step}`)
        .catch(() => undefined)
      if (sealed) contents.set(sealed, `value ${step}`)
      if (sealed && kind > 0) operate(sealed)
    } else if (kind < 6) operate()
    else if (kind < 9) await holder.sealer.sync()
    else if (kind < 11) await visit(companyOf(account))
    else {
      const [accident, happen] = random.pick(Object.entries(accidents))
      seen.add(accident)
      await happen(companyOf(account))
    }
    isCalm = true
    for (const process of crashed) start(process.split(' ')[0] as Name, Number(process.at(-1)))
    const sealed = model.rows.get(random.pick(IDS))?.terms ?? [...contents.keys()].at(-1 - random.upTo(9))
    if (sealed) for (const caller of [account, `@${random.pick(NAMES)}` as const]) await checkOpening(caller, sealed)
    for (const [caller, value] of lostRights()) await checkOpening(caller, value)
  }
  if (faults.length === 0) await windDown()
  assert.equal(faults, [], `seed ${seed}`)
}

const EVENTS = ['opened', 'NOT_FOUND', 'before delete', 'before erase', 'clean status', 'unlinked account']
const ACCIDENTS = ['clock', 'restore', 'drill', 'failover', 'death', 'migration', 'cluster']
const databases = new PostgresPlaces()

for (const [kind, newPlace] of kindsOfPlaces(databases, 1))
  test(`in ${kind}, no needed value is destroyed, no stranger opens one, and a clean status is true`, async () => {
    const seen = new Set<string>()
    const { now } = Date
    let offsetMs = 0
    const moveClock = (ms: number) => (offsetMs = ms)
    Date.now = () => now() + offsetMs
    try {
      for (let i = 0; i < (isLongRun ? 30 : 3); i++) await run(freshSeed(2 ** 32) + i, newPlace, seen, moveClock)
    } finally {
      Date.now = now
    }
    for (const event of [...EVENTS, ...ACCIDENTS]) assert.ok(seen.has(event), event)
  })

test.after(() => databases.remove().then(removeFolders))

test.run()
