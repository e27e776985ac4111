// runs in CI
// time limit: 300 s
/** Four operators rehearse the production checklist on one machine, with the commands of its last section. */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { commandIn, Party } from './party.js'
import { blocksOf, pageText } from './shell-examples.js'

const PAGE = 'operating/deployment.md'
const LIMIT_MS = 120_000
const CONNECT = 'musig cluster connect bank --manifest manifest.json --addresses api.json --token-file operator.token'

const folder = mkdtempSync(join(tmpdir(), 'musig-rehearsal-'))
const party = (name: string) => new Party(name, folder, (program, args) => [program, args])
const operators = [party('alice'), party('bob'), party('carol'), party('dan')] as const
const [alice] = operators

/** Returns the review of the cluster that Alice is shown. */
async function createCluster(): Promise<string> {
  for (const operator of operators) {
    await operator.run(commandIn(PAGE, 'musig keys gen', { alice: operator.name }))
    operator.send([`musig/keys/${operator.name}.pub.json`], [alice])
  }
  cpSync(new URL('../../examples/auction/auction.mjs', import.meta.url), alice.at('machine.js'))
  writeFileSync(alice.at('values.yaml'), 'feePercent: 5\n')
  // Other tests may use the ports of localhost at the same time.
  const network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  const hosts = Object.fromEntries([...'abcd'].map((host, index) => [`${host}.example`, `${network}.${index + 1}`]))
  await alice.run(commandIn(PAGE, 'musig manifest create bank', { ' --origin https://shop.example': '', ...hosts }))
  alice.send(['bank.cluster.tar'], operators)
  const deploy = commandIn(PAGE, 'musig deploy systemd', { ' --web-certificate web.pem': '' })
  const [review = ''] = await Promise.all(operators.map((operator) => operator.run(deploy)))
  return review
}

function stopSigner(operator: Party): void {
  const file = operator.at('data', operator.name, 'store/signer.pid')
  if (existsSync(file)) process.kill(JSON.parse(readFileSync(file, 'utf8')).pid)
}

test.after(() => rmSync(folder, { recursive: true, force: true }))

if (process.platform !== 'linux') skipped(2, 'only Linux has further loopback addresses by default')
else {
  test('the review does not call initial values an export', async () => {
    assert.match(await createCluster(), /They start from the genesis state/)
  })

  test('the signers run without systemd, and a home without a signer’s key can use them', async () => {
    const [commands = ''] = blocksOf(pageText(PAGE).split('## Rehearsing')[1] ?? '', 'text')
    const signers = operators.map((operator) => operator.run(commands.replace('alice', operator.name)))
    let status = ''
    const isHealthy = async () => {
      status = await alice.run('musig cluster status --cluster bank || true')
      return status.startsWith('Healthy')
    }
    try {
      await Promise.race([until(() => status, isHealthy, LIMIT_MS, 500), ...signers])
      assert.match(status, /^Healthy/)
      const backEnd = party('back-end')
      alice.send(['bank/alice/manifest.json', 'bank/api.json', 'bank/operator.token'], [backEnd])
      await backEnd.run(CONNECT)
      assert.equal(await backEnd.run('musig query feePercent --cluster bank'), '5')
    } finally {
      operators.forEach(stopSigner)
      await Promise.allSettled(signers)
    }
  })
}

test.run()
