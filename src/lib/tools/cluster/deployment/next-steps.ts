/** The shell commands that an operator runs after `musig deploy`. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord, unreachable } from '../../../base/errors.js'
import { listMachineFiles } from '../../../node/execution/machine-files.js'
import type { ClusterAccessFiles } from './register-remote-cluster.js'
import type { Deployment, DeployOptions } from './write-deployment.js'
import { PUBLIC_APIS } from './write-kubernetes.js'
import { OPERATOR_TOKEN } from './write-own-tokens.js'
import type { PeerDeployment } from './write-peer.js'

type Target = DeployOptions['engine']

/** The commands that build an image, and give it to the hosts. `root` is the folder of this package. */
function imageSteps(target: Target, image: string, root: string): string[] {
  const tag = shellWord(image)
  const build = `docker build --tag ${tag} --file ${shellWord(join(root, 'templates/Dockerfile'))} ${shellWord(root)}`
  return target === 'kubernetes' && image.includes('/') ? [build, `docker push ${tag}`] : [build]
}

/** The files with which the operator of a new deployment reaches the cluster, if there are any. */
export function connectionFiles(target: Target, { folder, signers, n }: Deployment): ClusterAccessFiles | undefined {
  // An added signer is not in the genesis manifest, so `cluster connect` would not find it with that signer's own token.
  const first = signers.find(({ index }) => index < n || existsSync(join(folder, OPERATOR_TOKEN)))?.name
  if (first === undefined) return undefined
  const [config, secrets] = target === 'systemd' ? [first, first] : ['config', 'secrets']
  const preferred = (wanted: string, other: string) => join(folder, existsSync(join(folder, wanted)) ? wanted : other)
  return {
    manifest: join(folder, config, 'manifest.json'),
    addresses: preferred(PUBLIC_APIS, 'api.json'),
    tokenFile: preferred(OPERATOR_TOKEN, join(secrets, 'token')),
  }
}

/** The commands that start a new deployment. `root` is the folder of this package. */
export function firstSteps(
  target: Target,
  deployment: Deployment,
  { image, root, isRegistered }: { image: string; root: string; isRegistered: boolean },
): string[] {
  const { folder, name, signers, n, waitsForStore } = deployment
  const out = shellWord(folder)
  const founders = signers.filter(({ index }) => index < n).map((signer) => signer.name)
  const files = isRegistered ? undefined : connectionFiles(target, deployment)
  const connect = files
    ? [
        `musig cluster connect ${name} --manifest ${shellWord(files.manifest)} --addresses ${shellWord(files.addresses)} --token-file ${shellWord(files.tokenFile)}`,
      ]
    : []
  const status = `musig cluster status --cluster ${name}`
  switch (target) {
    case 'compose':
      return [
        ...imageSteps(target, image, root),
        `docker compose --file ${out}/compose.yaml up --detach`,
        ...(isRegistered ? [status] : connect),
      ]
    case 'kubernetes':
      return [
        ...imageSteps(target, image, root),
        `kubectl apply -k ${out}`,
        ...(waitsForStore && founders.length > 0 ? [`sh ${out}/pods.sh start ${founders.join(' ')}`] : []),
        // The pod of an added signer cannot be ready before its own steps.
        ...(founders.length === signers.length
          ? [`kubectl rollout status statefulset/${name}${namespaceFlag(deployment)}`]
          : []),
        ...(isRegistered ? [status] : []),
      ]
    case 'systemd':
      return [`sudo sh ${out}/install.sh`, ...connect, ...(founders.length > 0 || isRegistered ? [status] : [])]
    default:
      return unreachable(target)
  }
}

/** The commands that start a peer, or that bring an updated folder to it. */
export function peerSteps(target: Target, { folder, name }: PeerDeployment, isUpdate: boolean): string[] {
  const out = shellWord(folder)
  switch (target) {
    case 'compose':
      return [`docker compose --file ${out}/compose.yaml up --detach`]
    case 'kubernetes':
      return isUpdate ? [`sh ${out}/pods.sh apply`] : [`kubectl apply -k ${out}`, `sh ${out}/pods.sh start ${name}-0`]
    case 'systemd':
      return [`sudo sh ${out}/install.sh`]
    default:
      return unreachable(target)
  }
}

