/** Decides which runs of the sweeps have the tolerance 1/3, and how large their clusters are. */
import { Dice } from './dice.js'

/** The cost of a run grows with n², so small clusters are drawn more often. */
export const ONE_THIRD_SIZES = [4, 4, 4, 4, 4, 4, 5, 5, 6, 7, 7, 10]
/** The sizes of the sweep `medium`. */
export const MEDIUM_SIZES = [8, 9, 11, 12, 13, 13, 14, 15, 16, 16]
/** The sizes of the sweep `large`: all from 17 to 31, and mostly 19 and 31. */
export const LARGE_SIZES = Array.from({ length: 15 }, (_, i) => [17 + i, 19, i % 2 === 0 ? 31 : 19]).flat()

/** Whether this seed has the tolerance 1/3 in the sweeps that draw the tolerance. */
export function drawsOneThird(seed: number): boolean {
  return new Dice(`tolerance/${seed}`).chance(1 / 3)
}

export function toleranceOf(isOneThird: boolean): string {
  return isOneThird ? '1/3' : '1/2'
}
