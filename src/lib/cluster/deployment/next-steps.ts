/** The shell commands that an operator runs after `musig deploy`. */
import { join } from 'node:path'
import { shellWord, unreachable } from '../../base/errors.js'
import { listMachineFiles } from '../../execution/machine-files.js'
import type { Deployment, DeployOptions } from './write-deployment.js'

type Target = DeployOptions['engine']

/** The commands that start a new deployment. `root` is the folder of this package. */
export function firstSteps(target: Target, deployment: Deployment, image: string, root: string): string[] {
  const { folder, name, signers, n, waitsForStore } = deployment
  const [out, tag] = [folder, image].map(shellWord)
  const build = `docker build --tag ${tag} --file ${shellWord(join(root, 'templates/Dockerfile'))} ${shellWord(root)}`
  const founders = signers.filter(({ index }) => index < n).map((signer) => signer.name)
  const connect = (config: string, secrets: string) =>
    `musig cluster connect ${name} --manifest ${out}/${config}/manifest.json --addresses ${out}/api.json --token-file ${out}/${secrets}/token`
  switch (target) {
    case 'compose':
      return [build, `docker compose --file ${out}/compose.yaml up --detach`, connect('config', 'secrets')]
    case 'kubernetes':
      return [
        build,
        ...(image.includes('/') ? [`docker push ${tag}`] : []),
        `kubectl apply -k ${out}`,
        ...(waitsForStore && founders.length > 0 ? [`sh ${out}/pods.sh start ${founders.join(' ')}`] : []),
        // The pod of an added signer cannot be ready before its own steps.
        ...(founders.length === signers.length
          ? [`kubectl rollout status statefulset/${name}${namespaceFlag(deployment)}`]
          : []),
      ]
    case 'systemd':
      return [
        `sudo sh ${out}/install.sh`,
        `systemctl status 'musig-signer@${name}-*'`,
        // An added signer is not in this manifest, so `cluster connect` would not find it.
        ...founders.slice(0, 1).flatMap((first) => [connect(first, first), `musig cluster status --cluster ${name}`]),
      ]
    default:
      return unreachable(target)
  }
}

/** Where the signers of a deployment with `--keep-history` write it. */
export function historyLocation(target: Target, { folder }: Deployment): string {
  return {
    systemd: '/var/lib/musig/SIGNER/epochs',
    compose: join(folder, 'data/SERVICE/epochs'),
    kubernetes:
      '/var/lib/musig-epochs, on the volume “epochs” of its pod. Its 20Gi last about 17 days at 100 transactions a second. Set the size before you apply the files, because Kubernetes does not let a claim template change.',
  }[target]
}

/** The commands that bring an updated folder to the running signers, without restarting them. */
export function updateSteps(target: Target, { folder, signers, added, removed }: Deployment): string[] {
  const out = shellWord(folder)
  if (target === 'kubernetes') return [`kubectl apply -k ${out}`, `sh ${out}/pods.sh update`]
  const staying = signers.map(({ name }) => name).filter((name) => !added.includes(name))
  const install = `for signer in ${staying.join(' ')}; do for file in ${out}/config/machines/*; do musig machine install "$file" --store ${out}/data/$signer/store; done; done`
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
  const [out, inNamespace] = [shellWord(folder), namespaceFlag(deployment)]
  return signers
    .filter(({ index, name }) => index >= n && added.includes(name))
    .flatMap(({ name, key }) => {
      const [when, command] = {
        systemd: ['before you run install.sh', `sudo musig signer init --store /var/lib/musig/${name}/store`],
        compose: ['before its service starts', `musig signer init --store ${out}/data/${name}/store`],
        kubernetes: ['after musig manifest change', `sh ${out}/pods.sh join ${name}`],
      }[target]
      const clearPod = [
        `  kubectl delete pvc store-${name} history-${name} --wait=false${inNamespace}`,
        `  kubectl delete pod ${name}${inNamespace}`,
      ]
      return [
        `If the key ${key} has never signed, create its store ${when} (never after a loss):`,
        ...(removed.includes(name) ? clearPod : []),
        `  ${command}`,
      ]
    })
}

function namespaceFlag({ namespace }: Deployment): string {
  return namespace === null ? '' : ` --namespace ${namespace}`
}
