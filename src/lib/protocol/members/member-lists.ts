/** The lists of all members of a cluster, as one node or command knows them (protocol/members.md). */
import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes, type Id } from '../../base/bytes.js'
import { bytes, fromJson, list, object, rejectValue, toJson } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../model/manifest.js'
import { LIMITS } from '../model/protocol-limits.js'
import { MemberList } from './member-list.js'
import { type Author, isSignedBy, LIST_LIMITS, listIdOf, type Statement, statementCodec } from './statements.js'

/** A list's entries, and its statements on addresses, a successor and the access file. */
const MAX_STATEMENTS = LIST_LIMITS.entries + 3
/** How many statements are checked before other work gets a turn. */
const STATEMENTS_PER_TURN = 64

const storedCodec = list(
  object({ publicKey: bytes(48), linkKey: bytes(32), statements: list(statementCodec, MAX_STATEMENTS) }),
  2 * LIMITS.signers,
)

/** The digest of each list, by the list's id. */
export type ListDigests = Record<Id, Id>

export class MemberLists {
  readonly #lists = new Map<Id, MemberList>()
  /** Grows with every change. */
  version = 0

  constructor(
    readonly clusterId: Id,
    private readonly ed25519: Ed25519,
    private readonly takeTurn: () => Promise<unknown> = async () => {},
  ) {}

  /** Returns an author's list, which may be empty. */
  of(author: Author): MemberList {
    return getOrAdd(this.#lists, listIdOf(author), () => new MemberList(author))
  }

  get all(): MemberList[] {
    return [...this.#lists.values()]
  }

  /** The lists of the successors that the signers of a manifest have announced. Their entries do not count yet. */
  successorsIn({ signers }: Pick<Manifest, 'signers'>): MemberList[] {
    const successors = signers.flatMap((signer) => this.of(signer).get('successor') ?? [])
    // Nodes keep addresses by public key, so a list with a member's public key could override that member's.
    const isNew = (successor: Author) => !signers.some(({ publicKey }) => equalBytes(publicKey, successor.publicKey))
    return successors.filter(isNew).map((successor) => this.of(successor))
  }

  /** The lists that a signer keeps under a manifest. */
  keptIn(manifest: Pick<Manifest, 'signers'>): MemberList[] {
    return [...new Set([...manifest.signers.map((signer) => this.of(signer)), ...this.successorsIn(manifest)])]
  }

  digestsIn(manifest: Pick<Manifest, 'signers'>): ListDigests {
    return Object.fromEntries(this.keptIn(manifest).map(({ id, digest }) => [id, digest]))
  }

  /** Forgets the lists of keys that have left. */
  prune(manifest: Pick<Manifest, 'signers'>): void {
    const kept = new Set(this.keptIn(manifest))
    for (const list of this.all) if (!kept.has(list)) this.#lists.delete(list.id)
  }

  /** Adds statements whose signatures need no check. */
  add(author: Author, statements: readonly Statement[]): void {
    if (statements.length === 0) return
    const list = this.of(author)
    const before = list.digest
    list.add(statements)
    if (list.digest !== before) this.version++
  }

  /**
   * Adds statements that another node has sent as JSON. Stops at the first invalid one, so that
   * forgeries cost one verification, and returns false then.
   */
  async merge(author: Author, json: unknown): Promise<boolean> {
    if (!Array.isArray(json) || json.length > MAX_STATEMENTS) return false
    const verified: Statement[] = []
    try {
      for (const [index, item] of json.entries()) {
        if (index % STATEMENTS_PER_TURN === STATEMENTS_PER_TURN - 1) await this.takeTurn()
        const statement = fromJson(statementCodec, item, 'statement')
        if (!this.of(author).isImprovedBy(statement)) continue
        if (!isSignedBy(this.ed25519, this.clusterId, author, statement)) rejectValue('statement', 'wrong signature')
        verified.push(statement)
      }
      return true
    } catch (error) {
      if (error instanceof MusigError) return false
      throw error
    } finally {
      this.add(author, verified)
    }
  }

  toJson(): unknown {
    const lists = this.all.map(({ author: { publicKey, linkKey }, statements }) => ({ publicKey, linkKey, statements }))
    return toJson(
      storedCodec,
      lists.filter(({ statements }) => statements.length > 0),
    )
  }

  /** Adds what `toJson` has returned on this machine. Throws `BAD_ENCODING`. */
  restore(json: unknown, path: string): void {
    for (const { statements, ...author } of fromJson(storedCodec, json, path)) this.add(author, statements)
  }
}
