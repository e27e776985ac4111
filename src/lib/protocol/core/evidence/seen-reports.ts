/** Finds two different arrival reports with one number (protocol/evidence.md, EVID-24). */
import { toHex } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import type { ReportStatement } from '../../model/arrival-report.js'
import type { Evidence } from '../../model/evidence.js'

type DoubleReport = Extract<Evidence, { type: 'double-report' }>

/** Remembers the digests of the latest reports of each signer in one epoch. */
export class SeenReports {
  readonly #bySigner = new Map<number, Map<string, DoubleReport['first']>>()

  constructor(private readonly reportsPerSigner: number) {}

  /** Adds a verified report. Returns evidence if another report had the same number. */
  add({ signer, run, sequence, content }: ReportStatement, signature: Uint8Array): DoubleReport | undefined {
    const reports = getOrAdd(this.#bySigner, signer, () => new Map())
    // The signature is copied, because it would keep the whole batch in memory.
    const report = { content, signature: new Uint8Array(signature) }
    const earlier = getOrAdd(reports, `${toHex(run)} ${sequence}`, () => report)
    dropOldest(reports, this.reportsPerSigner)
    if (earlier.content === content) return undefined
    const [first, second] = earlier.content < content ? [earlier, report] : [report, earlier]
    return { type: 'double-report', signer, run: new Uint8Array(run), sequence, first, second }
  }
}
