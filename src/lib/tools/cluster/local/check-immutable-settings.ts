/**
 * Checks the requested settings against an existing cluster, whose manifest and ports cannot
 * change. `start-cluster.ts` applies the settings that can change.
 */
import { MusigError, shellWord } from '../../../base/errors.js'
import { retentionText } from '../../../base/retention-period.js'
import { timeBoundText } from '../../../base/time.js'
import { machineFileName } from '../../../node/execution/state-machine-loader.js'
import { isBuiltInVersion, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { chosenFanout } from '../../../protocol/model/fanout.js'
import { type Manifest, parseTolerance } from '../../../protocol/model/manifest.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import { type ClusterRecord, clusterFlagSuffix, portOf } from '../cluster-folder.js'
import { orderModeOf } from '../order-mode.js'
import { checkSeed, type RequestedSettings } from './create-cluster.js'

/**
 * The number of characters of a state machine's name to show, which is enough to distinguish
 * digests.
 */
const SHOWN_DIGEST = 'sha256:'.length + 12

/** Throws `BAD_INPUT` for the first requested setting that differs from the existing cluster. */
export function checkImmutableSettings(wanted: RequestedSettings, record: ClusterRecord, manifest: Manifest): void {
  const { a, b } = manifest.tolerance
  const requested = wanted.tolerance === undefined ? undefined : parseTolerance(wanted.tolerance)
  const regions = manifest.signers.map(({ region }) => region)
  const { machine, version } = parseMachineName(manifest.machine)
  const differences: [flag: string, asked: unknown, stands: unknown][] = [
    // Signers may have been admitted or evicted since. The original number is accepted too, so that
    // a script can repeat its command.
    ['-n', wanted.n === record.n ? undefined : wanted.n, manifest.n],
    ['--tolerance', requested && (requested.a * b === requested.b * a ? `${a}/${b}` : wanted.tolerance), `${a}/${b}`],
    ['--machine', wanted.machine, isBuiltInVersion(wanted.machine ?? '') ? `${machine}/${version}` : machine],
    ['--tree', wanted.tree, manifest.tree.strategy],
    ['--fanout', wanted.fanout, chosenFanout(manifest)],
    ['--delta', wanted.deltaMs, manifest.deltaMs],
    [
      '--time-bound',
      wanted.timeBoundMs === undefined ? undefined : timeBoundText(wanted.timeBoundMs),
      timeBoundText(manifest.timeBoundMs),
    ],
    ['--order', wanted.order, orderModeOf(manifest)],
    ['--base-port', wanted.basePort, portOf(record.signers[0]?.url ?? '')],
    [
      '--regions',
      wanted.regions && regionList(regions.map((_, i) => wanted.regions?.[i % wanted.regions.length] ?? '')),
      regionList(regions),
    ],
  ]
  const different = differences.find(([, value, existing]) => value !== undefined && value !== existing)
  if (different) {
    const [flag, value, existing] = different
    throw new MusigError(
      'BAD_INPUT',
      `the cluster “${record.name}” already exists with ${flag} ${existing}, not ${value}; leave ${flag} out, give another --cluster, or remove it with: musig cluster rm${clusterFlagSuffix(record.name)}`,
    )
  }
  if (wanted.retentionSeconds !== undefined && wanted.retentionSeconds !== (manifest.retentionSeconds ?? 0)) {
    const [existing, value] = [manifest.retentionSeconds, wanted.retentionSeconds].map(retentionText)
    const change =
      wanted.retentionSeconds === 0
        ? 'because retention cannot be turned off'
        : `and change it with: musig cluster renew --retention ${value}${clusterFlagSuffix(record.name)}`
    throw new MusigError(
      'BAD_INPUT',
      `the cluster “${record.name}” already exists with --retention ${existing}, not ${value}; leave --retention out, ${change}`,
    )
  }
  if (wanted.seed !== undefined) checkSeed(wanted.seed, manifest, loadCrypto())
}

/** Throws `BAD_INPUT` if the cluster runs a different state machine than this file. */
export async function checkSameMachine(file: string, { name, machine: inManifest }: Manifest): Promise<void> {
  const requested = await machineFileName(file)
  const { machine } = parseMachineName(inManifest)
  if (requested === machine) return
  const shown = (digest: string) => digest.slice(0, SHOWN_DIGEST)
  throw new MusigError(
    'BAD_INPUT',
    `the cluster “${name}” runs the state machine ${shown(machine)}, but ${file} is ${shown(requested)}; leave --machine out, and change the state machine with: musig machine upgrade ${shellWord(file)}${clusterFlagSuffix(name)}`,
  )
}

/**
 * Returns the signers' regions in order, or `none`. The text is normalized to NFC, because
 * a stored manifest may contain composed or decomposed letters.
 */
function regionList(regions: readonly string[]): string {
  return regions.every((region) => region === '') ? 'none' : regions.join().normalize('NFC')
}
