/**
 * Asks the signers of a running cluster for what has changed since its archive was written: the
 * signers, their addresses and the versions of the application. All of it is verified from the genesis
 * manifest, so the signers need not be trusted (protocol/members.md, *Deploying into a running cluster*).
 */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, type Id, toHex } from '../../../base/bytes.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { machineFileName } from '../../../node/execution/machine-code.js'
import { LINK_ROUTES, LinkRequests } from '../../../node/members/link-requests.js'
import { claimedLinkKey } from '../../../node/peer/fetch-node-public-key.js'
import type { MemberListDocument } from '../../../protocol/contract/members.js'
import {
  displayName,
  isMachineFile,
  parseMachineName,
  sandboxOf,
} from '../../../protocol/machines/state-machine-versions.js'
import { MemberLists } from '../../../protocol/members/member-lists.js'
import { claimedEpochOf, mergeAddresses } from '../../../protocol/members/signed-addresses.js'
import { listIdOf } from '../../../protocol/members/statements.js'
import type { Manifest, SignerEntry } from '../../../protocol/model/manifest.js'
import { operatorBaseOf } from '../../../protocol/model/reconfiguration.js'
import { followChain } from '../../../protocol/model/reconfiguration-chain.js'
import { resultThreshold } from '../../../protocol/results/proof.js'
import { describeLapses, type Lapse } from '../members/cluster-lists.js'
import type { SigningAuthor } from '../members/own-list.js'

const CONNECT_MS = 5_000

/** A signer that has proved its key, with the verified chain that it has sent. */
interface Witness {
  signer: SignerEntry
  address: string
  manifest: Manifest
  steps: number
  /** The names of all state machines that the chain has had. */
  machines: string[]
  /** The names of the files that it says it has. */
  files: unknown[]
}

export interface RunningCluster {
  manifest: Manifest
  /** The members' addresses, and the whole list of the caller's key. */
  lists: MemberLists
  /** By public key, the link addresses at which signers have responded. */
  proved: Map<Id, string>
  /** The versions of the application that `known` lacks, in `folder`. */
  machineFiles: string[]
}

interface Request {
  genesis: Manifest
  crypto: Crypto
  key: SigningAuthor
  addresses: readonly string[]
  /** The state machine files that the caller has already. */
  known: readonly string[]
  folder: string
}

/** Throws `UNREACHABLE` if too few signers know the key, and `NOT_FOUND` if none has a version of the application. */
export async function fetchRunningCluster(request: Request): Promise<RunningCluster> {
  const { genesis, crypto, key } = request
  const lists = new MemberLists(genesis.clusterId, crypto.ed25519)
  const witnesses: Witness[] = []
  const lapses: Lapse[] = []
  const asked = new Set<string>()
  const askAll = (addresses: readonly string[]) =>
    Promise.all(
      [...new Set(addresses)]
        .filter((address) => !asked.has(address))
        .map(async (address) => {
          asked.add(address)
          await ask(request, address, lists).then(
            (witness) => witnesses.push(witness),
            (error: unknown) => lapses.push({ name: address, reason: reasonOf(error) }),
          )
        }),
    )
  await askAll(request.addresses.filter((address) => address.startsWith('wss:')))
  await askAll(lists.all.flatMap((list) => list.get('addresses')?.link ?? []))
  const confirming = confirmedAmong(witnesses, key)
  const [first] = confirming
  if (!first)
    throw new MusigError(
      'UNREACHABLE',
      `too few signers of “${genesis.name}” have confirmed that your key is a member${lapses.length > 0 ? `: ${describeLapses(lapses)}` : ''}. Run this command after “musig manifest change”, on a machine that reaches their link ports. If they have moved, give their present addresses with --addresses; to deploy without them, give --offline`,
    )
  const withRequests = <T>({ address, signer }: Witness, work: (requests: LinkRequests) => Promise<T>) => {
    const requests = new LinkRequests(new URL(address), key.linkSecretKey, signer.linkKey)
    return work(requests).finally(() => requests.close())
  }
  const readOwnList = async (requests: LinkRequests) =>
    lists.merge(key, ((await requests.json(LINK_ROUTES.list + listIdOf(key))) as MemberListDocument).statements)
  await Promise.allSettled(confirming.map((witness) => withRequests(witness, readOwnList)))
  const machineFiles: string[] = []
  const have = new Set(await Promise.all(request.known.map(machineFileName)))
  for (const name of first.machines.filter(isMachineFile)) {
    const { machine: digest } = parseMachineName(name)
    if (have.has(digest)) continue
    have.add(digest)
    const download = (witness: Witness, file: string) =>
      withRequests(witness, (requests) => requests.file(LINK_ROUTES.machine + file))
    machineFiles.push(await fetchMachine(name, confirming, request.folder, download))
  }
  const proved = new Map(confirming.map(({ signer, address }) => [toHex(signer.publicKey), address]))
  return { manifest: first.manifest, lists, proved, machineFiles }
}

