/** Runs jobs, such as test files, several at a time. */
import { availableParallelism } from 'node:os'

/** How many jobs run at once. More real clusters than cores would meet the product's own timeouts. */
const CONCURRENCY = availableParallelism()
/** The process priority of the extra lane, which uses the time while the other lanes wait. */
const EXTRA_LANE_PRIORITY = 5

/**
 * Runs the jobs in their order. An extra lane takes jobs that only compute from the end of the
 * list, and passes a lower process priority to `run`. The jobs that must run alone come last.
 * @template {{ alone: boolean, isCpuBound: boolean }} Job
 * @param {readonly Job[]} jobs
 * @param {(job: Job, priority: number | undefined) => Promise<void>} run
 */
export async function runInLanes(jobs, run) {
  const lane = async (
    /** @type {() => Job | undefined} */ next,
    /** @type {number | undefined} */ priority = undefined,
  ) => {
    for (let job = next(); job; job = next()) await run(job, priority)
  }
  const [shared, alone] = [jobs.filter((job) => !job.alone), jobs.filter((job) => job.alone)]
  await Promise.all([
    ...Array.from({ length: CONCURRENCY }, () => lane(() => shared.shift())),
    lane(() => (shared.at(-1)?.isCpuBound ? shared.pop() : undefined), EXTRA_LANE_PRIORITY),
  ])
  await lane(() => alone.shift())
}
