/** `npm run dev` runs four signers, and a back end for each company. The keys and the data stay in .musig/. */
import { spawn, spawnSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { clusterFileOf, pageSettingsOf } from 'musig-paxos'

/** The companies of initial-values.yaml. */
const COMPANIES = ['north', 'south']
const CLUSTER = '{{name}}'
const MACHINE = 'dist/machine.js'
const BIN = fileURLToPath(new URL('bin/run.js', import.meta.resolve('musig-paxos/package.json')))

const home = resolve('.musig')
const folder = join(home, 'clusters', CLUSTER)
const tokenFile = join(folder, 'back-ends.token')
const secretFile = join(home, 'api-secret')
const portOf = (company) => Number(process.env.PORT ?? 8080) + COMPANIES.indexOf(company)
Object.assign(process.env, { MUSIG_HOME: home, MUSIG_CLUSTER: CLUSTER })

/** A command shows its messages only if it fails, because its advice is for production. */
function musig(...args) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [BIN, ...args], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${stdout}${stderr}“musig ${args[0]} ${args[1]}” has failed.`)
}

function createCluster() {
  for (const key of COMPANIES)
    if (!existsSync(join(home, 'keys', `${key}.pub.json`)))
      musig('keys', 'gen', '--kind=client', '--insecure', `--name=${key}`)
  musig('cluster', 'up', '--machine', MACHINE, '--initial-values', 'initial-values.yaml', '--retention', '1d')
}

function resumeCluster() {
  musig('cluster', 'up')
  const digest = createHash('sha256').update(readFileSync(MACHINE)).digest('hex')
  if (pageSettingsOf(clusterFileOf(CLUSTER)).manifest.machine.includes(digest)) return
  console.log('Upgrading the application…')
  musig('machine', 'upgrade', MACHINE, '--yes')
}

function createSecrets() {
  if (!existsSync(secretFile)) writeFileSync(secretFile, randomBytes(32).toString('hex'), { mode: 0o600 })
  if (!existsSync(tokenFile))
    musig('access', 'add', 'back-ends', '--role', 'user', '--file', join(folder, 'access.json'), '--out', tokenFile)
}

function startBackEnd(company) {
  const env = {
    ...process.env,
    COMPANY: company,
    PORT: `${portOf(company)}`,
    TOKEN_FILE: tokenFile,
    API_SECRET_FILE: secretFile,
    // A store belongs to one cluster, so whatever deletes the cluster must delete the store too.
    SEALED_STORE: join(folder, 'sealed', company),
    PARTNERS: COMPANIES.map((partner) => `${partner}=http://127.0.0.1:${portOf(partner)}`).join(),
  }
  return spawn(process.execPath, ['--enable-source-maps', 'dist/main.js'], { env, stdio: 'inherit' })
}

const backEnds = []
const interrupted = new Promise((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve)
})
try {
  console.log('Starting the signers… Ctrl-C stops everything, and keeps the data.')
  if (existsSync(join(folder, 'cluster.json'))) resumeCluster()
  else createCluster()
  createSecrets()
  backEnds.push(...COMPANIES.map(startBackEnd))
  const crashed = Promise.race(backEnds.map((backEnd) => once(backEnd, 'exit')))
  const [code] = await Promise.race([crashed, interrupted.then(() => [0])])
  process.exitCode = code ?? 0
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
for (const backEnd of backEnds) backEnd.kill()
if (existsSync(join(folder, 'cluster.json'))) musig('cluster', 'down')
