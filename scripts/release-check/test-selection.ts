/** Selects the long test files of a release check, because all of them do not fit in its time. */
import type { TestFile } from '../test-runner/find-test-files.mjs'

/** Groups of slow files that test one thing in several ways. A check runs one file of each. */
export const ALTERNATIVES: readonly RegExp[] = [
  // A process is killed at every step of a batch, of a reconfiguration, or of a recovery.
  /^test\/cluster\/crash(-conflicts-\w+)?\.long/,
  /^test\/cluster\/crash-(eviction|reconfiguration)-/,
  /^test\/cluster\/orphan-/,
  // The sweeps run the same attack strategies.
  /^test\/cluster\/(byzantine|provoke|split)\.long/,
  // The chaos runs have similar faults and load.
  /^test\/cluster\/(busy|paused|two-thousand|local\/inject-network-faults)\.long/,
  // These search the same seeds every time, and shorter versions run in CI.
  /^test\/simulator\/(epoch-crashes|planted-search|swarm)\.long/,
]

/**
 * Returns the runs of the release tier, and the names of the files that are left out. Successive
 * versions take successive files of each group.
 */
export function selectTests(files: readonly TestFile[], version: string): { selected: TestFile[]; omitted: string[] } {
  const turn = (version.match(/\d+/g) ?? []).reduce((sum, part) => sum + Number(part), 0)
  const outsideCi = files.filter(({ tier }) => tier === 'release')
  const omitted = ALTERNATIVES.flatMap((pattern) => {
    const group = outsideCi.map(({ name }) => name).filter((name) => pattern.test(name))
    return group.filter((_, i) => i !== turn % group.length)
  })
  return { selected: outsideCi.filter(({ name }) => !omitted.includes(name)), omitted }
}