async function ask({ genesis, crypto, key }: Request, address: string, lists: MemberLists): Promise<Witness> {
  const url = new URL(address)
  const linkKey = await claimedLinkKey(url, '', key.linkSecretKey, AbortSignal.timeout(CONNECT_MS))
  if (!linkKey) throw new MusigError('UNREACHABLE', 'no response')
  const requests = new LinkRequests(url, key.linkSecretKey, linkKey)
  const response = (await requests.json(LINK_ROUTES.chain).finally(() => requests.close())) as {
    reconfigurations: { step: { machine?: string } }[]
    machines?: unknown
  }
  const { reconfigurations: chain, machines: files } = response
  const manifest = followChain(crypto, genesis, chain, claimedEpochOf(response))
  const signer = manifest.signers.find((one) => equalBytes(one.linkKey, linkKey))
  if (!signer) throw new MusigError('UNREACHABLE', 'it is no longer a signer')
  await mergeAddresses(lists, manifest, response)
  const machines = [genesis.machine, ...chain.flatMap(({ step }) => step.machine ?? [])]
  return { signer, address, manifest, steps: chain.length, machines, files: Array.isArray(files) ? files : [] }
}

/**
 * Returns the witnesses of the longest chain that contains the key, and that an honest signer has
 * reported. An approved step may never have been executed, so one signer's chain is not enough.
 */
function confirmedAmong(witnesses: readonly Witness[], key: SigningAuthor): Witness[] {
  for (const { manifest } of witnesses.toSorted((a, b) => b.steps - a.steps)) {
    const alike = witnesses.filter((other) => operatorBaseOf(other.manifest) === operatorBaseOf(manifest))
    // Under retention, a chain can claim any later epoch, so the lowest one comes first.
    const distinct = [...new Map(alike.map((one) => [toHex(one.signer.publicKey), one])).values()]
    distinct.sort((a, b) => a.manifest.epoch - b.manifest.epoch)
    if (distinct.length < Math.min(resultThreshold(manifest), manifest.n - 1)) continue
    return manifest.signers.some(({ publicKey }) => equalBytes(publicKey, key.publicKey)) ? distinct : []
  }
  return []
}

/** Downloads a state machine from one signer after another, until the content has its digest. */
async function fetchMachine(
  name: string,
  witnesses: readonly Witness[],
  folder: string,
  download: (witness: Witness, file: string) => Promise<Buffer>,
): Promise<string> {
  const { machine: digest } = parseMachineName(name)
  const hex = digest.slice(digest.indexOf(':') + 1)
  const holdersOf = (file: string) => witnesses.filter(({ files }) => files.includes(file))
  // The digest does not say whether the file is a module or a program.
  const file = !sandboxOf(name) && holdersOf(hex).length > holdersOf(`${hex}.mjs`).length ? hex : `${hex}.mjs`
  const path = join(folder, file)
  for (const witness of holdersOf(file)) {
    const content = await download(witness, file).catch(() => undefined)
    if (!content) continue
    await writeFile(path, content, { mode: 0o700 })
    if ((await machineFileName(path)) === digest) return path
    await rm(path)
  }
  throw new MusigError(
    'NOT_FOUND',
    `no signer has sent the version ${displayName(name)} of the application, without which your node would halt; give its file with --machine-file`,
  )
}
