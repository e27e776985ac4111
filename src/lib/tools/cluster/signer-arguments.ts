/** Reads the signers that an operator names on the command line. */

import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import { normalized } from '../../base/normalize-user-input.js'
import { checkPublicKey, type PublicSigner, readPublicKey } from '../../node/keys/keyring.js'
import { readJsonFile } from '../../node/process/config-files.js'
import { checkAddresses, isLoopbackAddress } from '../../node/process/validate-advertised-addresses.js'
import { linkUrl } from '../../system/address-validation.js'

/** A signer as given on the command line: `alice.pub.json=wss://alice.example:7000`. */
export interface SignerWithAddress {
  signer: PublicSigner
  address: string
}

/**
 * Reads genesis signers or joining signers from FILE=ADDRESS arguments. Throws `NOT_FOUND`,
 * `BAD_INPUT` or `BAD_ENCODING`.
 */
export async function readSignerArguments(typed: readonly string[], crypto: Crypto): Promise<SignerWithAddress[]> {
  const signers: SignerWithAddress[] = []
  for (const word of typed) {
    const cut = word.lastIndexOf('=')
    if (cut <= 0)
      throw new MusigError(
        'BAD_INPUT',
        `“${word}” is not of the form FILE=ADDRESS; write alice.pub.json=wss://alice.example:7000`,
      )
    signers.push(await readSignerArgument(word.slice(0, cut), word.slice(cut + 1), crypto))
  }
  checkNamesAndAddresses(signers)
  return signers
}

async function readSignerArgument(file: string, address: string, crypto: Crypto): Promise<SignerWithAddress> {
  const json = await readJsonFile(file)
  if (typeof json === 'object' && json !== null && ('crypto' in json || 'secretKey' in json))
    throw new MusigError('BAD_INPUT', `${file} is a secret key, which must not be shared; give its .pub.json`)
  const signer = readPublicKey(json, file)
  if (signer.kind !== 'signer')
    throw new MusigError('BAD_INPUT', `${file} is the public key of a client; give the public key of a signer`)
  const problem = checkPublicKey(crypto, signer)
  if (problem !== undefined) throw new MusigError('BAD_INPUT', `${file}: ${problem}`)
  const named = { ...signer, name: normalized(signer.name), region: normalized(signer.region) }
  return { signer: named, address: linkUrl(address, `the address of ${signer.name}`).origin }
}

/**
 * Checks that the signers have distinct names and addresses, and that they can reach one another.
 */
function checkNamesAndAddresses(signers: readonly SignerWithAddress[]): void {
  const names = new Set<string>()
  const spansMachines = signers.some(({ address }) => !isLoopbackAddress(new URL(address)))
  for (const { signer, address } of signers) {
    if (names.has(signer.name))
      throw new MusigError('BAD_INPUT', `two signers are called “${signer.name}”; change “name” in one of their files`)
    if (spansMachines && isLoopbackAddress(new URL(address)))
      throw new MusigError(
        'BAD_INPUT',
        `${signer.name} listens at ${address}, which other machines cannot reach; give wss://HOST:PORT`,
      )
    names.add(signer.name)
  }
  checkAddresses(signers.map(({ signer, address }) => ({ owner: signer.name, url: new URL(address) })))
}
