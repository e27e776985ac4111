// time limit: 240 s
// runs in CI
/**
 * Several operators create and reconfigure a cluster. Each has a separate folder with the only copy
 * of its key. Operators exchange only the files that the commands write.
 */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { readApprovals } from '../../src/lib/node/keys/manifest-approvals.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import type { SignerConfig } from '../../src/lib/node/signer/signer-config.js'
import { readManifest } from '../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { approvalSubjectOf, readProposal } from '../../src/lib/tools/cluster/reconfiguration/proposal-file.js'
import { applyProposal } from '../../src/lib/tools/cluster/reconfiguration/reconfiguration-client.js'
import { freePorts } from '../free-ports.js'
import { longTest } from '../long-run.js'
import { putDocument, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'
import { Bench, jsonOf } from './musig.js'

const FOUNDERS = ['alice', 'bob', 'carol', 'dave', 'erin'] as const
/** Frank joins later, and grace never does. */
const ALL = [...FOUNDERS, 'frank', 'grace'] as const
type Name = (typeof ALL)[number]

const bench = new Bench()
const running = new Map<Name, RunningSigner>()
const apis = new Map<Name, string>()
const links = new Map<Name, string>()

const of = (name: Name, ...path: string[]) => join(bench.folder, name, ...path)
const half = (name: Name) => `${of(name, 'keys', `${name}.pub.json`)}=${links.get(name)}`

async function good(...args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.musig([...args, '--json'])
  assert.is(outcome.code, 0, `${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
  return jsonOf(outcome)
}

/** An operator approves a file that it received. Returns the approval file. */
async function approve(name: Name, file: string, ...more: string[]): Promise<string> {
  const out = of(name, `${Math.random()}.json`)
  await good('manifest', 'approve', file, '--keys', of(name, 'keys'), '--out', out, ...more)
  return out
}

function configOf(name: Name): SignerConfig {
  const own = { key: of(name, 'keys', `${name}.json`), store: of(name, 'store'), tokenFile: of(name, 'token') }
  const given = { manifest: of(name, 'manifest.json'), addresses: of(name, 'addresses.json') }
  const isFounder = FOUNDERS.some((founder) => founder === name)
  return {
    ...own,
    ...given,
    ...(isFounder ? { approvals: of(name, 'approvals') } : { joins: true }),
    api: apis.get(name),
  }
}

async function start(name: Name): Promise<void> {
  running.set(name, await startSigner({ configs: ALL.map(configOf) }, ALL.indexOf(name)))
}

async function stop(name: Name): Promise<void> {
  await running.get(name)?.stop()
  running.delete(name)
}

const clientOf = (name: Name) => new Client({ addresses: [apis.get(name) ?? ''], token: TOKEN, verify: false })

/** Applies a reconfiguration that enough operators have approved. */
const make = (by: Name, file: string, ...approvals: string[]) =>
  good('manifest', 'change', file, ...approvals, '--out', of(by, `${Math.random()}.json`), ...asking(by))

/** The flags with which an operator queries its own signer. */
const asking = (name: Name) => ['--api', apis.get(name) ?? '', '--token-file', of(name, 'token')]

/**
 * Waits until these signers are in the epoch and caught up, and all execute a transaction that one
 * of them accepts.
 */
async function works(epoch: number, names: readonly Name[]): Promise<void> {
  const clients = names.map(clientOf)
  try {
    await until(`all are in epoch ${epoch}`, async () => {
      const told = await Promise.all(clients.map((client) => client.status()))
      return told.every(({ epoch: there, health }) => there === epoch && health === 'ready')
    })
    const [first] = clients
    const manifest = await first?.manifest()
    assert.ok(first && manifest)
    const { txId } = await first.submit(putDocument(manifest, `e${epoch}`, { epoch }), { timeoutMs: 60_000 })
    for (const client of clients) await until('it is executed', async () => !!(await client.wait(txId)).receipt?.ok)
  } finally {
    for (const client of clients) client.close()
  }
}

test.before(async () => {
  const ports = await freePorts(2 * ALL.length)
  for (const [i, name] of ALL.entries()) {
    mkdirSync(of(name, 'approvals'), { recursive: true })
    writeFileSync(of(name, 'token'), TOKEN, { mode: 0o600 })
    links.set(name, `wss://127.0.0.1:${ports[2 * i]}`)
    apis.set(name, `http://127.0.0.1:${ports[2 * i + 1]}`)
    await good('keys', 'gen', '--name', name, '--insecure', '--out', of(name, 'keys'))
  }
  const founders = FOUNDERS.map(half)
  // Without retention, only the operators start epochs.
  const settings = ['--machine', 'documents', '--tolerance', '1/2', '--retention', 'off']
  await good('manifest', 'create', 'bank', ...founders, ...settings, '--out', of('alice'))
  for (const name of ALL.slice(1))
    for (const file of ['manifest.json', 'addresses.json']) copyFileSync(of('alice', file), of(name, file))
})

