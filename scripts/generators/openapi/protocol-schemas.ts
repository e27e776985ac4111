/** The schemas of the signed structures of the protocol: certificates, manifests and evidence. */

import type { ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Proof } from '../../../src/lib/protocol/results/proof.js'
import { derived } from './derived-schemas.js'
import {
  anyOf,
  boolean,
  count,
  hex,
  id,
  list,
  mapOf,
  named,
  nullable,
  oneOf,
  optional,
  reference,
  type Schema,
  text,
  untypedComponent,
  untypedObject,
} from './schema.js'

/** The signers of a multi-signature. */
const bitmap = named<string>(
  'Bitmap',
  'A set of signers as a [bitmap](spec/protocol/encoding.md#multi-signatures) in hex.',
  hex(),
)

/** A signature of one or more signers. */
const blsSignature = named<string>('BlsSignature', 'A BLS signature or multi-signature in hex.', hex(96))

/** The content of a vote. */
const arrivalView = untypedComponent('ArrivalView', 'The conflicting batches that a signer received before a batch.', {
  heights: [mapOf(count), 'For each key, how many batches from the start of its log are included.'],
  pending: [list(id), 'The other included batches.'],
  untimely: optional(oneOf(true), 'Present if the timestamp of the batch missed the time bound at this signer.'),
})

/** What a certificate decides. */
const decidedValue = untypedComponent('DecidedValue', 'What the signers decided about a batch.', {
  base: [mapOf(count), 'For each key, how many batches from the start of its log precede the batch.'],
  predecessors: [list(id), 'The other batches that precede the batch.'],
  tallies: [
    nullable(
      untypedObject({
        m: [count, 'The number of counted votes.'],
        inc: [
          list(untypedObject({ id: [id, 'A conflicting batch.'], count: [count, 'The votes that put it first.'] })),
          'The tally of each conflicting batch.',
        ],
      }),
    ),
    'The vote counts, if the value includes them.',
  ],
  untimely: optional(oneOf(true), 'Present if the batch executes nothing, because it missed the time bound.'),
})

const certificateFields = { epoch: [count, 'The epoch of the signers.'], batchId: [id, 'The decided batch.'] } as const

named<unknown>(
  'Certificate',
  'Proves the decision about a batch. [Reading a certificate](spec/protocol/reading-a-certificate.md) verifies one.',
  anyOf(
    untypedComponent('FastCertificate', 'The votes of a quorum that agrees on the order.', {
      type: [oneOf('fast'), 'The path.'],
      ...certificateFields,
      votes: [
        untypedObject({
          entries: [
            list(untypedObject({ view: [arrivalView, 'A vote.'], signers: [bitmap, 'The signers that cast it.'] })),
            'The distinct votes.',
          ],
          signature: [blsSignature, 'The aggregate of all votes.'],
        }),
        'The votes.',
      ],
    }),
    untypedComponent('SlowCertificate', 'The accepts of a quorum for one value.', {
      type: [oneOf('slow'), 'The path.'],
      ...certificateFields,
      ballot: [count, 'The Paxos ballot.'],
      value: [decidedValue, 'The accepted value.'],
      signers: [bitmap, 'The signers that accepted it.'],
      signature: [blsSignature, 'The aggregate of their accepts.'],
    }),
  ),
)

untypedComponent('Order', 'An [ORDER message](spec/protocol/messages.md#deciding-a-batch).', {
  epoch: [count, 'The epoch of the batch.'],
  batchId: [id, 'The batch.'],
  ballot: [count, 'The Paxos ballot.'],
  value: [decidedValue, 'The proposed value.'],
  proof: [
    {
      ...untypedObject({ type: [oneOf('votes', 'promises'), 'The name of the other field.'] }),
      additionalProperties: true,
    },
    'The votes or promises from which the value follows, as the specification defines them.',
  ],
  signature: [hex(64), 'The coordinator’s Ed25519 signature.'],
})

const signerEntry = untypedComponent('SignerEntry', 'A signer in a manifest.', {
  name: [text, 'The signer’s name.'],
  region: [text, 'The signer’s region, or an empty text.'],
  publicKey: [hex(48), 'The BLS public key.'],
  linkKey: [hex(32), 'The Ed25519 public key that authenticates the signer’s connections.'],
  proof: [blsSignature, 'The proof of possession of `publicKey`.'],
  linkSignature: [blsSignature, 'The signature that binds `linkKey` to `publicKey`.'],
})

