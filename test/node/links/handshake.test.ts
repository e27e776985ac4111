/**
 * The handshake, without sockets: which callers are admitted, and that a signature is valid for
 * only one handshake.
 */

import { encode as encodeCbor } from 'cborg'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { decodeCbor, type Plain } from '../../../src/lib/base/cbor.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import {
  AcceptorHandshake,
  DiallerHandshake,
  HANDSHAKE_BYTES,
  type HandshakeContext,
  type Identity,
  peerIdentity,
  signerIdentity,
} from '../../../src/lib/node/links/handshake.js'
import { manifestAfter } from '../../../src/lib/protocol/model/reconfiguration.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { freshSeed } from '../../fresh-seed.js'
import { type TestCluster, testCluster } from './mesh.js'

const test = suite('handshake')
const cluster = testCluster(4)

function context(self: number, of: TestCluster = cluster, key = self): HandshakeContext {
  return {
    self: signerIdentity(of.manifest, self),
    manifest: of.manifest,
    ed25519: nodeEd25519,
    linkSecretKey: of.linkSecretKeys[key] ?? new Uint8Array(32),
  }
}

/** Changes one field of a message's plain form. */
function changed(message: Uint8Array, change: (fields: Map<string, Plain>) => void): Uint8Array {
  const fields = decodeCbor(message, HANDSHAKE_BYTES)
  assert.ok(fields instanceof Map)
  change(fields as Map<string, Plain>)
  return encodeCbor(fields)
}

test('two signers authenticate each other with three messages and a welcome', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const acceptor = new AcceptorHandshake(context(3))
  const proof = dialler.proof(acceptor.answer(dialler.hello()))
  assert.equal(acceptor.dialler(proof), signerIdentity(cluster.manifest, 1))
  dialler.checkWelcome(acceptor.welcome())
})

test('messages are small', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const acceptor = new AcceptorHandshake(context(3))
  const hello = dialler.hello()
  const answer = acceptor.answer(hello)
  const sizes = [hello, answer, dialler.proof(answer), acceptor.welcome()].map((message) => message.length)
  assert.ok(Math.max(...sizes) < 400, sizes.join())
})

test('both sides reject another cluster or version', () => {
  for (const [other, words] of [[testCluster(4, 'another'), /cluster/]] as const) {
    assert.throws(
      () => new AcceptorHandshake(context(3)).answer(new DiallerHandshake(context(1, other), 3).hello()),
      words,
    )
    const dialler = new DiallerHandshake(context(1), 3)
    assert.throws(
      () =>
        dialler.proof(
          new AcceptorHandshake(context(3, other)).answer(new DiallerHandshake(context(1, other), 3).hello()),
        ),
      words,
    )
  }
  const version = (message: Uint8Array) => changed(message, (fields) => fields.set('version', 3))
  const dialler = new DiallerHandshake(context(1), 3)
  assert.throws(() => new AcceptorHandshake(context(3)).answer(version(dialler.hello())), /version 3, not 2/)
  const answer = new AcceptorHandshake(context(3)).answer(dialler.hello())
  assert.throws(() => dialler.proof(version(answer)), /version 3, not 2/)
})

test('signers in different epochs identify each other by key, not by index, and an evicted signer is unknown', () => {
  const [, evicted] = cluster.manifest.signers
  assert.ok(evicted)
  const later = {
    manifest: manifestAfter(cluster.manifest, { type: 'evict', publicKey: evicted.publicKey }),
    linkSecretKeys: cluster.linkSecretKeys.filter((_, i) => i !== 1),
  }
  // Signer 3 of four is signer 2 of three.
  for (const [dials, dialled, accepts, known] of [
    [context(2), 3, context(2, later), 1],
    [context(1, later), 2, context(3), 2],
  ] as const) {
    const dialler = new DiallerHandshake(dials, dialled)
    const acceptor = new AcceptorHandshake(accepts)
    const proof = dialler.proof(acceptor.answer(dialler.hello()))
    assert.is(acceptor.dialler(proof).index, known)
  }
  assert.throws(
    () => new AcceptorHandshake(context(2, later)).answer(new DiallerHandshake(context(1), 3).hello()),
    /does not belong to a signer of epoch 1/,
  )
  // The signature covers the epoch.
  const dialler = new DiallerHandshake(context(2), 3)
  const acceptor = new AcceptorHandshake(context(2, later))
  const moved = changed(dialler.hello(), (fields) => fields.set('epoch', 7))
  assert.throws(() => dialler.proof(acceptor.answer(moved)), /signature is not valid/)
})

