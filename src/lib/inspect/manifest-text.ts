/** Says in words what the signers of a cluster have agreed on. */
import { toHex } from '../base/bytes.js'
import { typedText } from '../base/typed.js'
import type { Manifest } from '../core/model/manifest.js'
import { boundsText } from './bounds-text.js'

/** The lines for people. */
export function manifestLines(manifest: Manifest): string[] {
  const { name, clusterId, epoch, n, quorum, machine, tree, timing, test } = manifest
  const trees = tree.strategy === 'regional' ? 'trees that follow the regions' : 'random trees'
  return [
    `“${name}”${epoch > 0 ? `, epoch ${epoch}` : ''}, cluster id ${clusterId}`,
    `${n} ${n === 1 ? 'signer' : 'signers'}, ${quorum} are a quorum`,
    boundsText(manifest),
    `They run the state machine ${machine}, in ${trees} with up to ${tree.fanout} children`,
    `Without progress for ${timing.recoveryTimeoutMs} ms another signer goes on with a batch`,
    ...(test ? ['It is a test cluster: liars and faults of links may be started in it'] : []),
  ]
}

/**
 * A warning if a name in the manifest is not as people type it, because then another file that
 * looks the same has another cluster id. Manifests that are made now have no such names.
 */
export function spellingWarning({ name, signers }: Manifest): string | undefined {
  const odd = [name, ...signers.flatMap((signer) => [signer.name, signer.region])].find((text) => !isTyped(text))
  return odd === undefined
    ? undefined
    : `“${odd}” has decomposed letters, outer spaces or invisible characters; a manifest that looks the same may have another cluster id`
}

function isTyped(text: string): boolean {
  try {
    return typedText(text, 'the name') === text
  } catch {
    return false
  }
}

/** The signers as rows: number, name, region, public key. */
export function signerRows({ signers }: Manifest): (string | number)[][] {
  return signers.map(({ name, region, publicKey }, index) => [index, name, region || '-', toHex(publicKey)])
}
