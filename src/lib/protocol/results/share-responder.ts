/** Responds to requests for shares and leaves (protocol/results.md, *Responding*). */
import type { ResultMessageOf } from '../model/result-messages.js'
import { leavesOf } from './fact-tree.js'
import type { LookupJob } from './lookup-queue.js'
import { resultsDigest } from './proof.js'
import { type ResultContext, standsByResults } from './result-context.js'
import type { NodeAddress } from './result-host.js'
import { certifiedTree, requestId, subjectName } from './subjects.js'

/** Returns the job that responds to a request for a share, or declines the request at once. */
export function shareJob(
  ctx: ResultContext,
  from: NodeAddress,
  { type: requestType, epoch, subjects }: ResultMessageOf<'result-request' | 'link-result-request'>,
): LookupJob | undefined {
  const { host, manifest } = ctx
  const request = requestId(epoch, subjects)
  const type = requestType === 'result-request' ? 'result-share' : 'link-result-share'
  const decline = () => host.send(from, { type, request, summaries: [], signature: null })
  if (epoch !== manifest.epoch || subjects.length === 0 || !standsByResults(ctx)) {
    decline()
    return undefined
  }
  return {
    name: request,
    subjects,
    finish(summaries) {
      if (summaries.length < subjects.length || !standsByResults(ctx)) return decline()
      const digest = resultsDigest(manifest, epoch, certifiedTree(subjects, summaries).hash)
      const respond = (signature: Uint8Array) => {
        if (!ctx.isClosed) host.send(from, { type, request, summaries, signature })
      }
      if (type === 'result-share') host.sign(digest, respond)
      else if (host.link) respond(host.link.sign(digest))
      else decline()
    },
  }
}

/** Returns the job that responds to a request for the leaves of a subject. */
export function leavesJob(
  ctx: ResultContext,
  from: NodeAddress,
  { subject }: ResultMessageOf<'leaves-request'>,
): LookupJob {
  return {
    name: subjectName(subject),
    subjects: [subject],
    finish([summary]) {
      const subtree = summary && standsByResults(ctx) ? ctx.host.subtreeOf(subject) : 'never'
      if (typeof subtree === 'string') return
      const { tree, writes } = subtree
      ctx.host.send(from, {
        type: 'leaves',
        subject,
        leaves: writes ? [] : leavesOf(tree),
        writes: [...(writes ?? [])],
      })
    },
  }
}
