/** The operations of operating/deployment-targets.md on Kubernetes. Each needs the earlier ones. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { blocksOf, pageText } from '../docs/shell-examples.js'
import { IMAGE, type Operator, PAGE } from './operator.js'

const KUBECTL = 'kubectl --namespace bank'
const PODS = ['bank-0', 'bank-1', 'bank-2', 'bank-3']
const PEER_API = 'https://reports.bank.svc:7443'

const field = (operator: Operator, object: string, path: string): Promise<string> =>
  operator.ask(`${KUBECTL} get ${object} --output 'jsonpath={${path}}'`)
const hostOf = (operator: Operator, pod: string): Promise<string> => field(operator, `pod/${pod}`, '.spec.nodeName')

/** Waits until all four pods are ready. A pod that is being deleted does not count. */
function awaitReady(operator: Operator): Promise<void> {
  const command = `${KUBECTL} get pods ${PODS.join(' ')} --no-headers`
  return operator.awaitOutput(command, /^(bank-\d +2\/2 +Running .*\n?){4}$/)
}

/** Runs an operation, and checks that it restarts the signers of these pods and no others. */
async function restartsOnly(operator: Operator, expected: string[], operation: () => Promise<unknown>): Promise<void> {
  const containers = async () =>
    (await field(operator, `pods ${PODS.join(' ')}`, '.items[*].status.containerStatuses[0].containerID')).split(' ')
  const before = await containers()
  await operation()
  await awaitReady(operator)
  const after = await containers()
  assert.deepEqual(
    PODS.filter((_, i) => before[i] !== after[i]),
    expected,
  )
}

/** Cuts the power of a pod's host, and returns the host once Kubernetes has noticed. */
async function killHostOf(operator: Operator, pod: string): Promise<string> {
  const host = await hostOf(operator, pod)
  await operator.testbed.run('power_off', host.replace('host-', ''))
  await operator.awaitOutput(`kubectl get node ${host}`, /NotReady/)
  return host
}

/** Waits until a pod has written the file of a further epoch. */
async function awaitNewEpoch(operator: Operator, pod: string): Promise<void> {
  const count = `${KUBECTL} exec ${pod} -c tools -- ls /var/lib/musig-epochs | grep --count 'epoch.gz$'`
  await operator.awaitOutput(`test "$(${count})" -gt ${await operator.ask(`${count} || true`)} && echo more`, /^more$/)
}

export async function install(operator: Operator): Promise<void> {
  await operator.testbed.run('export_images', IMAGE)
  await operator.testbed.run('start_kubernetes', '1', '2', '3', '4', '5')
  await operator.createCluster()
  await operator.follow('musig deploy kubernetes bank.cluster.tar', { IMAGE })
  assert.doesNotMatch(await operator.follow('kubectl apply -k bank'), /Warning/)
  await operator.follow('sh bank/pods.sh start')
  await operator.follow('kubectl rollout status statefulset/bank')
  await operator.awaitHealthy()
  await operator.writeFirstVisit()
  // From now on, Kubernetes refuses a pod that has a container without a memory limit.
  await operator.type(`${KUBECTL} create quota memory --hard requests.memory=10Gi,limits.memory=10Gi`)
}

export async function checkPods(operator: Operator): Promise<void> {
  const inSigner = (pod: string, script: string) =>
    operator.ask(`${KUBECTL} exec ${pod} -c signer -- sh -c '${script}'`)
  const status = await inSigner('bank-0', 'cat /proc/self/status')
  for (const line of [/^Uid:\t65534\t/m, /^CapEff:\t0+$/m, /^NoNewPrivs:\t1$/m, /^Seccomp:\t2$/m])
    assert.match(status, line)
  assert.match(await inSigner('bank-0', 'touch /tmp/file || true'), /Read-only/)
  assert.equal(await inSigner('bank-0', 'ls /run/musig'), 'credential\nkey.json')
  for (const pod of PODS) {
    const { pubkey } = JSON.parse(await inSigner(pod, 'cat /run/musig/key.json'))
    assert.equal(pubkey, JSON.parse(readFileSync(join(operator.home, `keys/${pod}.pub.json`), 'utf8')).publicKey)
  }
}

export async function addPeer(operator: Operator): Promise<void> {
  const { key } = await operator.deployPeer('kubernetes')
  await restartsOnly(operator, [], async () => {
    await operator.follow('sh bank/pods.sh access add reports', { KEY: key })
    await operator.follow('kubectl apply -k reports')
    await operator.follow('sh reports/pods.sh start')
    await operator.awaitPeer(PEER_API, /\b1001\b/)
    await operator.type(`${KUBECTL} rollout status statefulset/reports`)
  })
}

