import { MusigError } from '../../lib/base/errors.js'
import { spellingWarning } from '../../lib/inspect/manifest/format-manifest.js'
import { machineByName } from '../../lib/protocol/machines/built-in-machines.js'
import { isMachineFile, parseMachineName } from '../../lib/protocol/machines/state-machine-versions.js'
import { loadManifest, type Manifest, readManifest } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg } from '../../lib/tools/cli/path-flags.js'
import { readJsonInput } from '../../lib/tools/cli/read-input.js'

export default class VerifyManifest extends MusigCommand {
  static override summary =
    'Verify a manifest: its format, the order of its signers, and every public key, proof of possession and signed link key.'
  static override description =
    'A genesis manifest hashes to its cluster id, so compare that id with one that you trust. A manifest of a later epoch only states the id, and this command cannot tell whether the cluster approved it. Exit code 1: a key or proof is invalid. Exit code 2: the manifest is malformed. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> verify manifest manifest.json',
    '<%= config.bin %> verify manifest manifest.json --json',
  ]
  static override args = { file: fileArg({ description: 'The manifest, - for stdin.', required: true }) }

  async run(): Promise<object> {
    const { args } = await this.parse(VerifyManifest)
    const json = await readJsonInput(args.file)
    const manifest = readManifest(json)
    const reason = validateManifestContents(json)
    if (reason !== undefined) this.markCheckFailed()
    if (!this.jsonEnabled() && reason !== undefined) this.log(`INVALID: ${reason}`)
    if (!this.jsonEnabled() && reason === undefined) this.show(manifest)
    const note = reason === undefined ? describeUnauthenticated(manifest) : undefined
    if (!this.jsonEnabled() && note !== undefined) this.log(`NOT AUTHENTICATED: ${note}`)
    const warning = spellingWarning(manifest)
    if (warning !== undefined) this.warn(warning)
    const { name, clusterId, epoch, n, quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion } =
      manifest
    const bounds = { n, quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion }
    return {
      valid: reason === undefined,
      name,
      clusterId,
      epoch,
      ...bounds,
      fastQuorum: manifest.fastQuorum,
      resultThreshold: manifest.resultThreshold,
      ...(reason === undefined ? {} : { reason }),
      ...(note === undefined ? {} : { note }),
    }
  }

  private show({
    name,
    clusterId,
    n,
    quorum,
    fastQuorum,
    resultThreshold,
    crashBound,
    asyncByzantineBound,
    syncByzantineBound,
    deltaMs,
    succeeds,
  }: Manifest): void {
    this.log(`${succeeds ? 'Well-formed' : 'Valid'}: the manifest of “${name}”; every key has a proof of possession`)
    this.table(
      ['field', 'value'],
      [
        [succeeds ? 'stated cluster id' : 'cluster id', clusterId],
        ['signers', n],
        ['quorum', fastQuorum > quorum ? `${quorum}, and ${fastQuorum} on the fast path` : quorum],
        ['signers of a proof', resultThreshold],
        ['may be down', crashBound],
        ['may be Byzantine, with any delay', asyncByzantineBound],
        [
          'may be Byzantine, with delays under Δ',
          deltaMs > 0 ? syncByzantineBound : `${asyncByzantineBound} (the guard is off)`,
        ],
      ],
    )
  }
}

function describeUnauthenticated({ succeeds, epoch }: Manifest): string | undefined {
  return (
    succeeds &&
    `this manifest of epoch ${epoch} only states its cluster id, so anyone could have changed its signers or settings. Verify certificates, proofs and histories against the genesis manifest, from which they derive later ones.`
  )
}

/**
 * Checks the keys, proofs and state machine of a well-formed manifest. Returns the reason why the
 * manifest is invalid, or undefined if it is valid.
 */
function validateManifestContents(json: unknown): string | undefined {
  try {
    const { machine } = loadManifest(json, loadCrypto().bls)
    if (isMachineFile(machine)) parseMachineName(machine)
    else machineByName(machine)
    return undefined
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_INPUT') return error.message
    throw error
  }
}
