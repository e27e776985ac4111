// runs in CI
/** What one member puts into its list neither stops nor misleads the commands of another. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { newToken } from '../../../../src/lib/node/api/access/token-digests.js'
import { accessToJson } from '../../../../src/lib/node/api/access/token-file.js'
import { errorResponse } from '../../../../src/lib/node/api/error-response.js'
import { Keyring, publicKeyFile } from '../../../../src/lib/node/keys/keyring.js'
import { insecureKey, openSecret } from '../../../../src/lib/node/keys/keystore.js'
import { LINK_HEADERS } from '../../../../src/lib/protocol/contract/capabilities.js'
import type { KnownToken } from '../../../../src/lib/protocol/members/entries.js'
import { MemberLists } from '../../../../src/lib/protocol/members/member-lists.js'
import { additionOf, type Content, listIdOf, removalOf } from '../../../../src/lib/protocol/members/statements.js'
import { manifestToJson } from '../../../../src/lib/protocol/model/manifest.js'
import { tlsOptionsFor } from '../../../../src/lib/system/tls/link-agent.js'
import { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { registerNewCluster } from '../../../../src/lib/tools/cluster/deployment/register-remote-cluster.js'
import { claimEntries, ignoreOwnFile } from '../../../../src/lib/tools/cluster/members/change-own-list.js'
import { ClusterLists } from '../../../../src/lib/tools/cluster/members/cluster-lists.js'
import { carryEntries, describeDeparture } from '../../../../src/lib/tools/cluster/members/departure.js'
import { OwnList, readSignedHere } from '../../../../src/lib/tools/cluster/members/own-list.js'
import { testManifest } from '../../../manifest.js'
import { crypto, entryOf, MEMBERS, type Member, signed, tokenNamed } from '../../../protocol/members/keys.js'

const member = (index: number) => present(MEMBERS[index], 'a member')
const [alice, dan, successor] = [member(0), member(3), member(4)]
const founders = MEMBERS.slice(0, 4)
const manifest = testManifest(founders.map(entryOf), { tolerance: { a: 1, b: 3 } })
const home = mkdtempSync(join(tmpdir(), 'musig-lists-'))
const folder = new ClusterFolder(home, 'bank')
const location = { home, cluster: 'bank' }
const keys = {
  ring: new Keyring(join(home, 'keys')),
  crypto,
  passphrase: () => Promise.reject(new Error('no key is encrypted')),
}

/** What the stand-ins for the signers hold. */
let lists: MemberLists
let fileOf: (signer: Member) => KnownToken[]
/** Whether a signer fails to deliver the list with this id. */
let fails: (signer: Member, id: string) => boolean

const sign = (author: Member, content: Content) => lists.add(author, [signed(manifest.clusterId, author, content)])
const evictDan = () => describeDeparture(location, { type: 'evict', publicKey: dan.publicKey })

function answer(signer: Member, path: string): { status: number; document: unknown } {
  const file = accessToJson({ tokens: fileOf(signer), peers: [] })
  if (path === '/api/members') return { status: 200, document: { digests: lists.digestsIn(manifest), file } }
  const list = lists.all.find(({ id }) => path === `/api/members/${id}` && !fails(signer, id))
  if (list) return { status: 200, document: { statements: list.toJson() } }
  return errorResponse(new MusigError('NOT_FOUND', 'this signer keeps no such list'))
}

const servers = founders.map((signer) =>
  createServer(tlsOptionsFor(signer.linkSecretKey), (request, response) => {
    const { status, document } = answer(signer, request.resume().url ?? '')
    response.writeHead(status, { ...LINK_HEADERS, 'content-type': 'application/json' }).end(JSON.stringify(document))
  }),
)

