/**
 * Decides which container runs which signer. A container's number selects its volumes, so a signer
 * keeps its number when others come and go.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { MusigError, present } from '../../base/errors.js'
import { isSameAddress } from '../../node/process/validate-advertised-addresses.js'
import type { ContainerNumbers, SignerAddress } from './write-manifest-and-secrets.js'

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
