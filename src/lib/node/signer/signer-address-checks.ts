/** Applies the address rules when a signer starts. */
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { linkUrl } from '../../system/address-validation.js'
import { checkAddressFile } from '../process/config-files.js'
import { checkListeners, type Listener } from '../process/validate-advertised-addresses.js'
import { FIRST_STORE_FILE } from '../storage/first-store.js'

/** The paths of a signer's files, and the sockets on which it will listen. */
export interface SignerAddresses {
  addresses: string
  store: string
  history: string
  api: Listener
  links: Listener | undefined
}

/**
 * Checks a signer's addresses file and listeners, and throws `BAD_INPUT` if they are invalid. A
 * signer that has run before only gets a warning, because it may have run with such a file, and
 * an upgrade must not stop a working cluster.
 */
export async function checkSignerAddresses(
  { addresses, store, history, api, links }: SignerAddresses,
  manifest: Manifest,
  warn: (message: string) => void,
): Promise<void> {
  try {
    await checkAddressFile(addresses, manifest, linkUrl)
    checkListeners(api, links)
  } catch (error) {
    const hasRun =
      existsSync(history) || (await readdir(store).catch(() => [])).some((name) => name !== FIRST_STORE_FILE)
    if (!hasRun || !(error instanceof MusigError)) throw error
    warn(error.message)
  }
}