test('authentication fails without the link key', () => {
  const liar = new DiallerHandshake(context(1, cluster, 2), 3)
  const acceptor = new AcceptorHandshake(context(3))
  const proof = liar.proof(acceptor.answer(liar.hello()))
  assert.throws(() => acceptor.dialler(proof), /dialler's signature is not valid/)
  const dialler = new DiallerHandshake(context(1), 3)
  assert.throws(
    () => dialler.proof(new AcceptorHandshake(context(3, cluster, 2)).answer(dialler.hello())),
    /acceptor's signature is not valid/,
  )
})

test('roles, indexes and keys must be those of the manifest', () => {
  const identity = (change: (self: Map<string, Plain>) => void) =>
    changed(new DiallerHandshake(context(1), 3).hello(), (fields) => change(fields.get('self') as Map<string, Plain>))
  const answer = (hello: Uint8Array) => () => new AcceptorHandshake(context(3)).answer(hello)
  assert.throws(answer(identity((self) => self.set('role', 'peer'))), /role “peer”/)
  assert.throws(answer(identity((self) => self.set('role', 'king'))), /not one of signer, peer/)
  assert.throws(answer(identity((self) => self.set('index', 4))), /not in the manifest/)
  assert.throws(answer(identity((self) => self.set('index', null))), /not in the manifest/)
  assert.throws(answer(identity((self) => self.set('index', 2))), /does not belong to signer 2/)
  assert.throws(answer(identity((self) => self.set('key', new Uint8Array(32)))), /does not belong to signer 1/)
  assert.throws(answer(new DiallerHandshake(context(1), 2).hello()), /expected another signer/)
  assert.throws(answer(new DiallerHandshake(context(3), 3).hello()), /claims to be the signer that it dialled/)
})

/** The handshake context of a peer with its own key. */
function stranger(key: number, identity?: Partial<Identity>): HandshakeContext {
  const linkSecretKey = new Uint8Array(32).fill(key)
  return { ...context(1), self: { ...peerIdentity(nodeEd25519.publicKey(linkSecretKey)), ...identity }, linkSecretKey }
}

test('a peer with an unknown key completes the handshake if peers are served', () => {
  const dialler = new DiallerHandshake(stranger(9), 3)
  const acceptor = new AcceptorHandshake(context(3), 'peer')
  const proof = dialler.proof(acceptor.answer(dialler.hello()))
  const known = acceptor.dialler(proof)
  assert.equal([known.role, known.index, toHex(known.key)], ['peer', null, toHex(stranger(9).self.key)])
  dialler.checkWelcome(acceptor.welcome())
})

test('a peer must hold the key that it names, and a signer key cannot be used as a peer key', () => {
  const thief = new DiallerHandshake({ ...stranger(9), linkSecretKey: new Uint8Array(32).fill(8) }, 3)
  const acceptor = new AcceptorHandshake(context(3), 'peer')
  const proof = thief.proof(acceptor.answer(thief.hello()))
  assert.throws(() => acceptor.dialler(proof), /dialler's signature is not valid/)
  const answer = (of: HandshakeContext) => () =>
    new AcceptorHandshake(context(3), 'peer').answer(new DiallerHandshake(of, 3).hello())
  assert.throws(answer(context(1)), /role “signer” are not served here/)
  assert.throws(answer(stranger(9, { index: 2 })), /a peer must not have a signer index/)
  assert.throws(
    answer({ ...context(1), self: peerIdentity(context(1).self.key) }),
    /the peer’s key belongs to signer 1/,
  )
  assert.throws(
    () => new AcceptorHandshake(context(3)).answer(new DiallerHandshake(stranger(9), 3).hello()),
    /role “peer” are not served here/,
  )
})

test('a peer accepts only the signer that it dialled', () => {
  const dialler = new DiallerHandshake(stranger(9), 3)
  assert.throws(
    () => dialler.proof(new AcceptorHandshake(context(3, cluster, 2), 'peer').answer(dialler.hello())),
    /acceptor's signature is not valid/,
  )
  const other = new AcceptorHandshake(context(2), 'peer').answer(new DiallerHandshake(stranger(9), 2).hello())
  assert.throws(() => dialler.proof(other), /not the signer that was dialled/)
})

test('a response from a signer other than the dialled one is rejected', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const answer = new AcceptorHandshake(context(2)).answer(new DiallerHandshake(context(1), 2).hello())
  assert.throws(() => dialler.proof(answer), /not the signer that was dialled/)
})

test('a recorded handshake cannot be replayed to either side', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const acceptor = new AcceptorHandshake(context(3))
  const hello = dialler.hello()
  const answer = acceptor.answer(hello)
  const proof = dialler.proof(answer)
  const again = new AcceptorHandshake(context(3))
  again.answer(hello)
  assert.throws(() => again.dialler(proof), /signature is not valid/)
  assert.throws(() => new DiallerHandshake(context(1), 3).proof(answer), /signature is not valid/)
})

