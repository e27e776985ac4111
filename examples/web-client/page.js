// Opens and reads accounts of a ledger cluster, and lists what the cluster executes.
import { Client, newTransaction, openPayload, readManifest } from 'musig-paxos/browser'

// The manifest comes with the page, never from a signer, because all verification rests on it.
const { addresses, token, ...settings } = JSON.parse(document.getElementById('settings').textContent)
const manifest = readManifest(settings.manifest)
const client = new Client({ addresses, manifest, token })
// A real application keeps this key, because it owns the accounts.
const secretKey = crypto.getRandomValues(new Uint8Array(32))

const actions = {
  async open(account) {
    const { receipt } = await client.submit(newTransaction(manifest, { ...openPayload(account, 100), secretKey }))
    return receipt.ok ? `Opened ${account} (verified).` : `Not opened (verified): ${receipt.reason}.`
  },
  async read(account) {
    const { value, verified } = await client.read(`acct:${account}`)
    return `${account}: ${JSON.stringify(value)} (${verified ? 'verified' : 'not verified'}).`
  },
}

async function report(work) {
  document.querySelector('[role=status]').textContent = await work.catch((error) => `Error: ${error.message}`)
}

document.querySelector('form').addEventListener('submit', (event) => {
  event.preventDefault()
  report(actions[event.submitter.value](event.target.account.value))
})

const subscribed = client.subscribe(({ txId, position, receipt }) => {
  const item = document.createElement('li')
  item.textContent = `${txId.slice(0, 8)} on ${Object.keys(position).join(', ')}: ${receipt.ok ? 'ok' : 'failed'}`
  document.querySelector('ul').prepend(item)
})
report(subscribed.then(() => `Connected to “${manifest.name}”.`))
