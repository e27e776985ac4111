import {
  LOCAL_TIMING,
  type Manifest,
  type ManifestContent,
  makeManifest,
  type SignerEntry,
} from '../src/lib/protocol/model/manifest.js'

/** The manifest of a test cluster with these signers. `other` overrides the defaults. */
export function testManifest(signers: SignerEntry[], other: Partial<ManifestContent> = {}): Manifest {
  return makeManifest({
    name: 'test',
    epoch: 0,
    tolerance: { a: 1, b: 2 },
    deltaMs: 0,
    machine: 'documents',
    test: true,
    tree: { strategy: 'random', fanout: 2 },
    window: 4,
    timing: LOCAL_TIMING,
    signers,
    ...other,
  })
}
