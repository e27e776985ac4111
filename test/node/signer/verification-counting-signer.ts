/**
 * A signer process that verifies one signature three times with the backend that its signer was
 * given, prints how many verifications were computed, and exits. Its arguments are `--pack FILE`.
 */

import { runSigners } from '../../../src/lib/node/signer/run-signers-until-shutdown.js'
import type { IoFactories } from '../../../src/lib/node/signer/running-signer-options.js'
import { readConfigs } from '../../../src/lib/node/signer/signer-config.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import type { LoadedCrypto } from '../../../src/lib/system/crypto/load-crypto.js'

const { verify } = blst
let computed = 0
blst.verify = (parts, signature) => {
  computed++
  return verify(parts, signature)
}

const makers: IoFactories = {
  openStore,
  createTransport({ crypto }) {
    const { bls } = crypto as LoadedCrypto
    const [secretKey, message] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
    const parts = [{ message, publicKeys: [bls.publicKey(secretKey)] }]
    computed = 0
    const verdicts = [1, 2, 3].map(() => bls.verify(parts, bls.sign(secretKey, message)))
    console.log(JSON.stringify({ verdicts, computed }))
    process.exit(0)
  },
}

await runSigners({ signers: await readConfigs(process.argv[3] ?? ''), makers, logLevel: 'error', bls: 'blst' })
