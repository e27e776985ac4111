/**
 * A web worker that verifies certificates and proofs of receipts in the browser, using only the
 * manifest, so that the result does not depend on a verdict from the server or a signer.
 */
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { getOrAdd } from '../../base/collections.js'
import {
  loadManifest,
  type ProvedManifest,
  verifyCertificate,
  verifyProof,
} from '../../inspect/public/offline-verification.js'

/** The fields of a transaction that its page shows, and that a proof covers. */
type ShownResult = { txId: string; batchId: string | null; index: number | null; position: Json; receipt: Json }

/** What a page wants verified: the certificate of a batch, or the result that it shows. */
type Check = { batchId: string } | { shown: ShownResult }

interface Verdict {
  tone: 'good' | 'warn' | 'bad'
  text: string
}

/** The part of the browser's worker scope that this file uses. */
interface WorkerScope {
  onmessage: ((event: { data: { number: number; check: Check } }) => void) | null
  postMessage(verdict: Verdict & { number: number }): void
}

const scope = globalThis as unknown as WorkerScope
const manifests = new Map<number, Promise<ProvedManifest>>()

async function read(path: string): Promise<unknown> {
  // The path is relative, because the browser has its cookie only for the folder of this script.
  const response = await fetch(`.${path}`)
  if (response.ok) return response.json()
  const page = await response.text()
  const isJson = response.headers.get('content-type') === 'application/json'
  throw new Error(
    isJson ? JSON.parse(page).error.message : `the explorer responded to ${path} with HTTP ${response.status}`,
  )
}

function manifestOf(epoch: number): Promise<ProvedManifest> {
  return getOrAdd(manifests, epoch, () => read(`/manifest/${epoch}`).then((json) => loadManifest(json)))
}

async function checkCertificate(batchId: string): Promise<Verdict> {
  try {
    const certificate = (await read(`/certificate/${batchId}`)) as { certificate: { epoch: number } }
    const manifest = await manifestOf(certificate.certificate.epoch)
    const verdict = verifyCertificate(manifest, certificate)
    if (!verdict.valid) return { tone: 'bad', text: `✗ The certificate is invalid: ${verdict.reason}.` }
    if (verdict.batchId !== batchId) return { tone: 'bad', text: '✗ The certificate is of another batch.' }
    return {
      tone: 'good',
      text: `✓ The batch was decided: ${verdict.signers.length} of ${manifest.n} signers signed its certificate (${verdict.path === 'fast' ? verdict.fastQuorum : verdict.quorum} are needed). A certificate does not cover positions or receipts.`,
    }
  } catch (error) {
    return { tone: 'bad', text: `✗ The certificate could not be checked: ${messageOf(error)}.` }
  }
}

async function checkReceipt(shown: ShownResult): Promise<Verdict> {
  let file: unknown
  try {
    file = await read(`/proof/${shown.txId}`)
  } catch (error) {
    return { tone: 'warn', text: `The position and the receipt are not verified in this browser: ${messageOf(error)}.` }
  }
  try {
    const verdict = verifyProof(await manifestOf(0), file)
    if (!verdict.valid) throw new Error(verdict.reason)
    if (verdict.type !== 'receipt') throw new Error('it is not the proof of a receipt')
    const { txId, batchId, index, position, receipt, signers, n, needed } = verdict
    const proved = { txId, batchId, index, position, receipt: receipt ?? shown.receipt }
    if (canonicalJson(proved) !== canonicalJson(shown)) throw new Error('it proves another result than this page shows')
    if (receipt === null)
      return {
        tone: 'warn',
        text: 'The receipt is not verified in this browser: no proof covers the receipt of a transaction without keys.',
      }
    return {
      tone: 'good',
      text: `✓ Position and receipt verified in this browser, using only the genesis manifest: ${signers.length} of ${n} signers signed them (a receipt needs only ${needed}).`,
    }
  } catch (error) {
    return { tone: 'bad', text: `✗ The proof of the receipt is invalid: ${messageOf(error)}.` }
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

scope.onmessage = async ({ data: { number, check } }) => {
  scope.postMessage({
    number,
    ...(await ('shown' in check ? checkReceipt(check.shown) : checkCertificate(check.batchId))),
  })
}
