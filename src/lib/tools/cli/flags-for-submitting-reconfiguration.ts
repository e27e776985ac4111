/**
 * The flags that choose where an operator's request goes: to a known cluster, or to the operator's
 * own signer.
 */
import { Flags } from '@oclif/core'
import { clusterFlag } from './base-command.js'
import { fileFlag } from './path-flags.js'

export const operatorTargetFlags = {
  ...clusterFlag,
  api: Flags.string({
    description: 'Use the API of your own signer on this machine, instead of the cluster that --cluster names.',
    helpValue: 'http://127.0.0.1:PORT',
  }),
  'token-file': fileFlag({
    description: 'With --api: the file (mode 0600) with the token that write requests need.',
    dependsOn: ['api'],
  }),
}
