/** Builds the image, and operates a cluster with Docker Compose. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { IMAGE, type Operator } from './operator.js'
import { PROJECT } from './testbed.js'

const PACKAGE = 'bin dist templates oclif.manifest.json openapi.json package.json package-lock.json'
const PEER_API = 'https://127.0.0.1:7100'

/** Builds from a copy that only its owner can read, and in which the operator keeps a secret. */
export async function buildImage(operator: Operator): Promise<void> {
  await operator.testbed.run('start_docker')
  await operator.type(`umask 077; mkdir package; cp passphrase package; cd "$PROJECT"; cp -r ${PACKAGE} ~/package`)
  const [build = ''] = /docker build .*/.exec(readFileSync(join(PROJECT, 'templates/Dockerfile'), 'utf8')) ?? []
  await operator.type(`cd package; ${build.replace('--tag musig', `--tag ${IMAGE}`)}`)
  const run = 'docker run --rm --init --read-only --network none'
  assert.match(await operator.type(`${run} ${IMAGE} --version`), /node-v24/)
  assert.doesNotMatch(await operator.type(`${run} --entrypoint ls ${IMAGE} /musig`), /passphrase/)
}

export async function operateCompose(operator: Operator): Promise<void> {
  await operator.createCluster()
  const deploy = `musig deploy compose bank.cluster.tar --keys keys --image ${IMAGE} --out bank`
  await operator.followPrinted(await operator.type(deploy), /^(docker build|musig cluster status)/)
  await operator.awaitHealthy()
  await operator.writeFirstVisit()

  const { output, key } = await operator.deployPeer('compose')
  await operator.type(`musig access add reports --peer ${key} --file bank/config/access.json`)
  await operator.followPrinted(output)
  await operator.awaitPeer(PEER_API, /\b1001\b/)

  await operator.upgrade('compose')
  await operator.awaitPeer(PEER_API, /count\W+1001/)
  await operator.awaitHealthy()
  await operator.awaitOutput('docker ps --quiet --filter health=healthy | wc --lines', /^5$/)
  const users = await operator.type('for id in $(docker ps --quiet); do docker exec $id id -u; done')
  assert.deepEqual(users.split('\n'), Array(5).fill('65534'))
  for (const folder of ['reports', 'bank']) await operator.type(`docker compose --file ${folder}/compose.yaml down`)
}
