// A bidder's page. Its token has the role `user`, so the signers show it no other bidder's account.
import { Client, readManifest } from 'musig-paxos/browser'

const element = (id) => document.getElementById(id)
const show = (id, text) => element(id).replaceChildren(text)
const showError = (error) => show('status', `Error: ${error.message}`)

const { addresses, token, manifest } = JSON.parse(element('settings').textContent)
const { user, lot } = Object.fromEntries(new URLSearchParams(location.search))
const secretKey = secretKeyOf(user ?? '')
export const client = new Client({ addresses, token, manifest: readManifest(manifest), user: { secretKey } })
const timeoutMs = 30_000

/** The key owns the user's name and money, so the browser keeps it. */
function secretKeyOf(name) {
  localStorage[`key:${name}`] ??= crypto.getRandomValues(new Uint8Array(32)).join()
  return Uint8Array.from(localStorage[`key:${name}`].split(','), Number)
}

async function showOpenLots() {
  const names = await client.query('open-lots', { timeoutMs })
  show('lots', names.length > 0 ? `Open lots: ${names.join(', ')}.` : 'No lot is open.')
}

function showAccount(account) {
  show('news', account.news ?? '')
  show('balance', `Your balance is ${account.balance}.`)
}

function showLot(value) {
  if (!value?.bid || value.isSettled) showOpenLots().catch(showError)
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
  const { receipt } = await client.submitJson({ ...request, user, lot }, { deps: 'auto', timeoutMs })
  show('status', receipt.ok ? '' : `Refused: ${receipt.reason}.`)
  return receipt.ok
}

for (const [op, field] of Object.entries({ offer: 'seconds', bid: 'amount' }))
  element(op).addEventListener('submit', (event) => {
    event.preventDefault()
    send({ op, [field]: event.target[field].valueAsNumber }).catch(showError)
  })

async function enter() {
  element('enter').user.value = user
  element('enter').lot.value = lot
  // Joining grants this key its account, unless the name belongs to another key.
  if (!(await send({ op: 'join' }))) return
  const views = { [`user:${user}`]: showAccount, [`lot:${lot}`]: showLot }
  await client.watch(Object.keys(views), ({ key, value }) => views[key](value), { timeoutMs })
}

showOpenLots().catch(showError)
if (user && lot) enter().catch(showError)
