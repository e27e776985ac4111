/**
 * Compares sealed values with ordinary writes on four signer processes, in turns. It then measures one
 * change, from its upload to its copy and the erasure of its predecessor, in small and large stores.
 */
import { parseArgs } from 'node:util'
import type { Sealed } from '../../src/app.js'
import { inChunks } from '../../src/lib/base/collections.js'
import { DealsService, secretKeyOf } from '../../test/app/sealed/service.js'

const { values: flags } = parseArgs({ options: { stored: { type: 'string', default: '2000,20000' } } })
const CONTACT = { name: 'A customer', address: 'A street and a town' }

/** Prints the median milliseconds of each task, after as many rounds of warming up. */
async function compare(rounds: number, tasks: Record<string, () => Promise<unknown>>): Promise<void> {
  const times = new Map(Object.keys(tasks).map((name) => [name, [] as number[]]))
  for (let round = 0; round < 2 * rounds; round++)
    for (const [name, task] of Object.entries(tasks)) {
      const startedAt = performance.now()
      await task()
      if (round >= rounds) times.get(name)?.push(performance.now() - startedAt)
    }
  for (const [name, all] of times) console.log(`${name}: ${all.sort((a, b) => a - b)[rounds >> 1]?.toFixed(1)} ms`)
}

async function must(submitted: Promise<{ ok: boolean }>): Promise<void> {
  const outcome = await submitted
  if (!outcome.ok) throw new Error(JSON.stringify(outcome))
}

const service = new DealsService()
try {
  await service.start(' --per-second 0')
  const [north, south] = await Promise.all([service.company('north'), service.company('south')])
  const [ann, bob, sue] = await Promise.all([north.signIn('ann'), north.signIn('bob'), south.signIn('sue')])
  const change = async (owner: typeof ann) =>
    must(owner.submit('save', { id: 'sealed', readers: ['@south'], terms: await owner.seal(CONTACT) }))
  await compare(100, {
    'an ordinary write': () => must(ann.submit('save', { id: 'plain', readers: [], loose: CONTACT })),
    'sealing and writing': () => change(ann),
  })

  const values = await Promise.all(Array.from({ length: 100 }, () => bob.seal(CONTACT)))
  for (const [i, files] of [...inChunks(values, 10)].entries())
    await must(bob.submit('save', { id: `list${i}`, readers: [sue.account], files }))
  const open = (reader: typeof ann, some: Sealed[]) => () => Promise.all(some.map((one) => reader.open(one, Object)))
  await compare(100, {
    'the owner opens 1': open(bob, values.slice(0, 1)),
    'the owner opens 100': open(bob, values),
    'a named reader opens 1': open(sue, values.slice(0, 1)),
    'a named reader opens 100': open(sue, values),
  })

  const company = service.client()
  const syncBoth = () => Promise.all([north, south].map(({ issuer }) => issuer.sealed.sync()))
  let stored = values.length
  for (const wanted of flags.stored.split(',').filter(Boolean).map(Number)) {
    const fill = async () => {
      while (stored < wanted) {
        stored += 10
        const id = `fill${stored}`
        const files = await Promise.all(Array.from({ length: 10 }, () => north.issuer.sealed.seal(CONTACT)))
        const options = { secretKey: secretKeyOf('north-login') }
        await must(company.submit('saveAs', { owner: '@north', deal: { id, readers: ['@south'], files } }, options))
      }
    }
    await Promise.all(Array.from({ length: 8 }, fill))
    await syncBoth()
    await compare(40, { [`one change among ${stored} values`]: () => change(ann).then(syncBoth) })
  }
} finally {
  await service.stop()
}
