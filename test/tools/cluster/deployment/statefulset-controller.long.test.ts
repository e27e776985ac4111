// time limit: 300 s
/**
 * Kubernetes' own StatefulSet controller shows which pods each operation restarts. No container
 * runs, so the test reports the readiness of pods in place of a kubelet.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { KubernetesApi } from '../kubernetes-api.js'
import { DeployedApplication } from './deployed-application.js'

const app = new DeployedApplication('kubernetes')
const api = new KubernetesApi(app.at('kubernetes-api'))

function kubectl(...args: string[]): string {
  const { status, stdout, stderr } = api.kubectl(...args)
  assert.is(status, 0, stderr)
  return stdout
}

const get = (what: string) => JSON.parse(kubectl('get', what, '--output=json'))

function podIds(): Map<string, string> {
  const pods: { metadata: { name: string; uid: string } }[] = get('pods').items
  return new Map(pods.map(({ metadata }) => [metadata.name, metadata.uid]))
}

function report(pod: string, isReady: boolean): void {
  const condition = { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: '2020-01-01T00:00:00Z' }
  const patch = JSON.stringify({ status: { phase: 'Running', conditions: [condition] } })
  kubectl('patch', 'pod', pod, '--subresource=status', `--patch=${patch}`)
}

/** Runs commands, and returns the pods that are new once the controller has nothing left to do. */
async function podsCreatedBy(commands: readonly string[]): Promise<string[]> {
  const before = podIds()
  app.mount()
  for (const command of commands) await app.run(command)
  const isSettled = () => {
    const { metadata, spec, status } = get('statefulset/bank')
    if (status.observedGeneration !== metadata.generation) return false
    assert.is(status.updateRevision, status.currentRevision, 'no rolling update has begun')
    return podIds().size === spec.replicas && get('pvc').items.length === 2 * spec.replicas
  }
  await until('the controller has settled', isSettled, 120_000, 500)
  const created = [...podIds()].filter(([pod, id]) => before.get(pod) !== id).map(([pod]) => pod)
  for (const pod of created) report(pod, true)
  return created
}

test.after(async () => {
  await api.end()
  app.bench.remove()
})

test('an upgrade restarts no pod, and a recovery, a replacement or an admission only its own', async () => {
  if (!KubernetesApi.isHere) return skipped(1, 'there is no Kubernetes on this machine', 'kube-apiserver')
  // With a history, a replacement waits for its signer, which does not run here. The test on real containers has one.
  const steps = (await app.create('--no-keep-history')).filter((command) => !command.includes('rollout status'))
  await api.start()
  api.startControllers()
  app.kubeconfig = api.kubeconfig
  const pods = await podsCreatedBy(steps)
  assert.equal(pods, ['bank-0', 'bank-1', 'bank-2', 'bank-3'])
  for (const pod of pods) assert.ok(await app.initialize(pod))

  assert.equal(await podsCreatedBy(await app.deploy('--update', `--machine-file=${app.versions[1]}`)), [])

  report('bank-2', false)
  assert.match((await app.shell(app.pods('recover bank-3'))).stderr, 'bank-3 is ready')
  assert.equal(await podsCreatedBy([app.pods('recover bank-2 --new-store')]), ['bank-2'])

  report('bank-1', false)
  app.clearVolumes('bank-1')
  await app.listKey('successor', app.signerIn(1).address)
  assert.equal(await podsCreatedBy(await app.deploy('--update')), ['bank-1'])

  await app.listKey('fifth', 4)
  assert.equal(await podsCreatedBy(await app.deploy('--update')), ['bank-4'])

  // In contrast, a flag for one signer restarts the pod of another.
  const before = podIds()
  report('bank-0', false)
  app.edit('signers.yaml', '--joins', '--accept-lost-history=0')
  kubectl('apply', '-k', app.folder)
  await until('a healthy pod restarts', () => podIds().get('bank-4') !== before.get('bank-4'), 30_000, 500)
})

test.run()