test('what one side signed does not serve as the signature of the other', () => {
  // The attacker reflects every message to its sender.
  const dialler = new DiallerHandshake(context(1), 3)
  const hello = dialler.hello()
  assert.throws(() => new AcceptorHandshake(context(1)).answer(hello), /expected another signer/)
  assert.throws(() => dialler.proof(hello), /expected the message “answer”, but received “hello”/)
  const acceptor = new AcceptorHandshake(context(3))
  const answer = acceptor.answer(hello)
  const signature = (decodeCbor(answer, HANDSHAKE_BYTES) as Map<string, Plain>).get('signature') ?? null
  const reflected = encodeCbor(
    new Map<string, Plain>([
      ['type', 'proof'],
      ['signature', signature],
    ]),
  )
  assert.throws(() => acceptor.dialler(reflected), /signature is not valid/)
})

test('an attacker between two parallel handshakes is admitted by neither side', () => {
  // Signer 1 dials the attacker, which claims to be signer 3 and forwards the nonce of signer 1 to
  // the real signer 3, under the name of signer 1.
  const victim = new DiallerHandshake(context(1), 3)
  const real = new AcceptorHandshake(context(3))
  const answer = real.answer(victim.hello())
  const other = new AcceptorHandshake(context(3))
  other.answer(victim.hello())
  assert.throws(() => other.dialler(victim.proof(answer)), /signature is not valid/)
})

test('out-of-order messages are rejected', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const acceptor = new AcceptorHandshake(context(3))
  assert.throws(() => acceptor.answer(acceptor.welcome()), /expected the message “hello”, but received “welcome”/)
  const answer = acceptor.answer(dialler.hello())
  assert.throws(() => dialler.checkWelcome(answer), /expected the message “welcome”, but received “answer”/)
  assert.throws(() => new AcceptorHandshake(context(3)).dialler(dialler.proof(answer)), /before the hello/)
})

test('any flipped bit in a response is detected', () => {
  const dialler = new DiallerHandshake(context(1), 3)
  const answer = new AcceptorHandshake(context(3)).answer(dialler.hello())
  for (let at = 0; at < 8 * answer.length; at++) {
    const changed = answer.slice()
    changed[at >> 3] = (changed[at >> 3] ?? 0) ^ (1 << (at & 7))
    assert.throws(() => dialler.proof(changed), undefined, `bit ${at}`)
  }
})

test('any changed byte of any message is rejected with a typed error', () => {
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  const damaged = (message: Uint8Array) => {
    const copy = message.slice()
    const at = random.upTo(copy.length - 1)
    copy[at] = (copy[at] ?? 0) ^ (1 << random.upTo(7))
    return random.upTo(4) === 0 ? copy.subarray(0, at) : copy
  }
  for (let round = 0; round < 150; round++) {
    const dialler = new DiallerHandshake(context(1), 3)
    const acceptor = new AcceptorHandshake(context(3))
    const which = round % 3
    try {
      const hello = dialler.hello()
      const answer = acceptor.answer(which === 0 ? damaged(hello) : hello)
      const proof = dialler.proof(which === 1 ? damaged(answer) : answer)
      acceptor.dialler(which === 2 ? damaged(proof) : proof)
    } catch (error) {
      assert.match((error as { code?: string }).code ?? '', /^(CHECK_FAILED|BAD_ENCODING)$/, `seed ${seed}: ${error}`)
      continue
    }
    assert.unreachable(`seed ${seed}, round ${round}: let in`)
  }
})

test.run()
