/** Fetches the certificate of a transaction whose result too few signers can still confirm. */
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { NodeRef } from '../../../client/client.js'
import { readCertificateFile } from '../../../inspect/verification/verify-certificate.js'
import type { CertificateResponse } from '../../../protocol/contract/batches.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import { judgeCertificate } from '../load-and-verify-manifests.js'
import { type ClusterLocation, withCluster } from '../open-cluster-client.js'

/**
 * A certificate verifies by itself, so one archive node is enough. Returns undefined unless a node
 * supplies a valid one whose timely batch has a transaction with this prefix of an id.
 */
export async function fetchOldCertificate(
  location: ClusterLocation,
  id: string,
  from: NodeRef | undefined,
): Promise<{ txId: Id; batchId: Id; certificate: CertificateResponse } | undefined> {
  try {
    const certificate = await withCluster(location, ({ client }) => client.certificate(id, { from }))
    const { verdict } = judgeCertificate(
      loadCrypto(),
      undefined,
      location,
      readCertificateFile(certificate, 'response'),
    )
    const txId = verdict.transactions?.find((listed) => listed.startsWith(id))
    return verdict.valid && !verdict.untimely && txId ? { txId, batchId: verdict.batchId, certificate } : undefined
  } catch (error) {
    if (error instanceof MusigError) return undefined
    throw error
  }
}
