/** `musig access list`: lists the holders of API tokens, and the admitted peers. */

import { listOf } from '../../lib/base/normalize-user-input.js'
import { timeText } from '../../lib/base/time.js'
import { readAccess } from '../../lib/node/api/access/token-file.js'
import type { Quota } from '../../lib/node/api/admission/quotas.js'
import { accessFileFlag } from '../../lib/tools/cli/access-flags.js'
import { clusterFlag } from '../../lib/tools/cli/base-command.js'
import { AccessCommand } from '../../lib/tools/cluster/members/access-command.js'
import { describeLapses } from '../../lib/tools/cluster/members/cluster-lists.js'
import {
  type ClusterEntries,
  describeClusterEntries,
  findEndedTokens,
  rightsOf,
  type TokenRights,
  type Use,
} from '../../lib/tools/cluster/members/describe-entries.js'
import type { ClusterLocation } from '../../lib/tools/cluster/open-cluster-client.js'

const SHOWN_ID_DIGITS = 8
const SHOWN_REVOKED = 20

const describe = ({ bytes, workMs }: Quota) => `${bytes || 'any'} bytes, ${workMs || 'any'} ms`
const roleOf = ({ role, readOnly }: TokenRights) => (readOnly ? `${role}, read-only` : role)
const useText = ([latest]: readonly Use[]) => (latest ? `${timeText(latest.atMs)}, says ${latest.signer}` : 'none')

export default class AccessList extends AccessCommand {
  static override summary = 'List the tokens and the admitted peers, with their owners, rights and last use.'
  static override description =
    'With --cluster, this asks all signers, and needs a token with the role “operate”. With both --file and --cluster, it names the file’s tokens whose founders have left, even if the signers have not been upgraded. See docs/operating/network.md.'
  static override examples = [
    '<%= config.bin %> access list --cluster bank',
    '<%= config.bin %> access list --file access.json',
  ]
  static override flags = { ...accessFileFlag, ...clusterFlag }

  async run(): Promise<object> {
    const { flags } = await this.parse(AccessList)
    const location = this.remoteCluster(flags)
    if (!location || flags.file !== undefined) return this.#listFile(flags.file ?? 'access.json', location)
    const entries = await describeClusterEntries(location)
    this.#showCluster(entries)
    return { cluster: flags.cluster, ...entries }
  }

  async #listFile(file: string, location: ClusterLocation | undefined): Promise<object> {
    const { tokens: known, peers } = readAccess(file)
    const tokens = known.map(rightsOf)
    const ended = location && (await findEndedTokens(location, file, known))
    if (tokens.length === 0) this.log(`There are no tokens in ${file}; create one with: musig access add NAME`)
    else
      this.table(
        ['name', 'role', 'per second', 'web pages'],
        tokens.map((token) => [token.name, roleOf(token), token.perSecond || 'any', token.origins.join(' ')]),
      )
    this.#showQuotas(tokens)
    if (peers.length > 0)
      this.table(
        ['peer', 'key'],
        peers.map(({ name, key }) => [name, key]),
      )
    if (ended)
      this.log(
        ended.length === 0
          ? 'No token of this file belongs to a founder whose key has left.'
          : `An upgraded signer refuses ${listOf(ended)}, because the founder’s key has left. If one is still needed, issue a token with another name.`,
      )
    return { file, tokens, peers, ...(ended && { ended }) }
  }

  #showCluster({ tokens, peers, revoked, recordedSince, silent }: ClusterEntries): void {
    const cellsOf = ({ owner, name, id }: ClusterEntries['revoked'][number]) => [
      owner ?? 'nobody',
      name,
      id.slice(0, SHOWN_ID_DIGITS),
    ]
    const entries = [...tokens, ...peers]
    this.table(
      ['owner', 'name', 'id', 'role', 'last use'],
      entries.map((entry) => [...cellsOf(entry), 'role' in entry ? roleOf(entry) : 'peer', useText(entry.lastUse)]),
    )
    const ofPages = tokens.filter(({ origins }) => origins.length > 0)
    if (ofPages.length > 0)
      this.table(
        ['token', 'web pages'],
        ofPages.map(({ name, origins }) => [name, origins.join(' ')]),
      )
    const latest = revoked
      .toSorted((a, b) => (b.lastUse[0]?.atMs ?? 0) - (a.lastUse[0]?.atMs ?? 0))
      .slice(0, SHOWN_REVOKED)
    if (latest.length > 0)
      this.table(
        ['revoked by', 'name', 'id', 'last use'],
        latest.map((entry) => [...cellsOf(entry), useText(entry.lastUse)]),
      )
    if (revoked.length > latest.length)
      this.log(`--json also lists ${revoked.length - latest.length} more revoked entries.`)
    const inFiles = entries.filter(({ inFilesOf }) => inFilesOf.length > 0)
    for (const signers of new Set(inFiles.map(({ inFilesOf }) => listOf(inFilesOf)))) {
      const names = inFiles.filter(({ inFilesOf }) => listOf(inFilesOf) === signers).map(({ name }) => name)
      this.log(`In the access files of ${signers}, by their own report: ${listOf(names)}`)
    }
    const [shortest] = recordedSince
    this.log(
      `Each last use is one signer’s own report, which nothing proves. --json has those of all signers, and the limits.${shortest ? ` The shortest record, that of ${shortest.signer}, begins at ${timeText(shortest.atMs)}.` : ''}`,
    )
    if (silent.length > 0) this.warn(`these signers have reported nothing: ${describeLapses(silent)}`)
  }

  #showQuotas(tokens: readonly TokenRights[]): void {
    const rows = tokens.flatMap(({ name, quotas }) =>
      quotas ? [[name, describe(quotas.account), describe(quotas.guests)]] : [],
    )
    if (rows.length > 0) this.table(['quota per second', 'each account', 'all guests'], rows)
  }
}
