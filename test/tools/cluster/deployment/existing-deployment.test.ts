// runs in CI
// time limit: 300 s
/** `musig deploy --update` changes the signers and the application, and nothing else. */
import { chmodSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parse, parseAllDocuments } from 'yaml'
import { DeployedApplication } from './deployed-application.js'

const [app, compose] = [new DeployedApplication('kubernetes'), new DeployedApplication('compose')]
const refused = (reason: RegExp) => app.bench.refused([...app.deployArgs(), '--update'], 2, 'BAD_INPUT', reason)
const keyFile = (name: string) => join(app.bench.home, 'keys', `${name}.json`)
const keyIn = (pod: number) => app.read(`keys/bank-${pod}.json`)

/** Moves a key out of the keyring, and returns the function that puts it back. */
function removeKey(name: string): () => void {
  renameSync(keyFile(name), app.at(name))
  return () => renameSync(app.at(name), keyFile(name))
}

test.after(() => {
  for (const { bench } of [app, compose]) bench.remove()
})

test('an upgrade and a replacement keep the pod template, the tokens and the other keys', async () => {
  await app.create('--namespace=on', '--image=registry.example/musig:1')
  app.edit('signers.yaml', '20Gi', '99Gi')
  const access = join(app.folder, 'config/access.json')
  await app.musig('access', 'add', 'alice', `--file=${access}`, `--out=${app.at('alice.token')}`)
  const files = ['signers.yaml', 'kustomization.yaml', 'secrets/token', 'config/access.json', 'keys/bank-0.credential']
  const kept = () => [...files.map((file) => app.read(file)), ...[0, 2, 3].map(keyIn)]
  const [before, oldKey] = [kept(), keyIn(1)]
  await app.listKey('successor', app.signerIn(1).address)
  const steps = await app.deploy('--update', `--machine-file=${app.versions[1]}`)
  assert.equal(kept(), before)
  assert.is(parse(app.read('kustomization.yaml')).generatorOptions.disableNameSuffixHash, true)
  assert.is(keyIn(1), readFileSync(keyFile('successor'), 'utf8'))
  assert.is(app.read(join('removed-keys', ...readdirSync(join(app.folder, 'removed-keys')))), oldKey)
  assert.is(JSON.parse(app.read('api.json'))[4].url, 'https://bank-1.bank.on.svc:7443')
  assert.match(steps.join('\n'), /pods.sh apply bank-0 bank-2 bank-3\n.*pods.sh replace bank-1$/)
  assert.not.match(String(await app.deploy('--update')), /replace|join/)
})

test('a new folder also gives a replacement the pod with its address', async () => {
  await app.musig(...app.deployArgs(app.at('again')), `--machine-file=${app.versions[0]}`, '--namespace=on')
  assert.is(readFileSync(app.at('again/config/addresses.json'), 'utf8'), app.read('config/addresses.json'))
  assert.not.match(readFileSync(app.at('again/signers.yaml'), 'utf8'), 'LoadBalancer')
})

test('no two signers share a host, unless the operator allows it', async () => {
  await app.musig(...app.deployArgs(app.at('sharing')), `--machine-file=${app.versions[0]}`, '--share-hosts')
  const [apart, sharing] = ['again', 'sharing'].map((folder) => {
    const objects = parseAllDocuments(readFileSync(app.at(`${folder}/signers.yaml`), 'utf8'))
    return objects.map((object) => object.toJS()).find(({ kind }) => kind === 'StatefulSet').spec
  })
  assert.equal(apart.template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution, [
    { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: apart.template.metadata.labels } },
  ])
  assert.is(sharing.template.spec.affinity, undefined)
})

test('a signer with a new address takes a vacant pod, and no pod has two signers or none', async () => {
  const [restoreFirst, restoreThird] = [removeKey(app.signerIn(0).name), removeKey(app.signerIn(2).name)]
  await refused(/bank-0.*bank-2, but only one may leave/)
  restoreFirst()
  await refused(/bank-2 would have no signer/)
  await app.listKey('elsewhere', 4)
  await app.deploy('--update')
  assert.is(keyIn(2), readFileSync(keyFile('elsewhere'), 'utf8'))
  restoreThird()
  await refused(/the key of bank-2 and the key that it replaced/)
  removeKey(app.signerIn(2).name)
})

test('the StatefulSet grows and shrinks at its end, and opens to the first remote signer', async () => {
  const before = app.statefulSet
  await app.listKey('fifth', 5)
  assert.not.match(String(await app.deploy('--update')), 'replace')
  assert.equal(app.statefulSet, { ...before, replicas: 5 })
  assert.match(app.read('kustomization.yaml'), 'keys/bank-4.json')
  removeKey('fifth')
  await app.deploy('--update')
  assert.not.match(app.read('kustomization.yaml') + app.read('signers.yaml'), /bank-4|LoadBalancer/)
  await app.listKey('remote', 5)
  removeKey('remote')
  await app.deploy('--update')
  assert.equal(app.statefulSet, before)
  assert.is(app.objects.filter(({ spec }) => spec.type === 'LoadBalancer').length, 4)
  assert.equal(app.objects.find(({ kind }) => kind === 'NetworkPolicy').spec.ingress[0].from, [])
})

