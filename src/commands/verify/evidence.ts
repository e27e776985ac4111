/**
 * `musig verify evidence`: verifies evidence against faulty signers offline, using only the
 * manifest.
 */
import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Flags } from '@oclif/core'
import { MusigError, reasonOf } from '../../lib/base/errors.js'
import {
  evidenceText,
  faultyKeysOf,
  judgeEvidence,
  judgeWithFolder,
  OTHER_CLUSTER,
} from '../../lib/inspect/verification/verify-evidence.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { MANIFEST_ADVICE, verifiedManifests } from '../../lib/tools/cluster/load-and-verify-manifests.js'
import { readNumbers } from '../../lib/tools/cluster/open-cluster-client.js'

/** The most proofs in one folder. */
const MAX_PROOFS = 100_000

export default class VerifyEvidence extends MusigCommand {
  static override summary =
    'Verify evidence offline, using only the genesis manifest. Evidence proves that signers violated the protocol.'
  static override description =
    'Takes one proof, or a folder of up to 100,000: the one that inspect faults --export wrote, or the “evidence” folder of a signer’s store. Lists the signers that signed both of two contradictory statements. Exit code 1: a proof is invalid, or unchecked because it needs the manifest of its own epoch. Exit code 2: one is malformed. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> verify evidence double-vote-3f2a91.json --manifest manifest.json',
    '<%= config.bin %> verify evidence proofs --manifest manifest.json',
    '<%= config.bin %> verify evidence - --manifest manifest.json --json < evidence.json',
  ]
  static override args = {
    file: fileArg({ description: 'A proof or a folder of proofs, - for stdin.', required: true }),
  }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s genesis manifest, or the manifest of the evidence’s epoch.' }),
    bls: Flags.option({ description: 'The BLS implementation to verify with.', options: ['blst', 'noble'] as const })(),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyEvidence)
    const files = proofsIn(args.file, flags.manifest)
    const single = files ? undefined : await readJsonInput(args.file)
    const crypto = loadCrypto(flags.bls)
    const given = flags.manifest === undefined ? undefined : await readJsonInput(flags.manifest)
    const clusterLocation = { home: this.home(flags), cluster: flags.cluster }
    const known = verifiedManifests(given, clusterLocation, crypto.bls)
    // A given manifest is used as it is, because operators may have reconfigured the cluster since.
    const judge = given === undefined ? judgeWithFolder : judgeEvidence
    const verify = (json: unknown, file: string) => {
      const found = judge(crypto, known, json, nameOf(file))
      const { verdict, manifest } = found
      const numbers = verdict.isUnchecked ? undefined : (readNumbers(clusterLocation, manifest) ?? found.numbers)
      const judged = { ...found, numbers }
      if (!verdict.valid) this.markCheckFailed()
      this.draw((options) => evidenceText(judged, options))
      if (given === undefined && verdict.reason === OTHER_CLUSTER)
        this.log(`The manifest of the cluster “${flags.cluster}” was used. Instead, ${MANIFEST_ADVICE}.`)
      if (!verdict.valid && given !== undefined && !Object.hasOwn(json as object, 'epoch'))
        this.log(
          'The file names no epoch. If it is from another epoch than the manifest, export it with musig inspect faults.',
        )
      return { ...verdict, keys: faultyKeysOf(judged), epoch: found.missingEpoch ?? manifest.epoch, numbers }
    }
    if (!files) return verify(single, args.file)
    const proofs = []
    for (const file of files) {
      this.log(file)
      proofs.push({ file, ...verify(await readJsonInput(file), file) })
      this.log()
    }
    const validCount = proofs.filter(({ valid }) => valid).length
    this.log(`Valid proofs: ${validCount} of ${proofs.length}`)
    return { valid: validCount === proofs.length, proofs }
  }
}

/**
 * Returns the JSON files of a folder, except manifests, or undefined if `path` is no folder. A
 * manifest is never taken from the folder unasked, because whoever forges a proof can forge that too.
 */
function proofsIn(path: string, manifest: string | undefined): string[] | undefined {
  let names: string[]
  try {
    if (path === '-' || !statSync(path).isDirectory()) return undefined
    names = readdirSync(path).filter((name) => name.endsWith('.json') && !/^manifest(-\d+)?\.json$/.test(name))
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot read ${path}: ${reasonOf(error)}`, { cause: error })
  }
  const files = names
    .sort()
    .map((name) => join(path, name))
    .filter((file) => manifest === undefined || resolve(file) !== resolve(manifest))
  if (files.length === 0)
    throw new MusigError('BAD_INPUT', `the folder ${path} has no proof; musig inspect faults --export DIR writes them`)
  if (files.length > MAX_PROOFS)
    throw new MusigError(
      'BAD_INPUT',
      `the folder ${path} has ${files.length} files; give at most ${MAX_PROOFS} at a time`,
    )
  return files
}