test.before(async () => {
  await Promise.all(servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening')))
  const addresses = servers.map((server, index) => ({
    index,
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    publicKey: toHex(member(index).publicKey),
  }))
  const write = (name: string, text: string) => {
    writeFileSync(join(home, name), text, { mode: 0o600 })
    return join(home, name)
  }
  const files = {
    manifest: write('manifest.json', JSON.stringify(manifestToJson(manifest))),
    addresses: write('api.json', JSON.stringify(addresses)),
    tokenFile: write('token', newToken().token),
  }
  await registerNewCluster(home, 'bank', files, crypto.bls)
  for (const { name, secretKey } of [alice, successor]) {
    const key = openSecret('signer', secretKey, crypto)
    await keys.ring.add([{ file: insecureKey(key), half: publicKeyFile(crypto, key, name, '') }])
  }
})

test.before.each(() => {
  lists = new MemberLists(manifest.clusterId, crypto.ed25519)
  fileOf = () => []
  fails = () => false
  rmSync(folder.resolve('members.json'), { force: true })
  sign(alice, additionOf(tokenNamed('erp')))
  sign(dan, additionOf(tokenNamed('reports')))
})

test.after(() => {
  for (const server of servers) server.close().closeAllConnections()
  rmSync(home, { recursive: true, force: true })
})

test('a change reaches the signers from which another member’s list cannot be read', async () => {
  fails = (_, id) => id === listIdOf(dan)
  const sendOwnList = async (cluster: ClusterLists) => {
    const { stored } = await cluster.send([cluster.lists.of(alice)])
    assert.equal([stored.length, cluster.incomplete.length, cluster.lists.of(alice).size], [4, 4, 1])
  }
  await ClusterLists.with(folder, undefined, sendOwnList, alice.publicKey)
})

test('a member that changes its successor while a command reads the lists silences no signer', async () => {
  sign(dan, { type: 'successor', counter: 0, publicKey: successor.publicKey, linkKey: successor.linkKey })
  sign(successor, additionOf(tokenNamed('reports')))
  fails = (_, id) => id === listIdOf(successor)
  assert.equal(await ClusterLists.with(folder, undefined, async ({ silent }) => silent), [])
})

test('a token of the access files does not end with a member that has copied its digest', async () => {
  const [operator, shared] = [tokenNamed(`operator-${alice.name}`), tokenNamed('shared')]
  const renamed = { ...operator, name: `operator-${dan.name}` }
  fileOf = (signer) => (signer === dan ? [renamed, tokenNamed('private')] : [operator, shared])
  for (const token of [operator, shared]) sign(dan, additionOf(token))
  const { ending, lines, warnings } = await evictDan()
  assert.equal(
    ending.map(({ name }) => name),
    ['reports'],
  )
  assert.match(lines.join('\n'), /access files have them too: .*“shared”/)
  assert.not.match(warnings.join('\n'), 'private')
})

test('the word of the leaver alone does not say which tokens end', async () => {
  fails = (signer) => signer !== dan
  const { ending, warnings } = await evictDan()
  assert.equal(ending, [])
  assert.match(warnings.join('\n'), 'were not checked')
})

test('another member’s removal does not hide an entry that would end with the access file', async () => {
  const [shared, leaked] = [tokenNamed('shared'), tokenNamed('leaked')]
  fileOf = () => [tokenNamed('reports'), shared, leaked]
  sign(dan, removalOf(shared))
  sign(alice, removalOf(leaked))
  const outcome = await OwnList.with(location, keys, (own) => ignoreOwnFile(own, false)).catch(String)
  assert.match(String(outcome), `stop accepting “shared” (revoked by ${dan.name}), which`)
})

test('a successor ignores its access file if the key before it did', async () => {
  await OwnList.with(location, keys, (own) => ignoreOwnFile(own, false))
  // The stand-ins accept statements only for lists that exist.
  lists.of(successor)
  await carryEntries(location, { type: 'replace', publicKey: alice.publicKey, signer: entryOf(successor) }, keys)
  assert.ok((await readSignedHere(folder)).lists.of(successor).get('no-file'))
})

test('a claim takes the named entries of the access files, and the founder’s own tokens', async () => {
  const names = [`operator-${alice.name}`, 'wanted', `operator-${dan.name}`, 'unwanted']
  fileOf = () => names.map((name) => tokenNamed(name))
  const { claimed, delivery } = await OwnList.with(location, keys, (own) => claimEntries(own, ['wanted']))
  assert.equal([claimed.map(({ name }) => name), delivery.stored.length], [names.slice(0, 2), 4])
})

test.run()
