// A bidder's page. Its tickets have the role `user`, so the signers show it no other bidder's account.
import { Client, readManifest } from 'musig-paxos/browser'
import { openKey } from './stored-key.js'

const element = (id) => document.getElementById(id)
const show = (id, text) => element(id).replaceChildren(text)
const showError = (error) => show('status', `Error: ${error.message}`)

const { addresses, manifest } = JSON.parse(element('settings').textContent)
const { user, lot } = Object.fromEntries(new URLSearchParams(location.search))
const timeoutMs = 30_000
export let client

async function fetchTicket(publicKey) {
  const headers = { account: user, password: sessionStorage.password, 'public-key': publicKey }
  const response = await fetch('/ticket', { method: 'POST', headers })
  if (!response.ok) throw new Error(await response.text())
  return response.text()
}

function showOpenLots(names) {
  show('lots', names.length > 0 ? `Open lots: ${names.join(', ')}.` : 'No lot is open.')
}

function showAccount(account) {
  show('news', account.news ?? '')
  show('balance', `Your balance is ${account.balance}.`)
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
  element('password').value = sessionStorage.password ?? ''
  // The key owns the user's name and money, so the browser keeps it.
  const secretKey = await openKey(user)
  client = new Client({ addresses, manifest: readManifest(manifest), user: { secretKey, fetchTicket } })
  // Joining grants this key its account, unless the name belongs to another key.
  if (!(await send({ op: 'join' }))) return
  const views = { [`user:${user}`]: showAccount, [`lot:${lot}`]: showLot }
  const options = { timeoutMs, warning: showError, recovered: () => show('status', '') }
  await Promise.all([
    client.watch(Object.keys(views), ({ key, value }) => views[key](value), options),
    client.watchQuery('open-lots', showOpenLots, options),
  ])
}

element('enter').addEventListener('submit', () => sessionStorage.setItem('password', element('password').value))
if (user && lot) enter().catch(showError)
