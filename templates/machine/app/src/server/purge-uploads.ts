/** Destroys the sealed values that were uploaded, but that no operation has ever stored. */
import type { Issuer } from 'musig-paxos/app/login'

const DAY_MS = 86_400_000
/** This is far longer than any operation can take to arrive. */
const KEPT_DAYS = 30

/** Purges now and then daily. A failure is logged, and the next run catches up. */
export function purgeUnusedUploads(issuer: Issuer): void {
  const purge = () =>
    issuer.sealed.purge({ olderThanMs: KEPT_DAYS * DAY_MS }).then(
      (count) => count > 0 && console.log(`Unused uploads destroyed: ${count}`),
      (error: Error) => console.error(`Unused uploads could not be purged today: ${error.message}`),
    )
  void purge()
  setInterval(purge, DAY_MS).unref()
}