/** The one command with which an operator runs `musig access` for the cluster `name`, whose signers are in `folder`. */
export function accessCommand(target: Target, folder: string, name: string, words: string): string {
  return {
    systemd: `musig access ${words} --cluster ${name}`,
    compose: `musig access ${words} --file ${shellWord(folder)}/config/access.json`,
    kubernetes: `sh ${shellWord(folder)}/pods.sh access ${words}`,
  }[target]
}

/** Says where the signers of a new deployment write their history, what it keeps, and how long its disk lasts. */
export function historyNotes(target: Target, { folder }: Deployment): string[] {
  const location = {
    systemd: '/var/lib/musig/SIGNER/epochs',
    compose: join(folder, 'data/SERVICE/epochs'),
    kubernetes: '/var/lib/musig-epochs, on the volume “epochs” of its pod',
  }[target]
  const space =
    target === 'kubernetes'
      ? 'The volume’s 20Gi last about 17 days at 100 transactions a second. Set its size before you apply the files, because Kubernetes does not let a claim template change.'
      : 'It shares the disk of the store, where each free 20 GiB last about 17 days at 100 transactions a second.'
  return [
    `History: each signer writes it to ${location}`,
    '  Its payloads are permanent, so seal whatever you may have to erase, or deploy with --no-keep-history.',
    `  ${space}`,
  ]
}

/** The commands that bring an updated folder to the running signers, without restarting them. */
export function updateSteps(target: Target, { folder, signers, added, removed }: Deployment): string[] {
  const out = shellWord(folder)
  const staying = signers.map(({ name }) => name).filter((name) => !added.includes(name))
  // The pod of a replaced signer may be on a dead host, and that of an added one has no store yet.
  if (target === 'kubernetes') {
    const isPartial = added.length > 0 && staying.length > 0
    if (staying.length === 0) return [`kubectl apply -k ${out}`]
    return [[`sh ${out}/pods.sh apply`, ...(isPartial ? staying : [])].join(' ')]
  }
  // A node prepares the file that was installed last, so the earlier versions must not be installed again.
  const install = `for signer in ${staying.join(' ')}; do for file in ${out}/config/machines/*; do [ -e ${out}/data/$signer/store/machines/"\${file##*/}" ] || musig machine install "$file" --store ${out}/data/$signer/store; done; done`
  const up = `docker compose --file ${out}/compose.yaml up --detach --no-recreate --remove-orphans`
  return [
    ...(listMachineFiles(join(folder, 'config')).length > 0 ? [install] : []),
    ...(added.length + removed.length > 0 ? [`${up} # after musig manifest change`] : []),
  ]
}

/**
 * Explains how each added signer gets its first store. These commands are apart from the others,
 * because a script must not repeat them after the loss of a store.
 */
export function addedSignerSteps(target: Target, deployment: Deployment): string[] {
  const { folder, signers, n, added, removed } = deployment
  const out = shellWord(folder)
  return signers
    .filter(({ index, name }) => index >= n && added.includes(name))
    .flatMap(({ name, key }) => {
      const [when, command] = {
        systemd: ['before you run install.sh', `sudo musig signer init --store /var/lib/musig/${name}/store`],
        compose: ['before its service starts', `musig signer init --store ${out}/data/${name}/store`],
        kubernetes: [
          'after musig manifest change',
          `sh ${out}/pods.sh ${removed.includes(name) ? 'replace' : 'join'} ${name}`,
        ],
      }[target]
      return [`If the key ${key} has never signed, create its store ${when} (never after a loss):`, `  ${command}`]
    })
}

function namespaceFlag({ namespace }: Deployment): string {
  return namespace === null ? '' : ` --namespace ${namespace}`
}
