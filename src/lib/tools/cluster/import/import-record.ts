/** What is recorded about one import (reference/files.md). */
import { randomBytes } from 'node:crypto'
import type { Id } from '../../../base/bytes.js'
import type { Fingerprint } from './row-fingerprints.js'

/** The flag with which an import went on although it repeats another. */
export type RepeatFlag = 'again' | 'only-new'

export interface ImportRecord {
  id: string
  /** The records are numbered in the order in which their imports began, whatever the clock did. */
  number: number
  /** The number that the next import had when this one last refused an input, or else its own. */
  lastUse: number
  /** The id of the first import of its *series*: the imports that continue or repeat one another. */
  series: string
  /** The name of the input in messages. */
  name: string
  startedAt: string
  flag?: RepeatFlag | undefined
  /** The application's `dataVersion` when the import began, or when the one began that it continues. */
  dataVersion?: number | undefined
  /** The number of rows that it has to send, or a lower bound. */
  size: number
  /** The first rows of its input. They stand for its rows until it has sent one. */
  firstRows: Fingerprint[]
  /** How many rows have taken effect. The last ones are in `latest`, and the others in a file. */
  applied: number
  latest: Fingerprint[]
  /** Set if the import may have applied more or fewer rows than are recorded. */
  isInexact?: boolean | undefined
  /** The ids of the uncertain rows that turned out to be applied. The file of `--rest` may still have them. */
  foundIds?: Id[] | undefined
  /** The file of `--rest`, which then has the progress. */
  rest?: RestFile | undefined
  /** That file, once a later import may have applied its rows. */
  formerRest?: RestFile | undefined
  /** The public key of the sender. */
  sender: string
  /** How many of the first rows have had their turn, and the digest of these rows. */
  count: number
  digest: string
  /** The keys of the rows up to the last one that was sent, which `digest` does not cover. */
  keys?: { count: number; digest: string } | undefined
  open: OpenRow[]
  /** How many rows were declined or rejected, and the numbers of the first ones. */
  unsuccessful: { count: number; lines: number[] }
  isFinished: boolean
}

export interface RestFile {
  path: string
  /** Its number of rows at the end of the import, and the digest of its bytes. */
  left?: number | undefined
  digest?: string | undefined
}

/** A row that has had its turn, but has no outcome. */
export interface OpenRow {
  turn: number
  line: number
  /** The digest of the rows before it. */
  before: string
  /** The transaction that may have been executed, as JSON. Without one, the row has had no effect. */
  transaction?: unknown
  /** Present if this import has signed the transaction, and must record its effect. */
  fingerprint?: Fingerprint | undefined
  /** The id of the row's last transaction, if that has expired without being executed. */
  voidId?: Id | undefined
}

export type UncertainRow = OpenRow & { fingerprint: Fingerprint }

/** Returns the rows of which nobody knows yet whether they took effect. */
export function uncertainRowsOf({ open }: ImportRecord): UncertainRow[] {
  return open.filter((row): row is UncertainRow => row.transaction !== undefined && row.fingerprint !== undefined)
}

export function addApplied(record: ImportRecord, fingerprint: Fingerprint): void {
  record.applied++
  record.latest.push(fingerprint)
}

/** Returns the record of an import that has sent nothing yet. */
export function newRecord(number: number, name: string, sender: string): ImportRecord {
  const id = randomBytes(8).toString('hex')
  return {
    id,
    number,
    lastUse: number,
    series: id,
    name,
    startedAt: new Date().toISOString(),
    size: 0,
    firstRows: [],
    applied: 0,
    latest: [],
    sender,
    count: 0,
    digest: '',
    open: [],
    unsuccessful: { count: 0, lines: [] },
    isFinished: false,
  }
}
