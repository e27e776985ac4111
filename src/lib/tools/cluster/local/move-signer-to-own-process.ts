/**
 * Moves signers out of a shared process, so that a single signer can be killed or paused. The
 * `apart` field of cluster.json lists these signers until the whole cluster is stopped.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { MOVE_OUT_SIGNAL, PID_FILE, type SignerConfig } from '../../../node/signer/signer-config.js'
import {
  type ClusterFolder,
  type ClusterRecord,
  clusterFlagSuffix,
  readJson,
  type SignerRecord,
  writeJson,
} from '../cluster-folder.js'
import { type ClusterProcess, processesOf } from '../process-control.js'
import { processName } from './configure-byzantine-signers.js'

/** The timeout for a signer to stop. A signer stops once its records are durable. */
const STOP_TIMEOUT_MS = 10_000
const POLL_MS = 10

/**
 * Stops each signer listed in `apart` that still runs in a shared process. The caller restarts
 * these signers. Throws `UNREACHABLE` if the process does not stop them.
 */
export async function stopIsolatedSigners(folder: ClusterFolder, record: ClusterRecord): Promise<void> {
  if (record.apart.length === 0) return
  const running = await processesOf(folder)
  for (const index of record.apart) {
    const signer = record.signers[index]
    const shared =
      signer && running.find(({ pid, name }) => pid === pidIn(folder, signer) && name !== processName(index, record))
    if (shared) await leaveSharedProcess(folder, signer, shared)
  }
}

async function leaveSharedProcess(
  folder: ClusterFolder,
  signer: SignerRecord,
  { pid, name }: ClusterProcess,
): Promise<void> {
  const file = `${folder.processesFolder}/${name}.json`
  const configs = readJson(
    file,
    () => new MusigError('NOT_FOUND', `${file} is missing: the cluster “${folder.name}” is damaged`),
  ) as SignerConfig[]
  await writeJson(
    file,
    configs.filter(({ store }) => store !== folder.resolve(signer.store)),
  )
  process.kill(pid, MOVE_OUT_SIGNAL)
  for (const deadline = performance.now() + STOP_TIMEOUT_MS; pidIn(folder, signer) === pid; await sleep(POLL_MS))
    if (performance.now() > deadline)
      throw new MusigError(
        'UNREACHABLE',
        `signer ${signer.index} did not leave the shared process ${pid} in time; stop the cluster with: musig cluster down${clusterFlagSuffix(folder.name)}`,
      )
}

/** Returns the process id in a signer's PID file, or undefined if the signer has stopped. */
function pidIn(folder: ClusterFolder, { store }: SignerRecord): number | undefined {
  const found = readJson(`${folder.resolve(store)}/${PID_FILE}`, () => undefined) as { pid?: number } | undefined
  return found?.pid
}
