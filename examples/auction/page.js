// A bidder's page. It watches two keys, so it receives nothing about other lots or users.
import { Client, readManifest } from 'musig-paxos/browser'

const element = (id) => document.getElementById(id)
const show = (id, text) => element(id).replaceChildren(text)
const showError = (error) => show('status', `Error: ${error.message}`)

const { addresses, token, manifest } = JSON.parse(element('settings').textContent)
const client = new Client({ addresses, token, manifest: readManifest(manifest) })
const { user, lot } = Object.fromEntries(new URLSearchParams(location.search))

/** The key owns the user's name and money, so the browser keeps it. */
function secretKeyOf(name) {
  localStorage[`key:${name}`] ??= crypto.getRandomValues(new Uint8Array(32)).join()
  return Uint8Array.from(localStorage[`key:${name}`].split(','), Number)
}

function showAccount(account) {
  show('news', account?.news ?? '')
  show('balance', `Your balance is ${account?.balance ?? 100}.`)
}

function showLot(value) {
  element('offer').hidden = value !== undefined
  element('bid').hidden = value === undefined || value.isSettled || value.seller === user
  if (!value) return show('lot', `Nobody offers ${lot} yet.`)
  const { bid, isSettled, closesAtMs } = value
  if (isSettled) return show('lot', bid ? `Sold to ${bid.user} for ${bid.amount}.` : 'Closed without a bid.')
  const leader = bid ? `${bid.user} leads with ${bid.amount}.` : 'No bids yet.'
  show('lot', `${leader} Closes at ${new Date(closesAtMs).toLocaleTimeString()}.`)
}

async function send(request) {
  show('status', 'Sending…')
  // A bid also pays back the previous bidder, whose key a signer finds.
  const options = { deps: 'auto', secretKey: secretKeyOf(user), timeoutMs: 30_000 }
  const { receipt } = await client.submitJson({ ...request, user, lot }, options)
  show('status', receipt.ok ? '' : `Refused: ${receipt.reason}.`)
}

for (const [op, field] of Object.entries({ offer: 'seconds', bid: 'amount' }))
  element(op).addEventListener('submit', (event) => {
    event.preventDefault()
    send({ op, [field]: event.target[field].valueAsNumber }).catch(showError)
  })

if (user && lot) {
  element('enter').user.value = user
  element('enter').lot.value = lot
  const views = { [`user:${user}`]: showAccount, [`lot:${lot}`]: showLot }
  client.watch(Object.keys(views), ({ key, value }) => views[key](value), { timeoutMs: 30_000 }).catch(showError)
}
