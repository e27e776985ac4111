/** Signs and submits one operation: node build/client.js add|set COUNTER AMOUNT [KEY] */
import { Client, clusterFileOf, openClientKey } from 'musig-paxos'

const [op, counter, amount, keyName = 'admin'] = process.argv.slice(2)
// An encrypted key needs the option `passphrase`, or the variable MUSIG_PASSPHRASE_FILE.
const { secretKey } = await openClientKey(keyName)
const client = new Client({ clusterFile: clusterFileOf(process.env['MUSIG_CLUSTER'] ?? '{{name}}') })
try {
  const { receipt, verified } = await client.submitJson<{ counter: string; value: number }>(
    { op, counter, amount: Number(amount ?? 1) },
    { deps: 'auto', secretKey },
  )
  const outcome = receipt.ok ? `${receipt.result.counter} is ${receipt.result.value}` : `Failed: ${receipt.reason}`
  console.log(`${outcome} (${verified ? 'verified' : 'not verified'})`)
  if (!receipt.ok) process.exitCode = 1
} finally {
  client.close()
}
