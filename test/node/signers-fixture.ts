/** Signers and peers of a cluster inside the test's own process. */
import { join } from 'node:path'
import { pino } from 'pino'
import { loadPeer, type PeerConfig } from '../../src/lib/node/peer/peer-config.js'
import { RunningPeer } from '../../src/lib/node/peer/running-peer.js'
import { ManifestCache } from '../../src/lib/node/process/manifest-cache.js'
import { NodeSupervisor } from '../../src/lib/node/process/node-supervisor.js'
import { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import type { RunningSignerOptions } from '../../src/lib/node/signer/running-signer-options.js'
import { loadConfig } from '../../src/lib/node/signer/signer-config.js'
import type { SignerMembers } from '../../src/lib/node/signer/signer-members.js'
import type { PeerStatusResponse } from '../../src/lib/protocol/contract/status.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { freePorts } from '../free-ports.js'
import { type ClusterFiles, TOKEN } from './cluster-fixture.js'

const crypto = loadCrypto()

/** Starts signer `index` of a cluster. Its failure stops the test. */
export async function startSigner(
  files: Pick<ClusterFiles, 'configs'> & Pick<RunningSignerOptions, 'openRuntime'>,
  index: number,
  log = pino({ level: 'silent' }),
  startsOver = (): void => {
    throw new Error(`signer ${index} starts over`)
  },
): Promise<RunningSigner> {
  const config = files.configs[index]
  if (!config) throw new Error(`no signer ${index}`)
  const loaded = await loadConfig(config, crypto, new ManifestCache(crypto), (message) => log.warn(message))
  const signer = await RunningSigner.start({
    config: loaded,
    crypto,
    log,
    version: '0.0.0-test',
    includesProcessMetrics: () => index === 0,
    openRuntime: files.openRuntime,
    restart: startsOver,
    failed: (error) => {
      throw error
    },
  })
  await endWaitForLists(signer)
  return signer
}

/**
 * With TLS, a new store serves no token until it has heard other signers. These tests use their tokens
 * at once, and some run a signer alone, so each other signer is taken to hold the same lists.
 */
async function endWaitForLists(signer: RunningSigner): Promise<void> {
  const { keeper } = (Object(signer).members ?? {}) as Partial<SignerMembers>
  if (keeper) for (const other of keeper.others) await keeper.onGreeting(other, keeper.greeting)
}

/**
 * Starts a signer that may have several incarnations. `accepts` says whether the operator accepts
 * the loss of its records.
 */
export async function startLives(files: ClusterFiles, index: number, accepts = false): Promise<NodeSupervisor> {
  const configs = (acceptLostHistory: boolean) => files.configs.map((config) => ({ ...config, acceptLostHistory }))
  const lives = new NodeSupervisor({
    start: ({ restarts, startsOver }) =>
      startSigner({ ...files, configs: configs(accepts && restarts === 0) }, index, undefined, startsOver),
    failed: (error) => {
      throw error
    },
  })
  await lives.started
  return lives
}

/** A running peer, across all its incarnations. */
export interface StartedPeer {
  url: string
  stop(): Promise<void>
}

/** Starts a peer of a cluster, its API on a port of its own. */
export async function startPeer(
  files: ClusterFiles & Pick<RunningSignerOptions, 'openRuntime'>,
  name: string,
  options: Partial<PeerConfig> = {},
): Promise<StartedPeer> {
  const [config] = files.configs
  if (!config) throw new Error('no signer')
  const { manifest, addresses } = config
  const [port] = await freePorts(1)
  const api = `http://127.0.0.1:${port}`
  const choices = {
    machineFile: null,
    confirm: 0,
    follow: null,
    fromSnapshot: false,
    name: null,
    sinks: [],
    ...options,
  }
  const peer = await loadPeer({ manifest, addresses, store: join(files.folder, name), api, ...choices }, crypto)
  const failed = (error: unknown) => {
    throw error
  }
  const log = pino({ level: 'silent' })
  const heard = {}
  const lives = new NodeSupervisor({
    start: ({ startsOver }) =>
      RunningPeer.start({
        config: peer,
        crypto,
        log,
        version: '0.0.0-test',
        discovered: heard,
        openRuntime: files.openRuntime,
        restart: startsOver,
        failed,
      }),
    failed,
  })
  await lives.started
  return { url: api, stop: () => lives.end() }
}

/** Returns the status that a peer reports. */
export async function peerStatus({
  url,
  token = TOKEN,
}: {
  url: string
  token?: string | undefined
}): Promise<PeerStatusResponse> {
  const headers = { authorization: `Bearer ${token}` }
  return (await (await fetch(new URL('/api/status', url), { headers })).json()) as PeerStatusResponse
}
