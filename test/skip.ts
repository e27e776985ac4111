/** Lets a test file report skipped tests, which the runner counts and shows. */

/** Notes `count` tests that cannot run here, and why. */
export function skipped(count: number, reason: string): void {
  process.stdout.write(`SKIPPED ${count}: ${reason}\n`)
}

/** The reason for skipping a test of public vectors. */
export const NO_VECTORS = 'the public BLS and key vectors are not in ../shared/vectors (see CONTRIBUTING.md)'
