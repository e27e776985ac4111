/** Compares each quantity of a soak test between the thirds of the run. */
import { getOrAdd } from '../../../src/lib/base/collections.js'

export interface Measurement {
  name: string
  /** NaN if the measurement failed. A third with only failures does not count as level. */
  value: number
  /** An increase of at most this much is not growth. */
  noise: number
  /** Compares the lowest values instead of the peaks, which for a heap are mostly garbage. */
  isLowest?: boolean
  /** For a quantity that grows by design until it is reset: the value that it must not exceed. */
  limit?: number
}

export interface GrowthRow {
  name: string
  /** The value of the worst signer in each third. */
  thirds: number[]
  isLevel: boolean
}

const MAX_GROWTH = 1.1

export class Growth {
  /** For each quantity and third, the value of each signer. */
  readonly #quantities = new Map<string, Measurement & { values: Map<number, number>[] }>()

  constructor(private readonly thirdMs: number) {}

  add(atMs: number, signer: number, measurements: readonly Measurement[]): void {
    for (const one of measurements) {
      const { values } = getOrAdd(this.#quantities, one.name, () => ({
        ...one,
        values: [new Map(), new Map(), new Map()],
      }))
      const third = values[Math.floor(atMs / this.thirdMs)]
      const known = [one.value, third?.get(signer) ?? Number.NaN].filter(Number.isFinite)
      third?.set(signer, known.length === 0 ? Number.NaN : (one.isLowest ? Math.min : Math.max)(...known))
    }
  }

  /** Growth takes two increases, because warming up or serving a snapshot causes one. */
  rows(): GrowthRow[] {
    return [...this.#quantities.values()].map(({ name, noise, limit = 0, values }) => {
      const thirds = values.map((bySigner) => Math.max(0, ...bySigner.values()))
      const [first = 0, middle = 0, last = 0] = thirds
      const rises = (from: number, to: number) => to > Math.max(MAX_GROWTH * from, from + noise)
      const grows = limit > 0 ? Math.max(...thirds) > limit : rises(first, middle) && rises(middle, last)
      return { name, thirds, isLevel: !grows && thirds.every(Number.isFinite) }
    })
  }
}

export function tableOf(rows: readonly GrowthRow[], minutes: number): string {
  const line = (name: string, cells: string[]) => name.padEnd(32) + cells.map((cell) => cell.padStart(12)).join('')
  const ends = [1, 2, 3].map((third) => ((third * minutes) / 3).toFixed(1))
  const lines = rows.map(({ name, thirds, isLevel }) =>
    line(name, [...thirds.map((value) => value.toFixed(1)), isLevel ? 'ok' : 'NOT LEVEL']),
  )
  return [line('third that ends at minute', ends), ...lines].join('\n')
}
