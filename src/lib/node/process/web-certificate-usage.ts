/** Reports the end of a node's web certificate, and a problem with its file, as limits. */
import type { LimitUsage } from '../../protocol/contract/status.js'
import { usageOf } from './capacity-limit-warnings.js'

export interface CertificateReport {
  /** The period of the certificate that browsers get, in Unix milliseconds. */
  validFromMs: number
  validToMs: number
  /** What is wrong with the file, apart from the end of the certificate that browsers get. */
  problem: string | undefined
}

export function certificateUsage({ validFromMs, validToMs, problem }: CertificateReport): LimitUsage[] {
  const [ageMs, lifetimeMs] = [Date.now() - validFromMs, validToMs - validFromMs]
  return [
    usageOf('web-certificate', ageMs / 1000, lifetimeMs / 1000, dateText(validToMs)),
    ...(problem === undefined ? [] : [usageOf('web-certificate-file', 1, 1, problem)]),
  ]
}

/** Formats a certificate's date, as in `2030-01-31 12:00 UTC`. */
export function dateText(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}
