/** Real holders and stores around `deals.ts` in the test kit. The holders call one another directly. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Account, Sealed } from '../../../src/app.js'
import type { SealedOptions, SealedStore } from '../../../src/app-login.js'
import { AppTestKit, publicKeyOf } from '../../../src/app-testing.js'
import { type SealedTransport, sealerOf } from '../../../src/lib/app/client/sealed/sealer.js'
import { Holder } from '../../../src/lib/app/login/sealed/holder.js'
import type { ClusterAccess } from '../../../src/lib/app/login/sealed/holder-state.js'
import { outcomeOf } from '../../../src/lib/app/machine/failures.js'
import { deviceKey, issuerKey, issuerOf, storedKey } from '../../../src/lib/app/machine/keys.js'
import {
  changesPrefix,
  holdKey,
  ID_DIGITS,
  namedReaderKey,
  ownerKey,
} from '../../../src/lib/app/machine/sealed/records.js'
import { isCompany, originOf, ownerOf } from '../../../src/lib/app/machine/sealed/references.js'
import { sha256OfText } from '../../../src/lib/base/hash.js'
import { accessToKit } from '../../../src/lib/tools/test-kit/test-sealers.js'
import { bundleOf, codeOf } from '../notes-kit.js'
import type { Deal, Deals } from './deals.js'
import { FolderPlace, type NewPlace, type Place } from './places.js'

export const NAMES = ['north', 'south', 'west'] as const
export type Name = (typeof NAMES)[number]

const root = mkdtempSync(join(tmpdir(), 'musig-sealed-'))
process.on('exit', () => rmSync(root, { recursive: true, force: true }))

export const newFolder = () => mkdtempSync(join(root, 'store-'))

export const dealsFile = (version = 1, change = 'none') =>
  bundleOf('sealed/deals', { VERSION: `${version}`, CHANGE: `'${change}'` })

export const initialValues = (keyOf = publicKeyOf) => ({
  issuers: Object.fromEntries(NAMES.map((name) => [name, keyOf(`${name}-login`)])),
})

export const openDeals = () => AppTestKit.open<Deals>(dealsFile(), { initialValues: initialValues() })

/**
 * Submits an operation that reads, adds or removes these deals, and returns its code. It names the keys,
 * because the kit's search would run the operation once for each.
 */
export function submitQuickly({ kit }: AppTestKit<Deals>, as: string, payload: object, ...deals: Deal[]): string {
  const deps = [deviceKey(publicKeyOf(as)), ...NAMES.map(issuerKey), ...deals.flatMap(keysOfDeal)]
  return codeOf(outcomeOf(kit.submit(payload, { as, deps })))
}

export function keysOfDeal({ id, readers, terms, files = [] }: Deal): string[] {
  const idOf = (text: string) => sha256OfText(text).slice(0, ID_DIGITS)
  const keys = [id, `moved-${id}`].map((name) => storedKey('deal', ['public', name]))
  const named = readers.filter((reader): reader is Account => reader.includes('@'))
  for (const sealed of terms ? [terms, ...files] : files) {
    keys.push(ownerKey(idOf(ownerOf(sealed))))
    for (const reader of [`@${originOf(sealed)}` as const, ...named]) {
      const holder = issuerOf(reader)
      keys.push(holdKey(holder, idOf(sealed)), `${changesPrefix(holder)}${originOf(sealed)}:${idOf(sealed)}`)
      if (!isCompany(reader)) keys.push(namedReaderKey(holder, idOf(`${sealed} ${reader}`)))
    }
  }
  return [...keys, storedKey('deal.byId', ['private', id])]
}

/** Returns the value, or the code of the error. */
export const tryOpen = (
  sealer: { open(sealed: Sealed, parse: (value: unknown) => unknown): Promise<unknown> },
  sealed: Sealed,
) => sealer.open(sealed, (value) => value).catch((error) => error.code ?? error.message)

/** Runs before and after each call of a store or of the cluster, and may wait or throw. */
export type Interrupt = (step: string, given: unknown) => unknown

export class Companies {
  readonly all = Object.fromEntries(NAMES.map((name) => [name, new Company(name, this)])) as Record<Name, Company>
  clusterId = 'first'

  constructor(public app: AppTestKit<Deals>) {}

  static async open(newPlace?: NewPlace) {
    const world = new Companies(await openDeals())
    if (newPlace) for (const company of Object.values(world.all)) company.place = await newPlace(company.folder)
    await world.sync()
    return { world, ...world.all, ann: world.signIn('ann@north') }
  }

  signIn(account: Account) {
    const company = this.all[account.split('@')[1] as Name]
    return Object.assign(
      this.app.signIn(account),
      sealerAt(() => company.holder, account),
    )
  }

  async sync(): Promise<void> {
    for (const name of NAMES) await this.all[name].sealed.sync()
  }
}

export function sealerAt(holder: () => Holder, account: Account) {
  const publicKey = publicKeyOf(account)
  return sealerOf(account, {
    async put(sealed, envelope) {
      await holder().admit(account, publicKey)
      await holder().put(sealed, { bytes: envelope.length, chunks: [envelope] })
    },
    async *get(values) {
      yield* await holder().open(values, { name: account, publicKey })
    },
  })
}

export class Company {
  readonly folder = newFolder()
  place: Place = new FolderPlace(this.folder)
  /** Answers the partners in the place of the holder. */
  instead: SealedTransport['get'] | undefined
  interrupt: Interrupt | undefined
  #holder: Holder | undefined

  constructor(
    readonly name: Name,
    private readonly world: Companies,
  ) {}

  get holder(): Holder {
    return this.#holder ?? this.restart()
  }

  get sealed() {
    return this.holder.sealer
  }

  restart(options: Partial<SealedOptions> = {}, interrupt: Interrupt = (...step) => this.interrupt?.(...step)): Holder {
    this.#holder = this.newProcess(options, interrupt)
    return this.#holder
  }

  newProcess(options: Partial<SealedOptions> = {}, interrupt: Interrupt = () => {}): Holder {
    const { name, world } = this
    const cluster = interrupting(accessToKit(world.app.kit, `${name}-login`), interrupt)
    const transportTo = (partner: Name): SealedTransport => ({
      put: () => Promise.reject(new Error('a partner stores nothing')),
      async *get(values) {
        const { instead, holder } = world.all[partner]
        yield* instead?.(values) ??
          (await holder.open(values, { name: `@${name}`, publicKey: publicKeyOf(`${name}-login`) }))
      },
    })
    const transports = new Map(NAMES.filter((other) => other !== name).map((other) => [other, transportTo(other)]))
    const access = { forLogins: cluster, forRequests: cluster, forUpkeep: cluster }
    const parts = { clusterId: world.clusterId, issuer: name, ...access, transports }
    return new Holder(parts, { ...options, store: interrupting(options.store ?? this.place.newStore(), interrupt) })
  }

  async has(sealed: Sealed): Promise<boolean> {
    return (await this.place.newStore().heads([sealed])).has(sealed)
  }
}

function interrupting<Target extends SealedStore | ClusterAccess>(target: Target, interrupt: Interrupt): Target {
  return new Proxy(target, {
    get: (_target, method: string) =>
      method in target
        ? async (...given: unknown[]) => {
            await interrupt(`before ${method}`, given[0])
            const result = await Reflect.apply(Reflect.get(target, method) as () => unknown, target, given)
            await interrupt(`after ${method}`, given[0])
            return result
          }
        : undefined,
  })
}

/** Deleting thousands of files only at the exit would look like a process that hangs. */
export function removeFolders(): void {
  for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true, force: true })
}
