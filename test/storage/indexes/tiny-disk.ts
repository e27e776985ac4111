/** Scratch space in memory whose caches are so small that almost every use of a key needs a file. */
import { type ScratchFile, ScratchSpace } from '../../../src/lib/storage/indexes/scratch-space.js'

export class TinyScratch {
  reads = 0
  writes = 0
  isDiskFull = false
  readonly space: ScratchSpace

  constructor(cachedPages = 1, cachedKeys = 2, secret = Uint32Array.of(1, 2)) {
    this.space = new ScratchSpace({ newFile: () => this.#newFile(), secret, cachedPages, cachedKeys })
  }

  #newFile(): ScratchFile {
    let content = new Uint8Array()
    return {
      read: (position, bytes) => {
        this.reads++
        bytes.fill(0).set(content.subarray(position, position + bytes.length))
      },
      write: (position, bytes) => {
        if (this.isDiskFull) return false
        this.writes++
        if (position + bytes.length > content.length) {
          const larger = new Uint8Array(2 * (position + bytes.length))
          larger.set(content)
          content = larger
        }
        content.set(bytes, position)
        return true
      },
    }
  }
}
