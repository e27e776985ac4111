/**
 * A small packed cluster for tests of commands: four signers in one process, in a state folder of
 * its own.
 */

import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { until } from '../until.js'
import { Bench, endedWell, jsonOf, type Outcome } from './musig.js'

/** The output of `tx submit --json` and similar commands. */
export interface TxDocument {
  schema: number
  txId: string
  batchId: string
  position: Record<string, number>
  status: string
  path: string
  ballot: number
  score: number
  votes: number
  receipt: { ok: boolean; result?: unknown; reason?: string } | null
  latencyMs: number
  phases: Record<string, number>
  reason?: string
  verified: boolean
}

export class LiveCluster extends Bench {
  /** Starts the original design with its guard, unless `more` names a tolerance. */
  async up(machine: 'ledger' | 'documents' | 'append' = 'ledger', more: readonly string[] = []): Promise<void> {
    const tolerance = more.some((word) => word.startsWith('--tolerance')) ? [] : ['--tolerance', '1/2']
    await this.good(['cluster', 'up', '-n', '4', '--pack', '4', '--machine', machine, ...tolerance, ...more])
  }

  /**
   * A library client, for steps where another command would only cost time. The caller closes it.
   */
  client(): Client {
    return new Client({ clusterFile: join(this.home, 'clusters', 'default', 'cluster.json') })
  }

  /** Ends the cluster and removes every trace. */
  async end(): Promise<void> {
    await this.musig(['cluster', 'rm'])
    this.remove()
  }

  /** Runs a command that must succeed. */
  async good(args: readonly string[], input: string | Uint8Array = ''): Promise<Outcome> {
    const outcome = await this.musig(args, { input })
    assert.ok(endedWell(args, outcome), `musig ${args.join(' ')}: ${outcome.code}: ${outcome.stdout}${outcome.stderr}`)
    return outcome
  }

  /** The JSON output of a command that must succeed. */
  async document(args: readonly string[], input: string | Uint8Array = ''): Promise<Record<string, unknown>> {
    return jsonOf(await this.good([...args, '--json'], input))
  }

  /** A transaction that must be executed. */
  async tx(args: readonly string[], input: string | Uint8Array = ''): Promise<TxDocument> {
    return (await this.document(['tx', ...args], input)) as unknown as TxDocument
  }

  /**
   * Submits conflicting transfers on two accounts through all signers at once. Returns the
   * transfers that took the slow path, and all transfers.
   */
  async quarrel(): Promise<{ slow: TxDocument[]; all: TxDocument[] }> {
    for (const account of ['left', 'right']) await this.musig(['tx', 'open', account, '1000'])
    for (let attempt = 0; attempt < 5; attempt++) {
      const lines = Array.from({ length: 4 }, (_, i) => ({
        op: 'transfer',
        from: i % 2 ? 'left' : 'right',
        to: i % 2 ? 'right' : 'left',
        amount: i + 1,
      }))
      const { stdout } = await this.good(
        ['tx', 'submit', '--batch', '-', '--json', '--to', 'any', '--again'],
        lines.map((line) => JSON.stringify(line)).join('\n'),
      )
      const all = stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as TxDocument & { summary?: unknown })
        .filter(({ summary }) => !summary)
      const slow = all.filter(({ path }) => path === 'slow')
      if (slow.length > 0) return { slow, all }
    }
    throw new Error('five quarrels, and none of them took the slow path')
  }

  /**
   * Repeats `quarrel` until all signers have executed a transfer on the slow path of ballot 0. On a
   * busy machine, the recovery timeout often starts a further ballot. The batch then has another
   * coordinator, and a signer that promised may lack the votes that belong to its certificate.
   */
  async quarrelWithoutRecovery(): Promise<{ slow: TxDocument; all: TxDocument[] }> {
    const client = this.client()
    const isInBallotZero = async ({ txId, batchId }: TxDocument, from: number): Promise<boolean> => {
      await until(`signer ${from} executes`, async () => (await client.show(txId, { from })).status === 'executed')
      const { path, ballot, promised } = await client.batch(batchId, { from })
      return path === 'slow' && ballot === 0 && promised === 0
    }
    try {
      for (let attempt = 0; attempt < 20; attempt++) {
        const { slow, all } = await this.quarrel()
        for (const one of slow) {
          const verdicts = await Promise.all([0, 1, 2, 3].map((from) => isInBallotZero(one, from)))
          if (verdicts.every(Boolean)) return { slow: one, all }
        }
      }
    } finally {
      client.close()
    }
    throw new Error('in twenty attempts, a further ballot began for every slow-path batch')
  }
}
