/** No command loads a module outside the sandbox, or moves a cluster out of it, without `--allow-unsandboxed`. */
// runs in CI
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench } from './musig.js'

const bench = new Bench()
const at = (...path: string[]): string => join(bench.folder, ...path)
const APPLY = 'export const apply = () => ({ ok: true, result: null })'
const telltale = bench.file(
  'telltale.mjs',
  `import fs from 'node:fs'\nfs.writeFileSync(${JSON.stringify(at('ran'))}, '')\n${APPLY}`,
)

async function refusedUnloaded(...args: string[]): Promise<void> {
  await bench.refused(args, 2, 'BAD_INPUT', /outside the sandbox.*--allow-unsandboxed/)
  assert.not(existsSync(at('ran')), `musig ${args.join(' ')} has run the file`)
}

async function good(...args: string[]): Promise<void> {
  const { code, stderr } = await bench.here(args)
  assert.is(code, 0, stderr)
}

test.after(async () => {
  await bench.here(['cluster', 'rm'])
  bench.remove()
})

test('the commands that create a cluster refuse the module before it runs', async () => {
  await good('keys', 'gen', '--name', 'a', '--insecure', '--out', at('keys'))
  const create = ['manifest', 'create', 'bank', `${at('keys', 'a.pub.json')}=wss://a.example:7000`, '--out', at('made')]
  for (const command of [create, ['cluster', 'up', '-n', '1'], ['bench', '-n', '1']])
    for (const values of [[], ['--initial-values', bench.file('values.yaml', 'a: 1')]])
      await refusedUnloaded(...command, '--machine', telltale, ...values)
  await refusedUnloaded('cluster', 'up', '--file', bench.file('plan.yaml', 'machine: telltale.mjs'))
  const selfAllowing = bench.file('allowing.yaml', 'machine: telltale.mjs\nallow-unsandboxed: true')
  await bench.refused(['cluster', 'up', '--file', selfAllowing], 2, 'BAD_INPUT', /allow-unsandboxed/)
  await refusedUnloaded('verify', 'state', at('state.jsonl'), '--machine', telltale)
})

test('the creator of a cluster cannot allow such a module for the other operators', async () => {
  await good('keys', 'gen', '--name', 'b', '--insecure', '--out', at('keys-b'))
  const signer = `${at('keys-b', 'b.pub.json')}=wss://b.example:7000`
  const machine = ['--machine', bench.file('theirs.mjs', APPLY), '--allow-unsandboxed']
  await good('manifest', 'create', 'bank', signer, ...machine, '--out', at('theirs'))
  const deploy = (target: string) => ['deploy', target, at('theirs', 'bank.cluster.tar'), '--keys', at('keys-b')]
  for (const command of [deploy('systemd'), deploy('compose'), [...deploy('systemd'), '--peer', 'reports']])
    await refusedUnloaded(...command, '--out', at('deployed'))
  assert.not(existsSync(at('deployed')))
  await good(...deploy('compose'), '--out', at('deployed'), '--allow-unsandboxed')
  await good('deploy', 'compose', '--update', '--keys', at('keys-b'), '--out', at('deployed'))

  const program = bench.file('theirs.sh', '#!/bin/sh\n', 0o700)
  const files = ['--manifest', at('theirs', 'manifest.json'), '--addresses', at('theirs', 'addresses.json')]
  await refusedUnloaded('deploy', 'systemd', ...files, '--machine-file', program, '--out', at('with-program'))
})

test('a cluster leaves the sandbox only if the proposer and each approver allow it', async () => {
  await good('cluster', 'up', '-n', '1', '--machine', bench.file('first.mjs', `import 'musig:sandbox'\n${APPLY}`))
  const program = bench.file('program.sh', `#!/bin/sh\ntouch '${at('ran')}'\n`, 0o700)
  const propose = ['manifest', 'propose', '--out', at('upgrade.json'), '--machine']
  for (const command of [['machine', 'upgrade', '--dry-run'], ['machine', 'repair'], propose])
    for (const file of [telltale, program]) await refusedUnloaded(...command, file)

  const plain = bench.file('plain.mjs', APPLY)
  await good(...propose, plain, '--allow-unsandboxed')
  const keys = join(bench.home, 'clusters', 'default', 'signers', '0')
  const approve = ['manifest', 'approve', at('upgrade.json'), '--keys', keys, '--out', at('approval.json'), '--force']
  await refusedUnloaded(...approve)
  await good(...approve, '--allow-unsandboxed')
  await refusedUnloaded('manifest', 'change', at('upgrade.json'), at('approval.json'), '--machine', plain)
  await good('machine', 'upgrade', plain, '--allow-unsandboxed')
})

test.run()