test.after(async () => {
  await Promise.all([...running.values()].map((signer) => signer.stop()))
  bench.remove()
})

test('signers start once all operators have approved the manifest', async () => {
  const manifest = of('alice', 'manifest.json')
  const given: string[] = []
  for (const name of FOUNDERS) {
    if (name === 'erin') {
      const shown = await bench.musig(['manifest', 'show', manifest, ...given])
      assert.match(shown.stdout, /Approved by (\w+, ){3}\w+; 1 more is needed, from erin\n/)
      await start('alice').then(
        () => assert.unreachable('it started without erin'),
        (error: Error) =>
          assert.match(
            error.message,
            /has no approval of the manifest of “bank” by erin; each signer’s operator must run/,
          ),
      )
    }
    const approval = await approve(name, manifest)
    given.push(approval)
    for (const other of FOUNDERS) copyFileSync(approval, of(other, 'approvals', `${name}.json`))
  }
  const { approved, missing } = await good('manifest', 'show', manifest, of('bob', 'approvals'))
  assert.equal([[...(approved as string[])].sort(), missing], [[...FOUNDERS], 0])
  await Promise.all(FOUNDERS.map(start))
  await works(0, FOUNDERS)
})

test('the other operators evict a signer that is down, and approvals of something else do not count', async () => {
  await stop('erin')
  const evict = join(bench.folder, 'evict-erin.json')
  const propose = (name: Name, out: string, ...more: string[]) =>
    good('manifest', 'propose', ...more, '--out', out, ...asking(name))
  const proposed = await propose('alice', evict, '--evict', 'erin', '--why', 'gone\u001b[31m since May')
  assert.equal([proposed.epoch, proposed.n, proposed.needed, proposed.version], [0, 4, 4, 2])
  const shown = await bench.musig(['manifest', 'show', evict])
  assert.match(shown.stdout, /erin leaves/)
  assert.match(shown.stdout, /Reason: gone.* since May/)
  assert.not.ok(shown.stdout.includes('\u001b'))
  assert.match(shown.stdout, /Approved by nobody yet; 4 more are needed/)

  const change = (approvals: readonly string[], code: string, reason: RegExp) =>
    bench.refused(['manifest', 'change', evict, ...approvals, ...asking('alice')], 2, code, reason)
  const good3 = [await approve('alice', evict), await approve('bob', evict), await approve('carol', evict)]
  const [first = ''] = good3
  const again = ['manifest', 'approve', evict, '--keys', of('alice', 'keys'), '--out']
  await good(...again, first)
  const proposing = ['manifest', 'propose', '--evict', 'erin', '--out', of('bob', 'warned.json'), ...asking('bob')]
  for (const command of [proposing, [...again, first]])
    assert.match((await bench.musig(command)).stderr, /after this eviction, every signer is needed/)
  await bench.refused([...again, evict], 2, 'ALREADY_EXISTS', /evict-erin\.json exists already/)
  // A duplicate approval counts once.
  await change(
    [...good3, first, await approve('alice', evict)],
    'BAD_INPUT',
    /^1 more approval is needed, of (dave|erin), /,
  )

  const other = join(bench.folder, 'other.json')
  await propose('bob', other, '--evict', 'dave')
  const ofOther = await Promise.all(FOUNDERS.slice(0, 4).map((name) => approve(name, other)))
  await bench.refused(
    ['manifest', 'change', other, ...ofOther, ...asking('alice')],
    3,
    'NO_QUORUM',
    /^the cluster would stop after evicting dave: .* only 3 can vote \(erin is not responding\).* --force$/,
  )
  const file = join(bench.folder, 'replace-erin.json')
  const replacing = await propose('bob', file, '--evict', 'erin', '--admit', half('frank'))
  assert.equal([replacing.needed, (replacing.approvers as string[]).toSorted()], [4, FOUNDERS])
  assert.equal(
    JSON.parse(readFileSync(file, 'utf8')).steps.map(({ type }: { type: string }) => type),
    ['replace'],
  )
  const elsewhere = join(bench.folder, 'elsewhere')
  await good('manifest', 'create', 'bank', half('dave'), '--out', elsewhere)
  const wrong = [await approve('dave', other), await approve('dave', join(elsewhere, 'manifest.json'))]
  for (const approval of wrong)
    await change([...good3, approval], 'BAD_INPUT', /approves something other than this change/)
  await bench.refused(
    ['manifest', 'approve', evict, '--keys', of('grace', 'keys'), '--out', of('grace', 'x.json')],
    2,
    'BAD_INPUT',
    /does not belong to any signer that can approve this change of “bank”/,
  )
  const approval = JSON.parse(readFileSync(await approve('dave', evict), 'utf8'))
  const forged = { ...approval, signatures: JSON.parse(readFileSync(first, 'utf8')).signatures }
  await change([...good3, bench.file('forged.json', JSON.stringify(forged))], 'BAD_INPUT', /forged\.json is invalid/)
  await change([...good3, evict], 'BAD_ENCODING', /evict-erin\.json/)

  // A folder may also contain the approvals of the manifest.
  const folder = of('carol', 'approvals')
  for (const [i, given] of [...good3, await approve('dave', evict)].entries())
    copyFileSync(given, join(folder, `evict-${i}.json`))
  const made = await make('carol', evict, folder)
  assert.equal([made.epoch, made.n, made.quorum], [1, 4, 4])
  await works(1, ['alice', 'bob', 'carol', 'dave'])
  await stop('carol')
  await start('carol')
  assert.is((await make('bob', evict, ...good3, await approve('dave', evict))).txId, null)
  await bench.refused(
    ['manifest', 'change', other, ...ofOther, ...asking('bob')],
    2,
    'BAD_INPUT',
    /this proposal is for epoch 0, but another reconfiguration has moved “bank” to epoch 1; propose it again/,
  )
})

