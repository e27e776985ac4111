/** Implements the forgeries that `protocol/attacks/forgery-catalog.ts` lists. */
import { randomBytes } from 'node:crypto'
import type { Server } from 'node:http'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { type ForgeryName, isForgery } from '../../../protocol/attacks/forgery-catalog.js'
import { type PackedResults, packResults, unpackResults } from '../../../protocol/contract/packed-results.js'
import type { KeyValue, ProvedBatch } from '../../../protocol/contract/proofs.js'
import { errorResponse } from '../../api/error-response.js'
import { type Document, type Forgery, ForgingProxy } from './forging-proxy.js'

/** The receipt of every forged result. */
export const FORGED_RECEIPT = { ok: true, result: 'forged' }
/** What a forgery adds to each number of a value, and to the epoch of a cursor. */
const FORGED_INCREASE = 1000

/**
 * Returns the server to which the API of a Byzantine signer must attach: one behind a forging proxy
 * if the signer's strategy is a forgery, and otherwise the server that clients reach.
 */
export function serverBehindForgery(server: Server, strategy: string): Server {
  return isForgery(strategy) ? new ForgingProxy(server, FORGERIES[strategy]()).inner : server
}

/** Creates a forgery of each kind, with a memory of its own. */
const FORGERIES: Readonly<Record<ForgeryName, () => Forgery>> = {
  'forge-receipt': () => {
    const disguise = disguises()
    return {
      response({ status, document }) {
        const forged = withResults(document, (result) => ({ ...result, receipt: FORGED_RECEIPT }))
        return { status, document: forged ? disguise(forged) : document }
      },
    }
  },

  'swap-receipt': () => {
    const seen: Document[] = []
    return {
      response({ status, document }) {
        const own = executedIn(document)
        if (own.length === 0) return { status, document }
        const isOther = (earlier: Document) => executedIn(earlier)[0]?.['txId'] !== own[0]?.['txId']
        // Two responses suffice to have one about another transaction.
        if (seen.length < 2 && seen.every(isOther)) seen.push(document)
        const other = seen.find(isOther)
        if (!other) return { status, document }
        const results = executedIn(other)
        const { batches, proof } = other
        const swapped = withResults(document, (_, i) => results[i % results.length] as Document)
        return { status, document: { ...swapped, ...('proof' in document && { batches, proof }) } }
      },
    }
  },

  'false-rejection': () => ({
    response({ status, document }, target) {
      const isSubmission = /^\/api\/transactions(\?|$)/.test(target)
      const reason = 'forged'
      const rejection = (txId: unknown) =>
        errorResponse(new MusigError('REJECTED', `the transaction was rejected: ${reason}`), undefined, { txId })
      if (isSubmission && document['status'] === 'executed') return rejection(document['txId'])
      const forged = withResults(document, ({ txId, phases }) => {
        const unknown = { batchId: null, position: {}, index: null, receipt: null, phases }
        return isSubmission ? rejection(txId).document : { txId, ...unknown, status: 'rejected', reason }
      })
      return { status, document: forged ? withoutProof(forged) : document }
    },
  }),

  'forge-value': () => {
    const disguise = disguises()
    return {
      response({ status, document }, target) {
        if (status !== 200 || !isRead(target)) return { status, document }
        if ('value' in document) return { status, document: { ...document, value: falseValue(document['value']) } }
        const values = (document['values'] as KeyValue[]).map((value) => ({
          ...value,
          text: JSON.stringify(falseValue(JSON.parse(value.text ?? 'null'))),
        }))
        return { status, document: disguise({ ...document, values }) }
      },
    }
  },

  'stale-value': () => {
    const first = new Map<string, Document>()
    return {
      response({ status, document }, target) {
        if (status !== 200 || !isRead(target)) return { status, document }
        const query = new URLSearchParams(target.slice(target.indexOf('?')))
        const read = JSON.stringify([query.get('path'), query.getAll('key'), query.has('prove')])
        return {
          status,
          document: { ...getOrAdd(first, read, () => document), executed: document['executed'], ageMs: 0 },
        }
      },
    }
  },

  'invent-transaction': () => {
    const disguise = disguises()
    return {
      message(honest) {
        const { reached: _reached, history: _history, ...result } = honest
        if ('txId' in honest)
          return [{ ...result, txId: randomBytes(32).toString('hex'), receipt: FORGED_RECEIPT }, honest]
        const batch = honest['batch'] as ProvedBatch | undefined
        return [batch ? disguise({ ...honest, batch: { ...batch, receipts: 2 * batch.receipts } }) : honest]
      },
    }
  },

  'forge-cursor': () => ({
    watermark: (honest) => honest.replace(/^\d+/, (epoch) => String(Number(epoch) + FORGED_INCREASE)),
  }),

  'long-session-token': () => {
    let turn = 0
    // Each token has 7 kB about four signers that do not exist, and the next one about four others.
    const ranges = Array.from({ length: 129 }, (_, i) => 1e12 + i).join('.')
    return {
      watermark(honest) {
        const skipped = Array<string>(64 + 4 * (turn++ % 8)).fill('0')
        return [honest.replace(/-$/, '-0'), ...skipped, ...Array(4).fill(ranges)].join('_')
      },
    }
  },
}

/**
 * Returns a function that hides a forgery in three ways in turn: it keeps the proof of the true
 * result, claims that no proof is available, or responds like a node that knows no proofs.
 */
function disguises(): (forged: Document) => Document {
  let turn = 0
  return (forged) => {
    if (!('proof' in forged)) return forged
    const unproved = { ...forged, ...('batches' in forged && { batches: [] }), proof: null, unproved: 'forged' }
    return [forged, unproved, withoutProof(forged)][turn++ % 3] as Document
  }
}

function withoutProof({ batches: _batches, proof: _proof, unproved: _unproved, ...rest }: Document): Document {
  return rest
}

function isRead(target: string): boolean {
  return /^\/api\/(query|values)\?/.test(target)
}

/** Returns a value of the same shape with greater numbers, or a text if it has no numbers. */
function falseValue(value: unknown): unknown {
  const changed = JSON.stringify(value, (_, item) => (typeof item === 'number' ? item + FORGED_INCREASE : item))
  return changed === JSON.stringify(value) ? 'forged' : JSON.parse(changed)
}

/** Returns the transaction results in a response: one result, a list, or a packed list. */
function resultsIn(document: Document): Document[] {
  if ('shared' in document) return unpackResults(document as unknown as PackedResults, 0) as Document[]
  return 'results' in document ? (document['results'] as Document[]) : [withoutProof(document)]
}

function isExecuted(result: Document): boolean {
  return 'txId' in result && result['status'] === 'executed'
}

function executedIn(document: Document): Document[] {
  return resultsIn(document).filter(isExecuted)
}

/** Replaces the executed results of a response. Returns undefined if it has none. */
function withResults(document: Document, forge: (result: Document, index: number) => object): Document | undefined {
  const honest = resultsIn(document)
  if (!honest.some(isExecuted)) return undefined
  const results = honest.map((result, i) => (isExecuted(result) ? forge(result, i) : result))
  if ('shared' in document) return { ...document, ...packResults(results) }
  return 'results' in document ? { ...document, results } : { ...document, ...results[0] }
}