/** The JSON form of a manifest. */
export const manifest = untypedComponent(
  'Manifest',
  'The signers and the parameters on which they agree, as in [manifest.json](docs/reference/files.md#manifestjson).',
  {
    schema: [oneOf(1), 'The version of the format.'],
    name: [text, 'The name of the cluster.'],
    epoch: [count, 'The number of reconfigurations before this manifest.'],
    tolerance: [text, 'The tolerated fraction of Byzantine signers, such as `1/2`.'],
    deltaMs: [count, 'The bound on message delay that the synchrony guard assumes. 0 turns the guard off.'],
    machine: [text, 'The state machine and its version.'],
    test: [boolean, 'Whether the cluster allows Byzantine test signers and injected faults.'],
    tree: [
      untypedObject({
        strategy: [oneOf('random', 'regional'), 'How signers are arranged.'],
        fanout: [count, 'The most children that a signer has.'],
      }),
      'The shape of the tree through which votes are collected.',
    ],
    window: [count, 'The most undecided batches that one signer may have proposed.'],
    timing: [mapOf(count), 'The timeouts of the protocol in milliseconds, by name.'],
    retentionSeconds: optional(count, 'The [retention period](docs/operating/storage.md).'),
    timeBoundMs: optional(count, 'The [time bound](docs/operating/sizing.md#the-time-bound).'),
    order: optional(oneOf('fair'), 'Present with [fair order](docs/operating/fair-order.md).'),
    priority: optional(
      oneOf('epoch'),
      'Present if coordinators and ties follow a [priority list](spec/protocol/batches.md#priority).',
    ),
    treeBytes: optional(
      count,
      'Present if [a tree’s width](spec/protocol/batches.md#the-tree) follows the size of its batch.',
    ),
    flatTreeSigners: optional(count, 'Every tree is flat while the cluster has at most this many signers.'),
    salt: optional(text, 'Gives clusters with the same keys and settings different ids.'),
    genesisState: optional(
      untypedObject({ digest: [id, 'The digest of the state.'], checksum: [id, 'The checksum of its export.'] }),
      'The state from which the cluster started.',
    ),
    succeeds: optional(
      untypedObject({
        clusterId: [id, 'The id of the cluster.'],
        manifest: [id, 'The previous manifest or, under retention, the steps that operators have approved.'],
      }),
      'Present from epoch 1 on.',
    ),
    signers: [list(signerEntry), 'The signers. A signer’s position in this list is its index.'],
  },
)

const stepType: Schema<ReconfigurationStep['type']> = oneOf(
  'evict',
  'admit',
  'replace',
  'renew',
  'retention',
  'upgrade',
  'repair',
)

const reconfiguration = untypedComponent('Reconfiguration', 'A step that a quorum of signers has approved.', {
  step: [
    untypedObject({
      type: [stepType, 'The kind of step.'],
      publicKey: optional(hex(48), 'With `evict` and `replace`: the removed signer.'),
      signer: optional(signerEntry, 'With `admit` and `replace`: the added signer.'),
      time: optional(count, 'With `renew`: the cut-off for expiries, in Unix seconds.'),
      seconds: optional(count, 'With `retention`: the new retention period.'),
      machine: optional(text, 'With `upgrade` and `repair`: the new state machine.'),
      transactions: optional(list(id), 'With `repair`: the fatal transactions.'),
    }),
    'What changes.',
  ],
  approvals: [
    untypedObject({ signers: [bitmap, 'The approving signers.'], signature: [blsSignature, 'Their aggregate.'] }),
    'The approvals of the outgoing signer set.',
  ],
  epoch: optional(count, 'The epoch that a version 1 reconfiguration starts.'),
})

/** The response to `GET /api/evidence/{file}`. */
export const evidenceFile = untypedComponent('EvidenceFile', 'The file that `musig verify evidence` reads.', {
  schema: [oneOf(1), 'The version of the format.'],
  clusterId: [id, 'The id of the cluster.'],
  epoch: optional(count, 'The epoch under whose manifest the evidence is valid.'),
  reconfigurations: optional(list(reconfiguration), 'The chain from the genesis manifest to that epoch.'),
  evidence: [
    { ...untypedObject({ type: [derived('EvidenceKind'), 'The kind of violation.'] }), additionalProperties: true },
    'The signed statements, in further fields that the specification defines for each kind.',
  ],
})

named<Proof['tree']>(
  'ProofTree',
  'A pruned Merkle tree: the number of a fact in the response, the hash of an omitted part, or a pair of trees.',
  anyOf(count, id, list(reference<Proof['tree']>('ProofTree'), { minItems: 2, maxItems: 2 })),
)
