/** Loads the manifests that the nodes of a process use. */
import { loadManifest, type Manifest } from '../../protocol/model/manifest.js'
import type { LoadedCrypto } from '../../system/crypto/load-crypto.js'
import { readJsonFile } from './config-files.js'

/** Loads each manifest file once, so that the signers of a process share the result. */
export class ManifestCache {
  readonly #crypto: LoadedCrypto
  readonly #loaded = new Map<string, Promise<Manifest>>()

  constructor(crypto: LoadedCrypto) {
    this.#crypto = crypto
  }

  load(path: string): Promise<Manifest> {
    const loaded = this.#loaded.get(path) ?? readJsonFile(path).then((json) => loadManifest(json, this.#crypto.bls))
    this.#loaded.set(path, loaded)
    return loaded
  }
}
