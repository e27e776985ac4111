/** Signers in the test's process, with an application that does whatever a payload lists. */
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { digestOf } from '../../../../src/lib/base/hash.js'
import { Client } from '../../../../src/lib/client/client.js'
import { addToken } from '../../../../src/lib/node/api/access/token-file.js'
import { DEFAULT_BUDGETS } from '../../../../src/lib/node/execution/sandbox/declaration.js'
import type { Replica } from '../../../../src/lib/node/replica/replica.js'
import type { Voting } from '../../../../src/lib/node/replica/voting/voting.js'
import type { SignerConfig } from '../../../../src/lib/node/signer/signer-config.js'
import { credentialFor, userCredentialFor } from '../../../../src/lib/protocol/contract/credentials.js'
import { keyedName } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { nodeEd25519 } from '../../../../src/lib/system/crypto/ed25519.js'
import { clusterFiles, TOKEN } from '../../cluster-fixture.js'
import { startSigner } from '../../signers-fixture.js'

const APPLICATION = `import 'musig:sandbox'
const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export const check = (transaction) => parse(transaction).find(([method]) => method === 'reject')?.[1]
export function apply(transaction, state) {
  return { ok: true, result: parse(transaction).map(([method, ...rest]) => state[method](...rest) ?? null) }
}
export const onTimer = ({ value }) => ({ ok: true, result: value })
export const keysOf = (path) => (path.startsWith('count/') ? { prefix: path.slice(6) } : undefined)
export const query = (_path, entries) => [...entries].length
`

export const ORIGIN = 'https://shop.example'
export const timeoutMs = 60_000
export const secretKeyOf = (name: string): Uint8Array => digestOf(utf8(name))
export const publicKeyOf = (name: string): string => toHex(nodeEd25519.publicKey(secretKeyOf(name)))
/** The call that grants a user all keys that begin with its name. */
export const grantOwn = (name: string) => ['grant', publicKeyOf(name), `${name}:`, { prefix: true }]

interface UserClusterOptions extends Partial<SignerConfig> {
  isRemote?: true
  code?: string
  tolerance?: { a: number; b: number }
  origin?: string
}

export type UserCluster = Awaited<ReturnType<typeof startUserCluster>>

export async function startUserCluster(
  n: number,
  { isRemote, code = APPLICATION, tolerance, origin = ORIGIN, ...settings }: UserClusterOptions = {},
  rules?: number,
) {
  const machine = keyedName(`sha256:${createHash('sha256').update(code).digest('hex')}`, DEFAULT_BUDGETS, rules)
  const files = await clusterFiles(n, 'users', isRemote && '127.0.0.1', 0, {
    machine,
    timeBoundMs: 60_000,
    ...(tolerance && { tolerance }),
  })
  const { manifest } = files
  const addresses = files.addresses.map((address) => (isRemote ? address.replace('http:', 'https:') : address))
  const [access, machineFile] = [join(files.folder, 'access.json'), join(files.folder, 'application.mjs')]
  writeFileSync(machineFile, code)
  const tokens = {
    page: await addToken(access, { name: 'page', role: 'user', origins: [origin] }),
    limited: await addToken(access, { name: 'limited', role: 'user', perSecond: 200 }),
  }
  const configs = files.configs.map((config, i) => ({
    ...config,
    ...(isRemote && { api: addresses[i] }),
    access,
    machineFile,
    ...settings,
  }))
  const signers = await Promise.all(configs.map((_, index) => startSigner({ configs }, index)))
  const operator = new Client({ addresses, manifest, token: TOKEN })
  const clients = [operator]
  const culprits: unknown[] = []
  const credentialOf = (name: string, signer = 0, token = tokens.page) => {
    const { linkKey } = present(manifest.signers[signer], 'a signer')
    const credential = present(credentialFor(token, linkKey, nodeEd25519), 'a credential')
    return userCredentialFor(credential, secretKeyOf(name), { clusterId: manifest.clusterId, linkKey }, nodeEd25519)
  }
  return {
    addresses,
    manifest,
    tokens,
    operator,
    culprits,
    replica: Object(signers[0]).replica as Replica<Voting>,
    credentialOf,
    clientOf(name: string, token = tokens.page): Client {
      const user = { secretKey: secretKeyOf(name) }
      const client = new Client({ addresses, manifest, token, user, onCulprit: (culprit) => culprits.push(culprit) })
      clients.push(client)
      return client
    },
    /** Executes these calls of `state` in one transaction. */
    async run(...calls: unknown[][]) {
      const result = await operator.submitJson(calls, { deps: 'auto', to: 0, timeoutMs })
      if (!result.receipt.ok) throw new Error(result.receipt.reason)
      return result
    },
    async ask(name: string, path: string, body?: object, signer = 0): Promise<{ status: number; text: string }> {
      const response = await fetch(new URL(path, addresses[signer]), {
        headers: { authorization: `Bearer ${credentialOf(name, signer)}`, 'content-type': 'application/json' },
        ...(body && { method: 'POST', body: JSON.stringify(body) }),
        signal: AbortSignal.timeout(timeoutMs),
      })
      return { status: response.status, text: await response.text() }
    },
    async stop(): Promise<void> {
      for (const client of clients) client.close()
      await Promise.all(signers.map((signer) => signer.stop()))
      files.remove()
    },
  }
}
