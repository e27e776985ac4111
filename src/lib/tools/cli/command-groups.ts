/** The headings under which `--help` lists the commands of a topic. A test checks that none is left out. */
export const COMMAND_GROUPS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  cluster: {
    RUNNING: ['up', 'status', 'logs', 'list', 'restart', 'renew', 'down', 'rm'],
    'CONNECTING CLIENTS AND AUDITORS': ['connect', 'page-settings', 'tls-certificate', 'head'],
    'CHANGING THE SIGNERS': ['admit', 'replace', 'evict', 'ignore'],
    'INJECTING FAULTS': ['kill', 'pause', 'resume', 'partition', 'link', 'heal', 'provoke'],
  },
  verify: {
    'SIGNATURES AND KEYS': ['sig', 'pop', 'manifest'],
    'TRANSACTIONS AND VALUES': ['proof', 'cert', 'order'],
    'AUDITS AND BACKUPS': ['history', 'state', 'evidence'],
  },
  manifest: {
    'CREATING A CLUSTER': ['create'],
    'REVIEWING AND APPROVING': ['show', 'approve'],
    'CHANGING A CLUSTER': ['propose', 'change'],
  },
}
