/**
 * Looks up the subjects that other nodes' messages list. A lookup may wait for execution or read
 * from disk, so this queue bounds the memory and the time that such messages take, and lets their
 * senders take turns (protocol/results.md, *Limits*).
 */
import type { Subject, SubjectSummary } from '../model/result-messages.js'
import { RESULT_LIMITS } from './result-context.js'
import type { ResultHost } from './result-host.js'

/** The time that is charged for finishing a job, which takes a signature or a pairing. */
const JOB_MS = 1
/** The queue saves up its share of at most this much time. */
const BURST_MS = 200

/** The work for one message. */
export interface LookupJob {
  /** A job is dropped while its sender has another one with the same name. */
  name: string
  subjects: readonly Subject[]
  /**
   * Receives a summary for each subject, or null where the node will never have one. The list is
   * shorter than `subjects` if the job waited too long or the queue was full.
   */
  finish(summaries: (SubjectSummary | null)[]): void
}

interface QueuedJob extends LookupJob {
  summaries: (SubjectSummary | null)[]
  expiresAt: number
}

/** Runs lookup jobs within a fraction of the node's time. */
export class LookupQueue {
  /** The jobs by sender. The first sender has the next turn. */
  readonly #jobs = new Map<string, QueuedJob[]>()
  #size = 0
  #creditMs = 0
  #creditedAt = Number.NEGATIVE_INFINITY
  #timer: { at: number; cancel: () => void } | undefined
  #isRunning = false

  constructor(
    private readonly host: ResultHost,
    private readonly limits: { timeFraction: number; jobs: number; waitMs: number },
  ) {}

  add(sender: string, job: LookupJob): void {
    const jobs = this.#jobs.get(sender) ?? []
    if (jobs.some(({ name }) => name === job.name)) return
    if (jobs.length >= RESULT_LIMITS.jobsPerSender || this.#size >= this.limits.jobs) return job.finish([])
    jobs.push({ ...job, summaries: [], expiresAt: this.host.now() + this.limits.waitMs })
    this.#jobs.set(sender, jobs)
    this.#size++
    this.run()
  }

  /** Continues the waiting jobs as far as the subjects and the time allow. */
  run(): void {
    if (this.#isRunning || this.#size === 0) return
    this.#isRunning = true
    try {
      while (this.#giveEachSenderATurn());
    } finally {
      this.#isRunning = false
    }
    this.#scheduleRun()
  }

  clear(): void {
    this.#jobs.clear()
    this.#size = 0
    this.#timer?.cancel()
  }

  /** Finishes at most one job of each sender. Returns whether any job finished. */
  #giveEachSenderATurn(): boolean {
    let hasFinished = false
    for (const [sender, jobs] of [...this.#jobs]) {
      if (this.#size === 0 || !this.#hasCredit()) return false
      const at = jobs.findIndex((job) => this.#advance(job))
      const [job] = at < 0 ? [] : jobs.splice(at, 1)
      this.#jobs.delete(sender)
      if (jobs.length > 0) this.#jobs.set(sender, jobs)
      if (!job) continue
      this.#size--
      this.#creditMs -= JOB_MS
      hasFinished = true
      job.finish(job.summaries)
    }
    return hasFinished
  }

  /** Looks up a job's next subjects. Returns whether the job is complete or has expired. */
  #advance({ subjects, summaries, expiresAt }: QueuedJob): boolean {
    for (let subject = subjects[summaries.length]; subject; subject = subjects[summaries.length]) {
      const startedAt = this.host.now()
      const subtree = this.#hasCredit() ? (this.host.summaryOf?.(subject) ?? this.host.subtreeOf(subject)) : 'later'
      this.#creditMs -= this.host.now() - startedAt
      if (subtree === 'later') return startedAt >= expiresAt
      summaries.push(subtree === 'never' ? null : { size: subtree.size, digest: subtree.digest })
    }
    return true
  }

  #hasCredit(): boolean {
    const [now, { timeFraction }] = [this.host.now(), this.limits]
    this.#creditMs = Math.min(BURST_MS * timeFraction, this.#creditMs + (now - this.#creditedAt) * timeFraction)
    this.#creditedAt = now
    return this.#creditMs > 0
  }

  /** Sets a timer for when there is credit again, or else for when the first job expires. */
  #scheduleRun(): void {
    let at = Number.POSITIVE_INFINITY
    for (const [oldest] of this.#jobs.values()) at = Math.min(at, oldest?.expiresAt ?? at)
    if (this.#size > 0 && this.#creditMs <= 0)
      at = this.#creditedAt + (JOB_MS - this.#creditMs) / this.limits.timeFraction
    if (at >= (this.#timer?.at ?? Number.POSITIVE_INFINITY)) return
    this.#timer?.cancel()
    const cancel = this.host.setTimer(Math.max(1, at - this.host.now()), () => {
      this.#timer = undefined
      this.run()
    })
    this.#timer = { at, cancel }
  }
}
