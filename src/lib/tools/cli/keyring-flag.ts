import { Flags } from '@oclif/core'
import { normalized } from '../../base/normalize-user-input.js'
import { fileFlag, folderFlag } from './path-flags.js'

/** The flag `--keys`, for a keyring outside the state folder. */
export const keysFlag = {
  keys: folderFlag({ description: 'The folder of keys (default: the folder “keys” under --home).' }),
}

/** The region of new signers. */
export const regionFlag = Flags.custom<string>({
  parse: async (typed) => normalized(typed),
  default: '',
  helpValue: 'NAME',
})

/** The flag `--passphrase-file`. `readPassphrase` says what happens without it. */
export const passphraseFlag = {
  'passphrase-file': fileFlag({
    description:
      'A file (mode 0600) whose first line is the passphrase (default: the passphrase that was generated for the key, or a prompt).',
    env: 'MUSIG_PASSPHRASE_FILE',
  }),
}