export async function drain(operator: Operator): Promise<void> {
  const [first, second] = [await hostOf(operator, 'bank-0'), await hostOf(operator, 'bank-1')]
  await restartsOnly(operator, ['bank-0'], async () => {
    // While the spare host is cordoned too, the evicted signer has nowhere to go.
    await operator.type('kubectl cordon --selector kubernetes.io/hostname')
    await operator.type(`kubectl drain ${first}`)
    const refusal = await operator.type(
      `! kubectl drain ${second} --pod-selector app.kubernetes.io/instance=bank --timeout 10s`,
    )
    assert.match(refusal, /would violate the pod's disruption budget/)
    await operator.type(`kubectl uncordon --selector kubernetes.io/hostname!=${first}`)
  })
  assert.notEqual(await hostOf(operator, 'bank-0'), first)
  await operator.type(`kubectl uncordon ${first}`)
}

export function restart(operator: Operator): Promise<void> {
  return restartsOnly(operator, PODS, async () => {
    await operator.follow('kubectl rollout restart', { NAME: 'bank --namespace bank' })
    await operator.follow('kubectl rollout status statefulset/bank')
  })
}

export async function upgrade(operator: Operator): Promise<void> {
  await restartsOnly(operator, [], () => operator.upgrade('kubernetes'))
  await operator.awaitPeer(PEER_API, /count\W+1001/)
}

export async function recover(operator: Operator): Promise<void> {
  await restartsOnly(operator, ['bank-1'], async () => {
    await operator.type(`${KUBECTL} delete pvc store-bank-1 --wait=false; ${KUBECTL} delete pod bank-1`)
    // An epoch ends without the signer, which leaves a gap in its history.
    await awaitNewEpoch(operator, 'bank-0')
    await operator.follow('sh DIR/pods.sh recover POD', { DIR: 'bank', POD: 'bank-1' })
  })
  await operator.awaitOutput('musig cluster status --cluster bank', /^Degraded.*\bgap\b/s)
  await operator.follow('sh DIR/pods.sh history POD', { DIR: 'bank', POD: 'bank-1' })
  await operator.awaitHealthy()
}

/** The host dies, but the volumes survive, so the same signer goes on elsewhere. */
export async function moveFromDeadHost(operator: Operator): Promise<void> {
  await restartsOnly(operator, ['bank-2'], async () => {
    const host = await killHostOf(operator, 'bank-2')
    await operator.follow('kubectl taint node', { HOST: host })
    await operator.awaitOutput(
      `${KUBECTL} get pod bank-2 --output 'jsonpath={.spec.nodeName}'`,
      new RegExp(`^(?!${host})host`),
    )
  })
  await operator.follow('sh DIR/pods.sh history POD', { DIR: 'bank', POD: 'bank-2' })
  await operator.awaitHealthy()
}

/** The host dies with all three volumes of its pod. */
export async function replaceOnDeadHost(operator: Operator): Promise<void> {
  const block = blocksOf(pageText(PAGE), 'text').find((text) => text.includes('--replace bank-3'))
  const commands = block?.trim().split('\n') ?? []
  assert.ok(commands.length > 0 && commands.length <= 8, `the manual has ${commands.length} commands`)
  await operator.testbed.run('add_nodes', '6')
  const disks = await field(operator, 'pvc store-bank-3 history-bank-3 epochs-bank-3', '.items[*].spec.volumeName')
  await restartsOnly(operator, ['bank-3'], async () => {
    const host = await killHostOf(operator, 'bank-3')
    await operator.testbed.run('lose_disks', ...disks.split(' '))
    for (const command of commands) await operator.type(command.replace('HOST', host))
  })
  await operator.awaitHealthy()
}

/** Checks what the whole run has left: the peer's state, the new signer's history and the DNS log. */
export async function checkOutcome(operator: Operator): Promise<void> {
  await operator.updatePeer('kubernetes')
  await operator.type('musig tx submit visit --deps visits --timeout 60000 --cluster bank')
  await operator.awaitPeer(PEER_API, /count\W+1002/)
  // The new signer began with an empty volume, so it has the epochs from genesis only as copies.
  const disk = await field(operator, 'pvc/epochs-bank-3', '.spec.volumeName')
  const [, head] = (await operator.type('musig cluster head --cluster bank')).split(' ')
  await awaitNewEpoch(operator, 'bank-3')
  const audit = `musig verify history "$WORK/disks/${disk}" --manifest manifest.json --head ${head}`
  assert.match(await operator.type(audit), /^Valid: executing the epochs 0 to/m)
  const forwarded = readFileSync(join(operator.testbed.folder, 'dns.log'), 'utf8').match(/(?<= IN )\S+/g) ?? []
  const publicNames = forwarded.filter((name) => !name.endsWith('.svc.'))
  assert.deepEqual([...new Set(publicNames)], [], 'names that would be looked up on the internet')
  await operator.awaitHealthy()
}
