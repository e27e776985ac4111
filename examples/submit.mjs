// Opens two accounts in a local ledger cluster, transfers money between them, and verifies the
// transfer's certificate offline. The argument is the folder that `cluster up` prints.
//
//   musig cluster up
//   node examples/submit.mjs ~/.local/share/musig/clusters/default
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  Client,
  loadCrypto,
  loadManifest,
  MusigError,
  newTransaction,
  openPayload,
  readJson,
  transferPayload,
  verifyCertificate,
} from 'musig-paxos'

const [folder = '.'] = process.argv.slice(2)
const crypto = loadCrypto() // optional native backend; the default is slower
// There is one manifest per epoch. Each reconfiguration begins a new epoch.
const manifests = readdirSync(folder)
  .filter((file) => /^manifest(-\d+)?\.json$/.test(file))
  .map((file) => loadManifest(readJson(readFileSync(join(folder, file)), file), { crypto }))
const client = new Client({ clusterFile: join(folder, 'cluster.json') })

// The key that signs an account's opening owns the account. Each run uses new account names.
const secretKey = Uint8Array.from(randomBytes(32))
const [alice, bob] = ['alice', 'bob'].map((name) => `${name}-${randomBytes(3).toString('hex')}`)
const submit = (draft) => client.submit(newTransaction(manifests[0], { ...draft, secretKey }, { crypto }))

try {
  await Promise.all([submit(openPayload(alice, 100)), submit(openPayload(bob, 0))])
  const { txId, receipt, path, latencyMs } = await submit(transferPayload(alice, bob, 10))
  console.log(`${txId.slice(0, 12)} executed by the ${path} path in ${latencyMs} ms:`, JSON.stringify(receipt.result))

  // Verification needs only the certificate and the manifests, so it also works later and offline.
  const certificate = await client.certificate(txId)
  const { valid, signers, quorum, transactions } = verifyCertificate(manifests, certificate, { crypto })
  console.log(
    `certificate ${valid ? 'valid' : 'INVALID'}: ${signers.length} signers, quorum ${quorum}, holds the transfer: ${transactions.includes(txId)}`,
  )
} catch (error) {
  if (!(error instanceof MusigError)) throw error
  // `code` identifies the error. If `definite` is false, the transaction may still be executed.
  console.error(`${error.code}: ${error.message}`)
  process.exitCode = 1
} finally {
  client.close()
}
