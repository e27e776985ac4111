/**
 * The package's exports that need no Node and also run in browsers: manifests, verdicts, the order,
 * trees, transactions, state machines, drawings and the simulator. `index.ts` exports all of it and
 * more.
 */

export type { Bls, Crypto, Ed25519, SignedBy } from './lib/base/bls/backend.js'
export type { Id } from './lib/base/bytes.js'
export type { Json } from './lib/base/canonical-json.js'
export { type ErrorCode, type ErrorDetail, MusigError } from './lib/base/errors.js'
export type { DescribedBatch } from './lib/inspect/batch/build-diagram-data.js'
export type {
  AskedBatch,
  BatchOmission,
  BatchScore,
  Dispute,
  Finding,
  NodeState,
  NodeTimes,
  Numbered,
  OrderBatch,
  OrderData,
  OrderPair,
  OrderRank,
  OrderView,
  Path,
  Role,
  SignerFindings,
  TreeData,
  TreeNode,
} from './lib/inspect/batch/diagram-data.js'
export type { SignerKey } from './lib/inspect/drawing/signer-keys.js'
export { drawOrderSvg } from './lib/inspect/order/order-svg.js'
export {
  type Arrivals,
  type BatchTree,
  boundsOf,
  buildTree,
  countVotes,
  deriveOrder,
  orderOfGroup,
  treeOfBatch,
  type Vote,
  type VoteCount,
  type VotedBatches,
  type VoteSets,
} from './lib/inspect/public/derive-order-from-votes.js'
export {
  type CryptoOptions,
  type ForCluster,
  loadManifest,
  type Manifests,
  nobleCrypto,
  type ProvedManifest,
  readBatch,
  type SignatureClaim,
  type SignatureOptions,
  signatureClaim,
  verifyCertificate,
  verifyEvidence,
  verifyOrder,
  verifyProof,
  verifySignature,
} from './lib/inspect/public/offline-verification.js'
export { readJson } from './lib/inspect/public/read-json.js'
export {
  type NewTransaction,
  newTransaction,
  readTransaction,
  signTransaction,
  transactionId,
  transactionToJson,
} from './lib/inspect/public/transactions.js'
export { drawTreeSvg } from './lib/inspect/tree/tree-svg.js'
export type { OrderDoubt } from './lib/inspect/verification/order-check.js'
export type { CertificateVerdict } from './lib/inspect/verification/verify-certificate.js'
export type { EvidenceVerdict } from './lib/inspect/verification/verify-evidence.js'
export type {
  OrderedBatch,
  OrderedTransaction,
  OrderVerdict,
  ProvedOrder,
  ReportEvidence,
} from './lib/inspect/verification/verify-order.js'
export type { SignatureVerdict } from './lib/inspect/verification/verify-signature.js'
export type {
  BatchDescription,
  BatchStatus,
  DescribedNode,
  DescribedTallies,
  DescribedVotes,
  DirectPredecessor,
} from './lib/protocol/diagnostics/batch-description.js'
export type { DocumentChange } from './lib/protocol/machines/apply-document-change.js'
export { machineByName } from './lib/protocol/machines/built-in-machines.js'
export { inMemory } from './lib/protocol/machines/in-memory-keyed-machine.js'
export {
  allPayload,
  createPayload,
  deletePayload,
  documentKey,
  patchPayload,
  putPayload,
  updatePayload,
} from './lib/protocol/machines/json-document-store.js'
export type {
  Grants,
  KeyedState,
  KeyedStateMachine,
  KeyRange,
  SandboxState,
  StateWithTimers,
  StoredEntry,
  Timer,
  TimerSettings,
} from './lib/protocol/machines/keyed-state-machine.js'
export { accountKey, openPayload, transferPayload } from './lib/protocol/machines/ledger.js'
export type { Draft } from './lib/protocol/machines/parse-operation-payloads.js'
export type { Position, Receipt, StateMachine } from './lib/protocol/machines/state-machine.js'
export type { TreeParameters } from './lib/protocol/model/aggregation-tree.js'
export type { EvidenceKind } from './lib/protocol/model/evidence.js'
export {
  type Bounds,
  type Manifest,
  type ManifestContent,
  manifestToJson,
  readManifest,
  type SignerEntry,
  type Thresholds,
  type Timing,
  type Tolerance,
} from './lib/protocol/model/manifest.js'
export type { OrderFile } from './lib/protocol/model/order-file.js'
export type { BatchPriority } from './lib/protocol/model/signer-priority.js'
export type { Batch, Transaction } from './lib/protocol/model/transaction.js'
export type { Disclosure, ProvedSealedValue } from './lib/protocol/results/disclosed-values.js'
export type { PrunedTree } from './lib/protocol/results/fact-tree.js'
export type { Proof } from './lib/protocol/results/proof.js'
export type { ProofFile, ProvedValue, ReceiptClaim, ValuesClaim } from './lib/protocol/results/proof-file.js'
export type {
  ProofSigners,
  ProofVerdict,
  ProvedReceipt,
  ProvedValues,
} from './lib/protocol/results/verify-proof-file.js'
export type { Violation } from './lib/simulator/history-of-simulated-run.js'
export { type SimulationResult, simulate } from './lib/simulator/public-simulation.js'
export type { Scenario, Topology } from './lib/simulator/settings.js'
