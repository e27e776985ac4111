/** The loads of docs/performance.md, and how long and how often each is measured. */

export const METHOD = {
  turns: 5,
  /** For the variants of this build, and for the conflicts, which need a new cluster each time. */
  fewerTurns: 3,
  /** Node compiles a signer's code while it runs, so a new cluster first gets a run this long. */
  firstRunSeconds: 20,
  warmUpSeconds: 3,
  seconds: 4,
  /** A medium cluster decides few batches a second, so its runs are longer. */
  mediumSeconds: 8,
  callers: 1000,
  mediumSigners: 31,
  largeSigners: 127,
}

export type Method = typeof METHOD

export const TRIAL_METHOD: Method = {
  turns: 2,
  fewerTurns: 1,
  firstRunSeconds: 0.1,
  warmUpSeconds: 0.1,
  seconds: 0.2,
  mediumSeconds: 0.2,
  callers: 50,
  mediumSigners: 9,
  largeSigners: 9,
}

/** What takes turns: this build, two baselines, and two variants of this build. */
export type Side = 'musig' | 'earlier release' | 'etcd' | 'not verified' | 'fair order'

export interface Load {
  /** What `--only` matches. */
  name: string
  title: string
  type: 'throughput' | 'latency' | 'conflicts'
  /** The flags of `cluster up`. */
  cluster: string
  sides: readonly Side[]
  /** Replaces the method's duration of a run. */
  seconds?: number
  /** Whether the one caller is the command `tx submit`, whose start-up then counts. */
  isCommand?: true
}

const RELEASES: readonly Side[] = ['musig', 'earlier release']
/** This build is in the middle, so that it runs close in time to every other side. */
const ALL_SIDES: readonly Side[] = ['not verified', 'etcd', ...RELEASES, 'fair order']

export function loadsOf({ mediumSigners, mediumSeconds, largeSigners }: Method): Load[] {
  const four = '-n 4 --pack 1 --machine'
  const medium = `-n ${mediumSigners} --machine append`
  return [
    { name: 'append', title: '`append`, n = 4', type: 'throughput', cluster: `${four} append`, sides: ALL_SIDES },
    {
      name: 'documents',
      title: '`documents`, n = 4',
      type: 'throughput',
      cluster: `${four} documents`,
      sides: RELEASES,
    },
    {
      name: 'deployed',
      title: '`documents` with retention, n = 5',
      type: 'throughput',
      cluster: '-n 5 --pack 1 --machine documents --retention 1d',
      sides: RELEASES,
    },
    {
      name: 'transfers',
      title: 'Signed ledger transfers, n = 4',
      type: 'throughput',
      cluster: `${four} ledger`,
      sides: RELEASES,
    },
    {
      name: 'medium',
      title: `\`append\`, n = ${mediumSigners}`,
      type: 'throughput',
      cluster: medium,
      sides: RELEASES,
      seconds: mediumSeconds,
    },
    { name: 'lone', title: 'A lone transaction, n = 4', type: 'latency', cluster: `${four} append`, sides: ALL_SIDES },
    {
      name: 'command',
      title: `The command \`tx submit\`, n = ${mediumSigners}`,
      type: 'latency',
      cluster: medium,
      sides: RELEASES,
      isCommand: true,
    },
    {
      name: 'conflicts',
      title: `Four conflicts, n = ${largeSigners}`,
      type: 'conflicts',
      cluster: `-n ${largeSigners} --machine append`,
      sides: RELEASES,
    },
  ]
}
