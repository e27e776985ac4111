/** Records when each token and peer was last used at this signer, also after it has been removed. */
import { join } from 'node:path'
import type { Id } from '../../base/bytes.js'
import { fromJson, id, list, object, toJson, uint } from '../../base/codec.js'
import type { MembersResponse } from '../../protocol/contract/members.js'
import { writePrivateFile } from '../../system/private-files.js'
import { readJsonFile } from '../process/config-files.js'

const FILE = 'last-use.json'
/** Beyond this many records, those of entries that no list mentions are forgotten, oldest first. */
const MAX_RECORDS = 16_384

const fileCodec = object({ sinceMs: uint(), uses: list(object({ id, atMs: uint() }), Number.MAX_SAFE_INTEGER) })

export class LastUse {
  #hasChanged: boolean

  private constructor(
    private readonly file: string,
    private readonly sinceMs: number,
    private readonly uses: Map<Id, number>,
  ) {
    this.#hasChanged = uses.size === 0
  }

  /** If the file is missing or damaged, the record begins now, and says so. */
  static async open(store: string): Promise<LastUse> {
    const file = join(store, FILE)
    const { sinceMs, uses } = await readJsonFile(file)
      .then((json) => fromJson(fileCodec, json, file))
      .catch(() => ({ sinceMs: Date.now(), uses: [] }))
    return new LastUse(file, sinceMs, new Map(uses.map(({ id, atMs }) => [id, atMs])))
  }

  record(id: Id): void {
    this.uses.set(id, Date.now())
    this.#hasChanged = true
  }

  get report(): Pick<MembersResponse, 'lastUseMs' | 'recordedSinceMs'> {
    return { lastUseMs: Object.fromEntries(this.uses), recordedSinceMs: this.sinceMs }
  }

  /** Records with `isListed` stay, so that no member can erase the traces of a token by using many others. */
  async save(isListed: (id: Id) => boolean): Promise<void> {
    if (!this.#hasChanged) return
    this.#hasChanged = false
    if (this.uses.size > MAX_RECORDS) {
      const unlisted = [...this.uses].filter(([id]) => !isListed(id)).sort(([, a], [, b]) => a - b)
      for (const [id] of unlisted.slice(0, this.uses.size - MAX_RECORDS)) this.uses.delete(id)
    }
    const uses = Array.from(this.uses, ([id, atMs]) => ({ id, atMs }))
    await writePrivateFile(this.file, JSON.stringify(toJson(fileCodec, { sinceMs: this.sinceMs, uses })), {
      replace: true,
    })
  }
}
