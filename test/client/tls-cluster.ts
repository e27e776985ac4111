/** The files of a cluster whose APIs need TLS and a token, as those of a deployment do. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { toHex } from '../../src/lib/base/bytes.js'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import type { ManifestContent } from '../../src/lib/protocol/model/manifest.js'
import { clusterFiles } from '../node/cluster-fixture.js'

export async function tlsClusterFiles(n: number, seed: string, settings: Partial<ManifestContent> = {}) {
  const files = await clusterFiles(n, seed, '127.0.0.1', 0, settings)
  const addresses = files.addresses.map((address) => address.replace('http:', 'https:'))
  const [access, tokenFile] = [join(files.folder, 'access.json'), join(files.folder, 'client.token')]
  const token = await addToken(access, { name: 'client', role: 'submit' })
  writeFileSync(tokenFile, token)
  const signers = files.manifest.signers.map(({ publicKey }, i) => ({ url: addresses[i], publicKey: toHex(publicKey) }))
  writeFileSync(files.clusterFile, JSON.stringify({ signers, manifest: 'manifest.json', epochs: [], tokenFile }))
  const configs = files.configs.map((config, i) => ({ ...config, api: addresses[i], access }))
  return { ...files, addresses, configs, access, token, tokenFile }
}