longTest('an address that a remaining signer has is rejected by propose and change', async () => {
  const file = join(bench.folder, 'taken.json')
  const taken = `${links.get('carol')?.replace('127.0.0.1', 'LOCALHOST.')}/`
  const reason = /^two signers listen at wss:\/\/localhost\.:\d+: grace and carol \(as wss:\/\/127/
  const proposing = ['manifest', 'propose', '--out', file, ...asking('bob'), '--admit']
  await bench.refused([...proposing, `${of('grace', 'keys', 'grace.pub.json')}=${taken}`], 2, 'BAD_INPUT', reason)
  await good(...proposing, half('grace'))
  const proposal = JSON.parse(readFileSync(file, 'utf8'))
  const approvals = await Promise.all(FOUNDERS.slice(0, 4).map((name) => approve(name, file)))
  // Approvals do not cover the addresses, so these can be edited afterwards.
  const [joiner] = proposal.addresses
  const edit = (...addresses: object[]) => writeFileSync(file, JSON.stringify({ ...proposal, addresses }))
  const changing = ['manifest', 'change', file, ...approvals, ...asking('alice')]
  edit({ ...joiner, url: taken })
  await bench.refused(changing, 2, 'BAD_INPUT', reason)
  const approving = ['manifest', 'approve', file, '--keys', of('bob', 'keys'), '--out', of('bob', 'never.json')]
  await bench.refused([...approving, '--addresses', of('bob', 'addresses.json')], 2, 'BAD_INPUT', /deploy --address/)
  edit({ ...joiner, url: 'wss://0.0.0.0:7000' })
  await bench.refused(changing, 2, 'BAD_INPUT', /does not identify a host/)
  edit(joiner, joiner)
  await bench.refused(changing, 2, 'BAD_ENCODING', /addresses/)
  edit({ publicKey: proposal.manifest.signers[0].publicKey, url: 'wss://127.0.0.1:1' })
  await bench.refused(approving, 2, 'BAD_INPUT', /does not admit that key as a signer/)
})

longTest('a new signer replaces another, using the first manifest and the new addresses', async () => {
  const replace = join(bench.folder, 'replace.json')
  const proposing = ['manifest', 'propose', '--evict', 'dave', '--out', replace, ...asking('bob')]
  await bench.refused([...proposing, '--admit', half('alice')], 2, 'BAD_INPUT', /a signer is called “alice” already/)
  await good(...proposing, '--admit', half('frank'))
  const shown = await bench.musig(['manifest', 'show', replace])
  assert.match(shown.stdout, /dave leaves .*\nfrank joins, at wss:/)
  const staying = ['alice', 'bob', 'carol'] as const
  const approvals = await Promise.all([...staying, 'dave' as const].map((name) => approve(name, replace)))
  const byLeaver = ['manifest', 'change', replace, ...approvals, ...asking('dave')]
  await bench.refused(byLeaver, 2, 'BAD_INPUT', /the signer of dave leaves with this change; give the approvals to/)
  const made = await make('alice', replace, ...approvals)
  assert.equal([made.epoch, made.n], [2, 4])
  // The others learn the new address from the signer itself, although it was not deployed by a command.
  const [own, known] = [replace, of('frank', 'addresses.json')].map((file) => JSON.parse(readFileSync(file, 'utf8')))
  writeFileSync(of('frank', 'addresses.json'), JSON.stringify([...known, { index: known.length, ...own.addresses[0] }]))
  await start('frank')
  await stop('dave')
  await works(2, [...staying, 'frank'])
})

longTest(
  'a garbage-collection epoch keeps all signers, and a signer that joined later approves it like the others',
  async () => {
    const renew = join(bench.folder, 'renew.json')
    await good('manifest', 'propose', '--renew', '--out', renew, ...asking('frank'))
    const names = ['alice', 'bob', 'carol', 'frank'] as const
    const approvals = await Promise.all(names.map((name) => approve(name, renew)))
    // Two operators do this at the same time.
    const crypto = loadCrypto()
    const proposal = readProposal(JSON.parse(readFileSync(renew, 'utf8')), crypto)
    const given = {
      proposal,
      approvals: await readApprovals(approvals, approvalSubjectOf(proposal), crypto.bls),
      crypto,
    }
    const made = await Promise.all(
      (['frank', 'bob'] as const).map((name) => {
        const asked = { home: bench.home, cluster: '', api: apis.get(name), tokenFile: of(name, 'token') }
        return applyProposal(asked, given, new AbortController().signal)
      }),
    )
    assert.equal(
      made.map(({ manifest }) => manifest.epoch),
      [3, 3],
    )
    await works(3, names)
    const client = clientOf('alice')
    const present = await client.manifest({ from: 0 })
    client.close()
    const told = readManifest(JSON.parse(JSON.stringify((await good('manifest', 'show', renew)).manifest)))
    assert.is(told.manifestId, present.manifestId)
  },
)

test.run()