test('a deleted token is replaced, together with its credentials', async () => {
  const before = app.read('keys/bank-0.credential')
  rmSync(join(app.folder, 'secrets/token'))
  await app.deploy('--update')
  assert.is.not(app.read('keys/bank-0.credential'), before)
})

test('a folder that cannot be updated is refused with the reason', async () => {
  app.edit('signers.yaml', 'kind: StatefulSet', 'kind: Deployment')
  await refused(/has no StatefulSet bank/)
  app.edit('signers.yaml', 'kind: Deployment', 'kind: [')
  await refused(/signers.yaml is not valid YAML/)
  rmSync(join(app.folder, 'pods.sh'))
  await refused(/has no pods.sh/)
})

test('Compose gives a replacement its own service, and every service all versions', async () => {
  await compose.create('--image=own:1')
  compose.edit('compose.yaml', '10m', '77m')
  await compose.listKey('successor', compose.signerIn(1).address)
  const steps = await compose.deploy('--update', `--machine-file=${compose.versions[1]}`)
  assert.match(String(steps), /signer init --store .*data\/bank-4\/store,.*--no-recreate/)
  const { services } = parse(compose.read('compose.yaml'))
  assert.equal(Object.keys(services), ['bank-0', 'bank-2', 'bank-3', 'bank-4'])
  const { image, ports, command } = services['bank-4']
  assert.equal([image, ports, command.includes('--joins')], ['own:1', ['127.0.0.1:7447:7443'], true])
  assert.is(services['bank-0'].logging.options['max-size'], '77m')
  for (const { args } of compose.mount()) assert.is(args.filter((arg) => arg.startsWith('--machine-file')).length, 2)
})

test('every target keeps a history, also after an update, unless it is told not to', async () => {
  assert.match(compose.read('compose.yaml'), /bank-4:.*--sink=history:\/var\/lib\/musig\/epochs/s)
  const fresh = new DeployedApplication('kubernetes')
  try {
    await fresh.create()
    for (const { args } of fresh.mount()) assert.match(String(args), `--sink=history:${fresh.at('containers')}`)
    assert.is(fresh.statefulSet.volumeClaimTemplates[2].metadata.name, 'epochs')
    const systemd = (out: string, ...flags: string[]) =>
      fresh.bench.here([
        ...fresh.deployArgs(fresh.at(out)).with(1, 'systemd'),
        `--machine-file=${fresh.versions[0]}`,
        ...flags,
      ])
    assert.not.match((await systemd('without', '--no-keep-history')).stdout, 'History:')
    assert.not.match(readFileSync(fresh.at('without/bank-0/environment'), 'utf8'), 'history:')
    assert.match((await systemd('with')).stdout, /History: .*payloads are permanent.* days/s)
    assert.match(
      readFileSync(fresh.at('with/bank-0/environment'), 'utf8'),
      '--sink history:/var/lib/musig/bank-0/epochs',
    )
  } finally {
    fresh.bench.remove()
  }
})

for (const target of ['compose', 'kubernetes'] as const)
  test(`an update adds no history to a ${target} folder that has none`, async () => {
    const earlier = new DeployedApplication(target)
    try {
      await earlier.create('--no-keep-history')
      await earlier.listKey('successor', earlier.signerIn(1).address)
      await earlier.deploy('--update')
      for (const { args } of earlier.mount()) assert.not.match(String(args), '--sink')
    } finally {
      earlier.bench.remove()
    }
  })

test('Compose is updated after the operator has created a lost signer’s folder again', async () => {
  const data = join(compose.folder, 'data/bank-2')
  rmSync(data, { recursive: true })
  mkdirSync(join(data, 'store'), { recursive: true })
  chmodSync(data, 0o755)
  writeFileSync(join(data, 'store/accept-lost-history'), '')
  await compose.deploy('--update')
  assert.equal(readdirSync(join(data, 'store')), ['accept-lost-history'])
})

test('Compose gives the passphrase to every service whose key an update leaves encrypted', async () => {
  const passphrase = compose.bench.file('passphrase', 'correct horse battery staple\n', 0o600)
  await compose.listKey('locked', 4)
  for (const name of ['locked', 'successor'])
    await compose.musig('keys', 'passwd', name, `--new-passphrase-file=${passphrase}`)
  await compose.deploy('--update', `--passphrase-file=${passphrase}`)
  // The folder now has the passphrase.
  await compose.deploy('--update')
  assert.is(compose.read('secrets/passphrase'), readFileSync(passphrase, 'utf8'))
  const { services } = parse(compose.read('compose.yaml'))
  const encrypted = Object.keys(services).filter((name) => compose.read(`keys/${name}.json`).includes('"kdf"'))
  assert.ok(encrypted.includes('bank-5'))
  for (const name of encrypted) assert.match(String(services[name].volumes), './secrets/passphrase:', name)
})

test.run()
