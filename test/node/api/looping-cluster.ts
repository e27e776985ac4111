/** The files of a cluster with TLS and two default tokens, whose application loops on request. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client, newTransaction } from '../../../src/index.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { checkMachineFile } from '../../../src/lib/node/execution/state-machine-loader.js'
import type { ManifestContent } from '../../../src/lib/protocol/model/manifest.js'
import { clusterFiles } from '../cluster-fixture.js'
import { newFolder } from '../execution/keyed/runtime-bench.js'

const APPLICATION = `import 'musig:sandbox'
const read = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export function check(transaction) {
  if (read(transaction).loopsIn === 'check') for (;;);
}
export function apply(transaction, state, { timeMs }) {
  const { loopsIn, key, value, delayMs } = read(transaction)
  if (loopsIn === 'apply') for (;;);
  const before = state.get(key) ?? null
  if (delayMs) state.setTimer(key, { atMs: timeMs + delayMs, deps: [key] })
  else state.set(key, value)
  return { ok: true, result: before }
}
export function onTimer({ name, atMs }, state) {
  state.set(name, atMs)
  return { ok: true, result: null }
}`

export async function loopingCluster(n: number, settings: Partial<ManifestContent> = {}) {
  const machineFile = join(newFolder(), 'loops.mjs')
  writeFileSync(machineFile, APPLICATION)
  const machine = await checkMachineFile(machineFile)
  const files = await clusterFiles(n, 'loops', '127.0.0.1', 0, { machine, timeBoundMs: 60_000, ...settings })
  const { manifest } = files
  const access = join(files.folder, 'access.json')
  const addresses = files.addresses.map((address) => address.replace('http:', 'https:'))
  const connect = async (name: string) =>
    new Client({ addresses, manifest, token: await addToken(access, { name, role: 'submit', perSecond: 1000 }) })
  return {
    ...files,
    addresses,
    access,
    configs: files.configs.map((config, index) => ({ ...config, machineFile, access, api: addresses[index] })),
    greedy: await connect('greedy'),
    modest: await connect('modest'),
    transactionOf: (key: string, fields: object) =>
      newTransaction(manifest, { deps: [key], payload: utf8(JSON.stringify({ key, ...fields })) }),
  }
}
