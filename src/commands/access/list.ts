/** `musig access list`: lists the holders of API tokens, and the admitted peers. */

import { readAccess } from '../../lib/node/api/access/token-file.js'
import { type Quota, quotasOf } from '../../lib/node/api/admission/quotas.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

const describe = ({ bytes, workMs }: Quota) => `${bytes || 'any'} bytes, ${workMs || 'any'} ms`

export default class AccessList extends MusigCommand {
  static override summary = 'List the holders of API tokens with their roles and limits, and the admitted peers.'
  static override description = 'See docs/operating/network.md.'
  static override examples = ['<%= config.bin %> access list --file access.json']
  static override flags = {
    file: fileFlag({ description: 'The signer’s access file.', default: 'access.json' }),
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(AccessList)
    const { tokens: known, peers } = readAccess(flags.file)
    const tokens = known.map((token) => {
      const { name, role, perSecond = 0, origins = [], readOnly } = token
      const hasQuotas = role === 'user' && !readOnly
      return {
        name,
        role,
        perSecond,
        origins,
        ...(readOnly && { readOnly }),
        ...(hasQuotas && { quotas: quotasOf(token) }),
      }
    })
    if (tokens.length === 0) this.log(`There are no tokens in ${flags.file}; create one with: musig access add NAME`)
    else
      this.table(
        ['name', 'role', 'per second', 'web pages'],
        tokens.map(({ name, role, perSecond, origins, readOnly }) => [
          name,
          readOnly ? `${role}, read-only` : role,
          perSecond || 'any',
          origins.join(' '),
        ]),
      )
    const quotaRows = tokens.flatMap(({ name, quotas }) =>
      quotas ? [[name, describe(quotas.account), describe(quotas.guests)]] : [],
    )
    if (quotaRows.length > 0) this.table(['quota per second', 'each account', 'all guests'], quotaRows)
    if (peers.length > 0)
      this.table(
        ['peer', 'key'],
        peers.map(({ name, key }) => [name, key]),
      )
    return { file: flags.file, tokens, peers }
  }
}
