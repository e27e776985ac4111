/** Runs the signers of `public-shop.ts` as processes of the built command. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import { fileURLToPath } from 'node:url'
import { present } from '../../../../src/lib/base/errors.js'
import { SINGLE_SIGNER_FLAGS } from '../../../../src/lib/system/node-flags.js'
import { until } from '../../../until.js'
import type { PublicShop } from './public-shop.js'

const COMMAND = fileURLToPath(new URL('../../../../bin/run.js', import.meta.url))

/** A new store serves no token until its signer is ready. */
async function isReady(address: string): Promise<boolean> {
  const { get } = address.startsWith('https:') ? https : http
  const [response] = await once(get(`${address}/healthz`, { rejectUnauthorized: false, agent: false }), 'response')
  return response.resume().statusCode === 200
}

export class SignerProcesses {
  readonly #kills = new Map<number, () => Promise<unknown>>()

  constructor(private readonly shop: PublicShop) {}

  /** Resolves when each of these signers has executed a transaction. */
  async start(signers = [...this.shop.configs.keys()]): Promise<void> {
    for (const signer of signers) {
      const { listedPeersOnly: _, ...config } = present(this.shop.configs[signer], 'a signer')
      const flags = Object.entries(config).map(([name, value]) => `--${name.replace('File', '-file')}=${value}`)
      const command = [...SINGLE_SIGNER_FLAGS, COMMAND, 'signer', 'start', '--listed-peers-only', ...flags]
      const child = spawn(process.execPath, command, { stdio: 'ignore' })
      const ended = once(child, 'exit')
      this.#kills.set(signer, () => {
        child.kill('SIGKILL')
        return ended
      })
    }
    for (const to of signers) {
      const submit = () => this.shop.operator.submitJson({}, { deps: ['up'], to })
      await until(`signer ${to} is up`, async () => (await submit()).via === to, 120_000, 250)
      await until(`signer ${to} is ready`, () => isReady(present(this.shop.addresses[to], 'an address')))
    }
  }

  async kill(signers = [...this.#kills.keys()]): Promise<void> {
    await Promise.all(signers.map((signer) => this.#kills.get(signer)?.()))
  }
}
