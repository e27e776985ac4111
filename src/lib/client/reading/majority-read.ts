/**
 * Performs a read that tolerates Byzantine signers without a proof. Queries signers until enough of
 * them have returned the same value that one of them is honest.
 */
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import { parseExactly } from '../../base/json-depth.js'
import { Unsupported } from '../../contract/capabilities.js'

/**
 * At first the client queries only as many signers as must agree. It queries the others after this
 * many milliseconds, or as soon as one of the first fails or disagrees.
 */
const OTHERS_AFTER_MS = 50
/**
 * The first and the longest pause between repeated reads while the signers disagree, in
 * milliseconds. Each pause divides the next one.
 */
const [FIRST_PAUSE_MS, MAX_PAUSE_MS] = [2, 32] as const

/** The optional settings of `readMajorityValue`. */
interface MajorityOptions<Endpoint> {
  /** How many signers must agree; by default, more than half of `endpoints`. */
  needed?: number
  /** Called with the signers that returned the result. */
  onAgreed?: (signers: readonly Endpoint[]) => void
}

/**
 * Returns the value on which a majority of signers agree. `readFrom` reads one signer's value
 * (undefined if there is none), and throws if it cannot do so in time.
 *
 * Throws `UNSUPPORTED` if the read failed because signers are too old, and otherwise the last error
 * of a signer, or `TIMED_OUT`.
 */
export async function readMajorityValue<Endpoint, Value>(
  endpoints: readonly Endpoint[],
  readFrom: (endpoint: Endpoint, timeoutMs: number) => Promise<Value>,
  timeoutMs: number,
  { needed = Math.floor(endpoints.length / 2) + 1, onAgreed }: MajorityOptions<Endpoint> = {},
): Promise<Value> {
  const toleratedFailures = endpoints.length - needed
  const start = performance.now()
  const end = start + timeoutMs
  /** Values are remembered by their hashes, because a Byzantine signer may send many large ones. */
  const signersByValue = new Map<string, Set<Endpoint>>()
  const finished = new AbortController()
  const others = new AbortController()
  let found: { text: string | undefined; signers: Endpoint[] } | undefined
  let failed = 0
  const tooOld: Unsupported[] = []
  let last: unknown

  const read = async (endpoint: Endpoint) => {
    for (
      let pauseMs: number = FIRST_PAUSE_MS;
      !finished.signal.aborted && performance.now() < end;
      pauseMs = Math.min(MAX_PAUSE_MS, 2 * pauseMs)
    ) {
      try {
        const value = await readFrom(endpoint, end - performance.now())
        const hash = value === undefined ? '' : sha256OfText(canonicalJson(value as Json))
        const agreeing = getOrAdd(signersByValue, hash, () => new Set()).add(endpoint)
        if (agreeing.size >= needed) found ??= { text: JSON.stringify(value), signers: [...agreeing] }
        if (found) return finished.abort()
        if (signersByValue.size > 1) others.abort()
      } catch (error) {
        if (error instanceof Unsupported) tooOld.push(error)
        else if (!found) last = error
        others.abort()
        if (++failed > toleratedFailures) finished.abort()
        return
      }
      // All signers are asked again at the same moments, so that a changing value can match.
      await pause(pauseMs - ((performance.now() - start) % pauseMs), finished.signal)
    }
  }
  const readLater = async (endpoint: Endpoint) => {
    await pause(OTHERS_AFTER_MS, AbortSignal.any([others.signal, finished.signal]))
    await read(endpoint)
  }
  const all = endpoints.map((endpoint, i) => (i < needed ? read(endpoint) : readLater(endpoint)))
  // Once the outcome is settled, do not wait for the remaining responses.
  await Promise.race([
    Promise.all(all),
    new Promise((resolve) => finished.signal.addEventListener('abort', resolve, { once: true })),
  ])
  finished.abort()
  if (found) {
    onAgreed?.(found.signers)
    // The text is parsed again, because JSON such as `1e999` matches another value.
    return found.text === undefined ? (undefined as Value) : parseExactly(found.text)
  }
  const otherFailure = last instanceof Error ? ` (another signer failed: ${last.message})` : ''
  if (failed <= toleratedFailures)
    throw new MusigError(
      'TIMED_OUT',
      `fewer than ${needed} of ${endpoints.length} signers returned the same value within ${Math.round(timeoutMs)} ms${otherFailure}`,
    )
  const [unsupported] = tooOld
  if (!unsupported || failed - tooOld.length > toleratedFailures) throw last
  const consequence = `${needed} of ${endpoints.length} signers must give the same value${otherFailure}`
  const nodes = tooOld.flatMap((error) => error.nodes).sort()
  throw new Unsupported(unsupported.capability, nodes, endpoints.length > 1 ? consequence : undefined)
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve()
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    signal.addEventListener('abort', end)
  })
}
