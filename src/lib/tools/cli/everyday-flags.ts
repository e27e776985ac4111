/** What `-h` shows of a command or topic that has too much for one screen. */

const SIMULATION = ['n', 'txs', 'byzantine', 'attack', 'crashes', 'tolerance']

/**
 * The everyday flags of each command, most important first. A flag may be followed by a description
 * that is shorter than its own. Any other command lists its flags in their order, while they fit.
 */
export const EVERYDAY_FLAGS: Readonly<Record<string, readonly string[]>> = {
  'access:add': [
    'role What the token allows.',
    'file The access file.',
    'origin The origin of a page that may use the token.',
    'out Write the token to this file.',
    'peer Admit the peer with this key instead.',
  ],
  bench: ['count', 'machine', 'seconds', 'clients', 'rate', 'conflicts'],
  'cluster:up': [
    'count The number of signers (default: 7, or 4 with your file).',
    'keys Use the keys in this folder, and add the missing ones.',
    'tolerance The share of signers that may be Byzantine.',
    'machine The state machine: ledger (default), or your file.',
    'retention Discard history after this time, such as 1d.',
    'byzantine Make a signer faulty, as in 3:equivocate.',
    'pack Signers per process; 1 gives each its own.',
    'explorer Show the cluster in the browser.',
  ],
  deploy: [
    'out',
    'keys The folder with your signers’ keys.',
    'update Update an existing folder.',
    'web-certificate The certificate for browsers.',
    'peer Deploy a peer with this name.',
  ],
  'keys:gen': [
    'count The number of keys (default: 1).',
    'name The name of the key.',
    'kind Whom the key is for (default: signer).',
    'out Write to this folder.',
    'passphrase-file Read the passphrase from this file.',
    'insecure Store the keys unencrypted, for tests.',
  ],
  'manifest:approve': ['key', 'all', 'keys', 'out'],
  'manifest:create': [
    'machine The state machine.',
    'initial-values The values with which the state starts.',
    'distance The longest one-way latency between signers.',
    'origin The origin of your web page.',
    'out The folder for the archive.',
  ],
  'manifest:propose': [
    'evict Remove this signer.',
    'admit Add this signer.',
    'replace Give this signer a new key.',
    'machine Upgrade to this state machine.',
    'why The reason, for the other operators.',
  ],
  'peer:start': [
    'manifest',
    'addresses The signers’ addresses.',
    'store',
    'api The address of the peer’s API.',
    'sink Where to deliver executed transactions.',
  ],
  'signer:start': [
    'manifest The cluster’s first manifest.',
    'key The signer’s key.',
    'store The folder for the signer’s records.',
    'addresses The signers’ addresses.',
    'api The address of the signer’s API.',
    'passphrase-file The passphrase of an encrypted key.',
  ],
  'sim:replay': ['explorer', 'signer', 'n', 'txs', 'byzantine'],
  'sim:run': ['seed', ...SIMULATION],
  'sim:scale': ['n', 'topology', 'seeds', 'fanout The children of a signer in the tree, or auto.', 'csv', 'svg'],
  'sim:sweep': ['seeds', ...SIMULATION],
  'tx:submit': [
    'deps The keys, with commas; “auto” finds them.',
    'payload Read the payload from this file, - for stdin.',
    'as Sign with this client key.',
    'dry-run Order nothing, and show what would happen.',
    'account With --dry-run, act as this account.',
    'batch Submit the transactions in this JSON or CSV file.',
    'rest With --batch, save those that did not succeed.',
    'timeout How long to wait, in milliseconds.',
  ],
  'verify:sig': [
    'tx Verify the signature of this transaction.',
    'pubkey A signer’s public key; repeat it for each.',
    'message The signed message.',
    'signature The signature or multi-signature.',
    'share One signer’s signature, to find the faulty ones.',
    'manifest The manifest of the signers’ cluster.',
  ],
}

/** The commands that a topic describes first. It only names those for which no room remains. */
export const EVERYDAY_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  cluster: ['up', 'status', 'down', 'rm', 'list', 'logs', 'kill', 'restart', 'provoke', 'replace'],
  tx: ['submit', 'show', 'list', 'watch', 'why'],
  verify: ['sig'],
}
