/** Lets a test file report skipped tests, which the runner counts and shows. */

/**
 * Notes `count` tests that cannot run here, and why. In CI, a `missingProgram` fails the file unless
 * it is optional, because a failed installation would otherwise switch its tests off unnoticed.
 */
export function skipped(count: number, reason: string, missingProgram?: string): void {
  const { CI, MUSIG_OPTIONAL_PROGRAMS = '' } = process.env
  if (CI && missingProgram !== undefined && !MUSIG_OPTIONAL_PROGRAMS.split(' ').includes(missingProgram))
    throw new Error(`${reason}. Install ${missingProgram}, or add it to MUSIG_OPTIONAL_PROGRAMS in .ci/run`)
  process.stdout.write(`SKIPPED ${count}: ${reason}\n`)
}

/** The reason for skipping a test of public vectors. */
export const NO_VECTORS = 'the public BLS and key vectors are not in ../shared/vectors (see CONTRIBUTING.md)'
