/** The flags with which `musig access` chooses between an access file and the operator's own list. */
import { Flags } from '@oclif/core'
import { clusterFlag } from './base-command.js'
import { keysFlag, passphraseFlag } from './keyring-flag.js'
import { fileFlag } from './path-flags.js'

/** The flags of a command that signs with the operator's key. */
export const ownListFlags = {
  ...clusterFlag,
  key: Flags.string({
    description: 'The name of your signer’s key, if the keyring has those of several signers.',
    helpValue: 'NAME',
  }),
  ...keysFlag,
  ...passphraseFlag,
}

export const accessFileFlag = {
  file: fileFlag({
    description:
      'Use this access file, which counts only at the nodes that read it (default: access.json, unless --cluster names a remote cluster).',
  }),
}
