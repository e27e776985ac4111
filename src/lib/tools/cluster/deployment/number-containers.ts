/**
 * Decides which container runs which signer. A container's number selects its volumes, so a signer
 * keeps its number when others come and go.
 */
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { isSameAddress } from '../../../node/process/validate-advertised-addresses.js'
import type { SignerAddress } from './cluster-inputs.js'
import type { ContainerNumbers } from './write-manifest-and-secrets.js'

/** Returns the number in a name such as `bank-2`, if the name has that form. */
export function numberInName(cluster: string, name: string): number | undefined {
  const digits = new RegExp(`^${cluster}-(0|[1-9]\\d{0,2})$`).exec(name)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

/**
 * Returns the numbers that the operator of a new deployment has chosen, by naming a signer like a
 * container, or by giving it the address of one. A number must be below `limit`. Throws `BAD_INPUT`
 * if the choices contradict each other, because an operator who later evicts the signer of a dead
 * container by that container's name would evict a healthy one.
 */
export function chosenNumbers(
  cluster: string,
  allSigners: readonly SignerAddress[],
  local: readonly { index: number; signerName: string }[],
  limit: number,
): Map<Id, number> {
  const numbers = new Map<Id, number>()
  const holders = new Map<number, string>()
  for (const { index, signerName } of local) {
    const { url } = present(allSigners[index], 'a deployed signer')
    const [host = '', service = cluster] = url.hostname.split('.')
    const byAddress = service === cluster ? numberInName(cluster, host) : undefined
    const byName = numberInName(cluster, signerName)
    const refuse = (problem: string): never => {
      throw new MusigError(
        'BAD_INPUT',
        `the signer ${signerName} has the address ${url.origin}, ${problem}; give each signer the name and the address of the same container, from ${cluster}-0 on`,
      )
    }
    if (byAddress !== undefined && byName !== undefined && byAddress !== byName) refuse('which names another container')
    if (byAddress !== undefined && byAddress >= limit) refuse(`but the last pod is ${cluster}-${limit - 1}`)
    const number = byAddress ?? byName
    if (number === undefined || number >= limit) continue
    if (holders.has(number)) refuse(`but ${cluster}-${number} also belongs to ${holders.get(number)}`)
    holders.set(number, signerName)
    // The signers that had this address before have run in the same container.
    for (const other of allSigners) if (isSameAddress(other.url, url)) numbers.set(toHex(other.publicKey), number)
  }
  return numbers
}

/** Gives each signer its own service. `earlier` has the numbers that are in use. */
export function numberServices(
  allSigners: readonly SignerAddress[],
  earlier: ReadonlyMap<Id, number>,
): ContainerNumbers {
  let next = Math.max(-1, ...earlier.values()) + 1
  return allSigners.map(({ publicKey }) => earlier.get(toHex(publicKey)) ?? next++)
}

/**
 * Numbers the pods of the signers at the indexes `local`. A StatefulSet numbers its pods from 0
 * without gaps, so an added signer takes the pod of one that has left. Throws `BAD_INPUT` if a pod
 * would have no signer, or two.
 */
export function numberPods(
  name: string,
  allSigners: readonly SignerAddress[],
  local: readonly number[],
  earlier: ReadonlyMap<Id, number>,
): ContainerNumbers {
  const numbers = allSigners.map(({ publicKey }) => earlier.get(toHex(publicKey)))
  const holdersOf = (pod: number) => local.filter((index) => numbers[index] === pod)
  const firstAtAddress = allSigners.map(({ url }) => allSigners.findIndex((other) => isSameAddress(other.url, url)))
  const placeOf = (index: number) => present(firstAtAddress[index], 'the address of a signer')
  const added = local.filter((index) => numbers[index] === undefined).sort((a, b) => placeOf(a) - placeOf(b))
  let free = 0
  for (const index of added) {
    while (holdersOf(free).length > 0) free++
    // The signers that had this address before are not remote ones.
    for (const other of numbers.keys()) if (placeOf(other) === placeOf(index)) numbers[other] ??= free
  }
  const shared = local.map((index) => numbers[index]).find((pod, i, pods) => pods.indexOf(pod) < i)
  if (shared !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `the folder of keys has the key of ${name}-${shared} and the key that it replaced; move the replaced key out`,
    )
  const vacant = [...local.keys()].find((pod) => holdersOf(pod).length === 0)
  if (vacant !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `the pod ${name}-${vacant} would have no signer, but a StatefulSet can remove only its last pod; put its key back into the folder of keys, or admit a signer that takes its place`,
    )
  return numbers
}
