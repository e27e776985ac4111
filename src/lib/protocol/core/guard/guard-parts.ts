/** Creates the parts that hold the guard's state, on which its rules for the signer draw. */
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LogSync } from '../sync/log-sync.js'
import { CertificateDigests } from './certificate-digests.js'
import { FinalityConditions } from './finality-conditions.js'
import { FinalityPolls } from './finality-polls.js'
import { FinalityReports } from './finality-reports.js'
import { Inquiries } from './inquiries.js'
import { LinkWaits } from './link-waits.js'
import { MissedBallots } from './missed-ballots.js'
import { Notices } from './notices.js'
import { Objections } from './objections.js'
import type { Rechecks } from './rechecks.js'
import { ReplacedCertificates } from './replaced-certificates.js'
import { Settlement } from './settlement.js'
import { UnevaluatedVotes } from './unevaluated-votes.js'

export class GuardParts {
  readonly notices: Notices
  readonly waits: LinkWaits
  readonly reports: FinalityReports
  readonly polls: FinalityPolls
  readonly unevaluated: UnevaluatedVotes
  readonly inquiries: Inquiries
  readonly conditions: FinalityConditions
  readonly objections: Objections
  readonly replaced: ReplacedCertificates
  readonly missedBallots: MissedBallots
  readonly digests: CertificateDigests
  readonly settlement: Settlement

  constructor(ctx: SignerContext, certificates: Certificates, logSync: LogSync, rechecks: Rechecks) {
    this.notices = new Notices(ctx, rechecks)
    this.waits = new LinkWaits(ctx, rechecks)
    this.reports = new FinalityReports(ctx)
    this.polls = new FinalityPolls(ctx, rechecks)
    this.unevaluated = new UnevaluatedVotes(ctx, certificates)
    this.inquiries = new Inquiries(ctx, certificates, this.unevaluated, rechecks)
    const { notices, waits, reports, polls, inquiries } = this
    this.conditions = new FinalityConditions(ctx, notices, waits, reports, polls, inquiries, logSync)
    this.objections = new Objections(ctx, certificates, notices, waits)
    this.replaced = new ReplacedCertificates(ctx)
    this.missedBallots = new MissedBallots(ctx, notices, reports)
    this.digests = new CertificateDigests(ctx)
    this.settlement = new Settlement(ctx, this.digests, logSync)
  }
}
