/**
 * The disk under a store. A path lies on the system's disk unless a simulation has mounted a
 * virtual one there, so the path of its folder is all that a part of a store needs to know.
 */
import fs from 'node:fs'
import { type Clock, systemClock } from './clock.js'

export interface Disk {
  fs: typeof fs
  /** The clock of the machine that has the disk. */
  clock: Clock
  /** Creates a stand-in for a LevelDB database. The system's disk has none. */
  newDatabase?<Database>(path: string, encoding: 'view' | 'utf8'): Database
}

const SYSTEM_DISK: Disk = { fs, clock: systemClock }
const mounted = new Map<string, Disk>()

/** Puts a folder and all paths below it on another disk. Returns a function that undoes this. */
export function mount(folder: string, disk: Disk): () => void {
  mounted.set(`${folder}/`, disk)
  return () => void mounted.delete(`${folder}/`)
}

export function diskOf(path: string): Disk {
  for (const [prefix, disk] of mounted) if (`${path}/`.startsWith(prefix)) return disk
  return SYSTEM_DISK
}

/** Returns a function of `node:fs` that acts on the disk of its first argument. */
function byPath<F>(select: (of: typeof fs) => F): F {
  return ((path: string, ...rest: unknown[]) =>
    (select(diskOf(path).fs) as (...all: unknown[]) => unknown)(path, ...rest)) as F
}

export const existsSync = byPath((of) => of.existsSync)
export const mkdirSync = byPath((of) => of.mkdirSync)
export const readdirSync = byPath((of) => of.readdirSync)
export const readFileSync = byPath((of) => of.readFileSync)
export const renameSync = byPath((of) => of.renameSync)
export const rmSync = byPath((of) => of.rmSync)
export const statSync = byPath((of) => of.statSync)
export const writeFileSync = byPath((of) => of.writeFileSync)
export const readdir = byPath((of) => of.promises.readdir)
export const readFile = byPath((of) => of.promises.readFile)
export const rename = byPath((of) => of.promises.rename)
export const rm = byPath((of) => of.promises.rm)
export const stat = byPath((of) => of.promises.stat)
