/** Tells the operator what the audits of the store have found, which matters most after a restore. */
import type { Issuer } from 'musig-paxos/app/login'

/** The library logs each problem, but names only one of the accounts, and says nothing when all is well. */
export function logAudits(issuer: Issuer): void {
  let loggedAuditMs: number | null = null
  let hadProblems = false
  setInterval(() => {
    const { auditedAtMs, unlinkedAccounts, problems } = issuer.sealed.status()
    if (auditedAtMs !== loggedAuditMs) {
      console.log(`The store is audited. Accounts without a pseudonym: ${unlinkedAccounts.length}`)
      for (const account of unlinkedAccounts) console.log(`Without a pseudonym: ${account}`)
    }
    if (hadProblems && problems.length === 0) console.log('The sealed values have no problems any more.')
    loggedAuditMs = auditedAtMs
    hadProblems = problems.length > 0
  }, 5_000).unref()
}
