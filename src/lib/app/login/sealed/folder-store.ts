/** Keeps each sealed value in a file. LevelDB would keep deleted values in its tables. */
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { access, lstat, mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { getOrAdd, inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { syncFolder } from '../../../system/fsync-folder.js'
import { makePrivateFolder, systemCode, writePrivateFile } from '../../../system/private-files.js'
import { createSerialQueue, type SerialQueue } from '../../../system/serial-queue.js'
import type { Envelope } from '../../client/sealed/sealer.js'
import { issuerOf } from '../../machine/keys.js'
import { isSealed, OWNER_FORM, type Owner, originOf, ownerOf, type Sealed } from '../../machine/sealed/references.js'
import { FolderLock } from './folder-lock.js'
import {
  ABANDONED_UPLOAD_MS,
  CHUNK_BYTES,
  HEAD_BYTES,
  type Head,
  MIN_CHARGED_BYTES,
  type SealedStore,
  type StoreLabel,
} from './store.js'

const FOLDERS = ['values', 'uploads', 'pseudonyms']
const FILES_AT_ONCE = 32
/** These cost a fraction of what a `FileHandle` does. */
const [openFile, readPart, closeFile] = [promisify(fs.open), promisify(fs.read), promisify(fs.close)]

/** Two objects for one folder would get in each other's way like two processes. */
const storesByFolder = new Map<string, FolderStore>()

/** Keeps a company's sealed values in a folder. The first process that uses the folder locks it until it ends. */
export function folderStore(folder: string): SealedStore {
  const path = resolve(folder)
  return getOrAdd(storesByFolder, path, () => new FolderStore(path))
}

class FolderStore implements SealedStore {
  /** Counted at the first question, and kept current from then on. */
  readonly #usage = new Map<string, number>()
  /** The changes for one issuer's owners take turns, so that a count or an erasure misses none. */
  readonly #turns = new Map<string, SerialQueue>()
  readonly #lock: FolderLock

  constructor(private readonly folder: string) {
    this.#lock = new FolderLock(folder)
  }

  async open(label: StoreLabel): Promise<StoreLabel> {
    await makePrivateFolder(this.folder)
    await this.#lock.hold()
    this.#usage.clear()
    for (const name of FOLDERS) await mkdir(this.#path(name)).catch(ignoring('EEXIST'))
    const file = this.#path('label.json')
    if (!fs.existsSync(file)) await writePrivateFile(file, JSON.stringify(label)).catch(ignoring('ALREADY_EXISTS'))
    for (const folder of [this.folder, dirname(this.folder)]) await syncFolder(folder).catch(ignoring('EACCES'))
    try {
      return JSON.parse((await readFile(file, 'utf8')).trim())
    } catch (cause) {
      throw new MusigError('STORE_FAILED', `cannot read ${file}; restore it from a backup`, { cause })
    }
  }

  relabel(label: StoreLabel): Promise<void> {
    return writePrivateFile(this.#path('label.json'), JSON.stringify(label), { replace: true })
  }

  put(sealed: Sealed, chunks: Envelope['chunks']): Promise<void> {
    const [owner, file] = [ownerOf(sealed), this.#fileOf(sealed)]
    return this.#upload(owner, chunks, async (upload) => {
      await this.#inTurn(issuerOf(owner), async () => {
        const [added, replaced] = await Promise.all([chargeOf(upload), chargeOf(file)])
        if (added === 0) throw new Error('the upload has been removed')
        await this.#makeFolderOf(owner)
        await rename(upload, file)
        this.#charge(owner, added - replaced)
      })
      await syncFolder(dirname(file))
    })
  }

  async heads(values: readonly Sealed[]): Promise<Map<Sealed, Head>> {
    const heads = new Map<Sealed, Head>()
    await forEachFile(values, async (sealed) => {
      const file = this.#fileOf(sealed)
      const start = await partOf(file, 0, HEAD_BYTES)
      const bytes = start?.length === HEAD_BYTES ? (await statOf(file))?.size : start?.length
      if (start && bytes !== undefined) heads.set(sealed, { bytes, start })
    })
    // The values on a volume that was unmounted must not look as if they had never been stored.
    if (heads.size < values.length && !(await statOf(this.#path('values'))))
      throw new MusigError('STORE_FAILED', `${this.#path('values')} is gone; mount its volume, or restore a backup`)
    return heads
  }

  async read(sealed: Sealed, offset: number): Promise<Uint8Array> {
    return (await partOf(this.#fileOf(sealed), offset, CHUNK_BYTES)) ?? new Uint8Array()
  }

  async delete(sealed: Sealed): Promise<void> {
    const file = this.#fileOf(sealed)
    await this.#inTurn(originOf(sealed), async () => {
      const bytes = await chargeOf(file)
      await rm(file, { force: true })
      this.#charge(ownerOf(sealed), -bytes)
    })
    await syncFolder(dirname(file)).catch(ignoring('ENOENT'))
  }

  erase(owner: Owner): Promise<void> {
    return this.#inTurn(issuerOf(owner), async () => {
      const folder = this.#folderOf(owner)
      for (const person of await this.#personsOf(owner)) {
        const link = this.#path('pseudonyms', person)
        // The person may have registered again.
        const linked = (await textOf(link)) ?? ''
        if (linked === owner || !OWNER_FORM.test(linked)) await rm(link, { force: true })
      }
      await syncFolder(this.#path('pseudonyms'))
      await this.#removeUploads(async (file) => file.startsWith(this.#path('uploads', `${nameOf(owner)}#`)))
      const bytes = await this.#countBytes([owner])
      await rm(folder, { recursive: true, force: true })
      this.#charge(owner, -bytes)
      this.#usage.delete(owner)
      await syncFolder(dirname(folder))
    })
  }

  async usage(name: string): Promise<number> {
    const isOwner = name.includes('@')
    const count = async () => {
      const owners = isOwner
        ? [name as Owner]
        : (await this.#ownersIn('values')).filter((one) => issuerOf(one) === name)
      const bytes = this.#usage.get(name) ?? (await this.#countBytes(owners))
      this.#usage.set(name, bytes)
      return bytes
    }
    return this.#usage.get(name) ?? this.#inTurn(isOwner ? issuerOf(name as Owner) : name, count)
  }

  async owners(): Promise<Owner[]> {
    // A backup of a running store can have a link without its way back, and no erasure would find that link.
    const persons = (await readdir(this.#path('pseudonyms'))).filter((name) => /^[0-9a-f]{64}$/.test(name))
    await forEachFile(persons, async (person) => {
      const read = () => textOf(this.#path('pseudonyms', person))
      const owner = ((await read()) ?? '') as Owner
      if (!OWNER_FORM.test(owner) || (await this.#personsOf(owner)).includes(person)) return
      await this.#inTurn(issuerOf(owner), async () => (await read()) === owner && this.#addWayBack(owner, person))
    })
    // It can also have an unfinished upload, and nothing else of its owner.
    return [...new Set([...(await this.#ownersIn('values')), ...(await this.#ownersIn('uploads'))])]
  }

  async valuesOf(owner: Owner): Promise<{ sealed: Sealed; storedAtMs: number; bytes: number }[]> {
    const names = (await readdir(this.#folderOf(owner)).catch(ignoring('ENOENT'))) ?? []
    const found: { sealed: Sealed; storedAtMs: number; bytes: number }[] = []
    await forEachFile(names.map((name) => `${owner}#${name}`).filter(isSealed), async (sealed) => {
      const file = await statOf(this.#fileOf(sealed))
      if (file) found.push({ sealed, storedAtMs: file.mtimeMs, bytes: file.size })
    })
    return found
  }

  link(person: string, proposed: Owner): Promise<Owner> {
    return this.#inTurn(issuerOf(proposed), async () => {
      const link = this.#path('pseudonyms', person)
      const known = (await textOf(link)) as Owner | undefined
      if (known !== undefined && !OWNER_FORM.test(known))
        throw new MusigError('STORE_FAILED', `${link} is damaged; restore it from a backup`)
      // The way back comes first, or a crash could leave a link that no erasure finds.
      await this.#addWayBack(known ?? proposed, person)
      if (known === undefined) await this.#write(proposed, link, proposed)
      return known ?? proposed
    })
  }

  removeAbandonedUploads(): Promise<void> {
    return this.#removeUploads(async (file) => Date.now() - ((await statOf(file))?.mtimeMs ?? 0) > ABANDONED_UPLOAD_MS)
  }

  async linkedAmong(accounts: readonly Owner[]): Promise<Owner[]> {
    const linked = new Set<Owner>()
    await forEachFile(accounts, async (account) => {
      for (const person of await this.#personsOf(account))
        if ((await textOf(this.#path('pseudonyms', person))) === account) linked.add(account)
    })
    return [...linked]
  }

  /** The label is another file in a folder that has taken this one's place. `rsync` into this folder keeps it. */
  async probe(): Promise<string> {
    const { dev, ino, ctimeMs } = await stat(this.#path('label.json'))
    await this.#lock.hold()
    for (const name of FOLDERS) await access(this.#path(name), fs.constants.W_OK)
    await this.#upload('probe', [new Uint8Array(MIN_CHARGED_BYTES)], (upload) => rm(upload))
    return `${dev} ${ino} ${ctimeMs}`
  }

  async #ownersIn(folder: 'values' | 'uploads'): Promise<Owner[]> {
    const names = (await readdir(this.#path(folder))).map((name) => name.replace(/#.*/, ''))
    const owners = names.map((name) => name.replace(/\+([a-z])/g, (_escape, letter: string) => letter.toUpperCase()))
    return owners.filter((owner): owner is Owner => OWNER_FORM.test(owner))
  }

  async #addWayBack(owner: Owner, person: string): Promise<void> {
    const persons = await this.#personsOf(owner)
    if (persons.includes(person)) return
    await this.#makeFolderOf(owner)
    await this.#write(owner, join(this.#folderOf(owner), 'person'), [...persons, person].join('\n'))
  }

  #write(owner: Owner, file: string, text: string): Promise<void> {
    const keep = (upload: string) => rename(upload, file).then(() => syncFolder(dirname(file)))
    return this.#upload(owner, [Buffer.from(text)], keep)
  }

  /** Several ids can have the same former user. */
  async #personsOf(owner: Owner): Promise<string[]> {
    return (await textOf(join(this.#folderOf(owner), 'person')))?.match(/[0-9a-f]{64}/g) ?? []
  }

  async #removeUploads(isUnwanted: (file: string) => Promise<boolean>): Promise<void> {
    for (const name of await readdir(this.#path('uploads'))) {
      const file = this.#path('uploads', name)
      if (await isUnwanted(file)) await rm(file, { force: true })
    }
  }

  /** Writes a durable temporary file, which `keep` moves into its place. */
  async #upload(
    owner: Owner | 'probe',
    chunks: Envelope['chunks'],
    keep: (upload: string) => Promise<void>,
  ): Promise<void> {
    const upload = this.#path('uploads', `${nameOf(owner)}#${randomBytes(8).toString('hex')}`)
    const handle = await open(upload, 'wx', 0o600)
    try {
      await writeFile(handle, chunks)
        .then(() => handle.sync())
        .finally(() => handle.close())
      await keep(upload)
    } catch (error) {
      await rm(upload, { force: true })
      throw error
    }
  }

  /** It creates no parents, so that nothing is stored in the place of a volume that was unmounted. */
  #makeFolderOf(owner: Owner): Promise<void> {
    return mkdir(this.#folderOf(owner), 0o700).then(() => syncFolder(this.#path('values')), ignoring('EEXIST'))
  }

  async #countBytes(owners: readonly Owner[]): Promise<number> {
    let sum = 0
    for (const owner of owners)
      for (const { bytes } of await this.valuesOf(owner)) sum += Math.max(bytes, MIN_CHARGED_BYTES)
    return sum
  }

  #charge(owner: Owner, bytes: number): void {
    for (const name of [owner, issuerOf(owner)]) {
      const used = this.#usage.get(name)
      if (used !== undefined) this.#usage.set(name, used + bytes)
    }
  }

  #inTurn<Result>(issuer: string, work: () => Promise<Result>): Promise<Result> {
    return getOrAdd(this.#turns, issuer, createSerialQueue)(work)
  }

  #fileOf(sealed: Sealed): string {
    return this.#path('values', nameOf(ownerOf(sealed)), sealed.slice(-64))
  }

  #folderOf(owner: Owner): string {
    return this.#path('values', nameOf(owner))
  }

  #path(...names: string[]): string {
    return join(this.folder, ...names)
  }
}

/** Some file systems take `Ann` and `ann` for one name. */
function nameOf(owner: string): string {
  return owner.replace(/[A-Z]/g, (capital) => `+${capital.toLowerCase()}`)
}

async function forEachFile<Name>(names: readonly Name[], visit: (name: Name) => Promise<void>): Promise<void> {
  for (const some of inChunks(names, FILES_AT_ONCE)) await Promise.all(some.map(visit))
}

/** A file that cannot be read looks empty, and so damaged. An error would hold up all values in its list. */
async function partOf(file: string, offset: number, bytes: number): Promise<Uint8Array | undefined> {
  try {
    const descriptor = await openFile(file, 'r')
    const part = Buffer.allocUnsafe(bytes)
    const { bytesRead } = await readPart(descriptor, part, 0, bytes, offset).finally(() => closeFile(descriptor))
    return part.subarray(0, bytesRead)
  } catch (error) {
    return systemCode(error) === 'ENOENT' ? undefined : new Uint8Array()
  }
}

async function chargeOf(file: string): Promise<number> {
  const found = await statOf(file)
  return found ? Math.max(found.size, MIN_CHARGED_BYTES) : 0
}

/** A broken link counts as a file, so that it can be replaced and deleted. */
function statOf(file: string): Promise<fs.Stats | undefined> {
  return stat(file).catch(() => lstat(file).catch(ignoring('ENOENT')))
}

async function textOf(file: string): Promise<string | undefined> {
  return (await readFile(file, 'utf8').catch(ignoring('ENOENT')))?.trim()
}

function ignoring(code: string): (error: unknown) => undefined {
  return (error) => {
    if (systemCode(error) !== code) throw error
  }
}
