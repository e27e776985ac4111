// The login server. It keeps the token, and gives a customer's page a ticket for 15 minutes.
// A real one would take the account from its own session cookie.
import { randomBytes } from 'node:crypto'
import { ticketFor } from 'musig-paxos'

const accounts = new Map(['ann', 'bob', 'sam'].map((name) => [randomBytes(8).toString('hex'), name]))
for (const [password, name] of accounts) console.log(`The password of ${name} is ${password}`)

export function issueTicket({ headers }, response, token) {
  const [account, publicKey] = [accounts.get(headers.password), headers['public-key']]
  if (!account || account !== headers.account) response.writeHead(401).end('wrong name or password')
  else if (!/^[0-9a-f]{64}$/.test(publicKey)) response.writeHead(400).end('the public key must have 64 hex digits')
  else response.end(ticketFor(token, { publicKey, account }))
}
