/** Seeded random choices. */
import { SeededRandom } from '../../src/lib/base/prng.js'

export class Dice extends SeededRandom {
  chance(share: number): boolean {
    return this.fraction() < share
  }

  shuffled<T>(items: Iterable<T>): T[] {
    const shuffled: T[] = []
    for (const item of items) shuffled.splice(this.upTo(shuffled.length), 0, item)
    return shuffled
  }
}
