/**
 * A web worker that verifies the certificate of a batch in the browser, using only the manifest, so
 * that the result does not depend on a verdict from the server or a signer.
 */
import { loadManifest, verifyCertificate } from '../library/offline-verification.js'

/** The part of the browser's worker scope that this file uses. */
interface WorkerScope {
  onmessage: ((event: { data: string }) => void) | null
  postMessage(verdict: { valid: boolean; text: string }): void
}

const scope = globalThis as unknown as WorkerScope

async function read(path: string): Promise<unknown> {
  const response = await fetch(path)
  if (!response.ok) throw new Error(`the explorer responded to ${path} with HTTP ${response.status}`)
  return response.json()
}

/** Receives a batch id, and responds with the verdict on that batch's certificate. */
scope.onmessage = async ({ data: batchId }) => {
  try {
    const certificate = (await read(`/certificate/${batchId}`)) as { certificate: { epoch: number } }
    const manifest = loadManifest(await read(`/manifest/${certificate.certificate.epoch}`))
    const { valid, signers, quorum, reason } = verifyCertificate(manifest, certificate)
    const text = valid
      ? `✓ Certificate verified in this browser, using only the manifest: ${signers.length} of ${manifest.n} signers signed it (quorum ${quorum}).`
      : `✗ The certificate is invalid: ${reason}.`
    scope.postMessage({ valid, text })
  } catch (error) {
    scope.postMessage({ valid: false, text: `✗ The certificate could not be checked: ${String(error)}` })
  }
}
