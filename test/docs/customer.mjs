// A customer of the auction, as in docs/building/accounts.md. Each argument after the manifest is a path to read
// or a transaction in JSON. Prints the outcomes.
import { readFileSync } from 'node:fs'
import { Client, readManifest } from 'musig-paxos'

const [manifestFile, ...steps] = process.argv.slice(2)
const [apiJson, manifestJson] = ['api.json', manifestFile].map((file) => JSON.parse(readFileSync(file, 'utf8')))
const [token, secretKey] = [readFileSync('customers.token', 'utf8').trim(), new Uint8Array(readFileSync('secret-key'))]
const addresses = manifestJson.signers.map((signer) => apiJson.find((api) => api.publicKey === signer.publicKey).url)
const client = new Client({ addresses, manifest: readManifest(manifestJson), token, user: { secretKey } })
const outcomes = []
for (const step of steps) {
  const call = step.startsWith('{')
    ? client.submitJson(JSON.parse(step), { deps: 'auto' })
    : client.read(step, { fresh: true })
  const { verified, txId, receipt, value, code, message } = await call.catch((error) => error)
  outcomes.push({ verified, txId, receipt, value, code, message })
}
client.close()
console.log(JSON.stringify(outcomes))
