/**
 * One member's list. Its content depends only on which statements it was given, and never on their
 * order, so signers that have exchanged their statements hold the same list (MEMBER-2).
 */
import { type Id, utf8 } from '../../base/bytes.js'
import { toCbor, toJson } from '../../base/codec.js'
import { sha256Id } from '../../base/hash.js'
import type { Entry } from './entries.js'
import {
  type Author,
  type ContentOf,
  LIST_LIMITS,
  listIdOf,
  rankOf,
  type Statement,
  statementCodec,
  subjectOf,
} from './statements.js'

/** The subjects that are no entries, and that a full list therefore never displaces. */
const SINGLE_SUBJECTS = ['addresses', 'successor', 'no-file'] as const
type SingleSubject = (typeof SINGLE_SUBJECTS)[number]

const isEntrySubject = (subject: string) => !SINGLE_SUBJECTS.includes(subject as SingleSubject)

export class MemberList {
  readonly id: Id
  readonly #held = new Map<string, { statement: Statement; hash: Id }>()
  #digest: Id | undefined

  constructor(readonly author: Author) {
    this.id = listIdOf(author)
  }

  /** Equal lists have equal digests. */
  get digest(): Id {
    this.#digest ??= sha256Id(
      utf8(
        Array.from(this.#held.values(), ({ hash }) => hash)
          .sort()
          .join(''),
      ),
    )
    return this.#digest
  }

  get statements(): Statement[] {
    return Array.from(this.#held.values(), ({ statement }) => statement)
  }

  /** The number of tokens and peers, including those that were removed. */
  get size(): number {
    return this.#held.size - SINGLE_SUBJECTS.filter((subject) => this.#held.has(subject)).length
  }

  /** The tokens and peers that were not removed. */
  get entries(): Entry[] {
    return this.statements.flatMap(({ content }): Entry[] =>
      content.type === 'token' ? [content.token] : content.type === 'peer' ? [content.peer] : [],
    )
  }

  statementOn(subject: string): Statement | undefined {
    return this.#held.get(subject)?.statement
  }

  get<T extends SingleSubject>(subject: T): ContentOf<T> | undefined {
    return this.statementOn(subject)?.content as ContentOf<T> | undefined
  }

  hasRemoved(id: Id): boolean {
    return this.statementOn(id)?.content.type === 'removal'
  }

  /** Whether a statement beats the one that the list holds on its subject. */
  isImprovedBy(statement: Statement): boolean {
    const held = this.#held.get(subjectOf(statement.content))
    if (!held) return true
    const lead = rankOf(statement.content) - rankOf(held.statement.content)
    return lead > 0 || (lead === 0 && hashOf(statement) < held.hash)
  }

  /** Adds statements whose signatures the caller has verified. */
  add(statements: Iterable<Statement>): void {
    for (const statement of statements) {
      if (!this.isImprovedBy(statement)) continue
      this.#held.set(subjectOf(statement.content), { statement, hash: hashOf(statement) })
      this.#digest = undefined
    }
    if (this.size <= LIST_LIMITS.entries) return
    // The smallest ids stay. An entry whose removal is dropped here can therefore never return.
    for (const subject of [...this.#held.keys()].filter(isEntrySubject).sort().slice(LIST_LIMITS.entries))
      this.#held.delete(subject)
  }

  toJson(): unknown[] {
    return this.statements.map((statement) => toJson(statementCodec, statement))
  }
}

function hashOf(statement: Statement): Id {
  return sha256Id(toCbor(statementCodec, statement))
}
