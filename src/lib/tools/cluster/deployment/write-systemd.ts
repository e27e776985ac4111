/** Writes the files of a systemd deployment: one folder for each signer, its unit and `install.sh`. */

import { join } from 'node:path'
import { toHex } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { keyFileText } from '../../../node/keys/keystore.js'
import { writeAnnouncements } from '../../../node/members/member-files.js'
import { copyPrivateFile, writePrivateFile } from '../../../system/private-files.js'
import {
  apiUrls,
  type DeploymentContext,
  WEB_CERTIFICATE,
  writeAddressList,
  writeConfig,
  writeMachineFiles,
  writeSecrets,
  writeTemplate,
} from './write-manifest-and-secrets.js'

export async function writeSystemd(work: DeploymentContext): Promise<void> {
  const { manifest, allSigners, deployed, draft, webCertificate } = work
  const addresses = allSigners.map(({ url }) => url)
  const apis = apiUrls(addresses).map((guess, index) => {
    const given = index === deployed[0]?.index ? work.api : undefined
    return given ?? work.late?.apis?.get(toHex(present(allSigners[index], 'a signer').publicKey)) ?? guess
  })
  await writeAddressList(join(draft, 'api.json'), allSigners, apis)
  for (const signer of deployed) {
    const [folder, installed] = [join(draft, signer.name), `/etc/musig/${signer.name}`]
    await writeConfig(folder, work, addresses)
    await writePrivateFile(join(folder, 'key.json'), keyFileText(signer.key.file))
    if (webCertificate !== undefined) await copyPrivateFile(webCertificate, join(folder, WEB_CERTIFICATE))
    const { hasPassphrase, opened } = await writeSecrets(folder, work, [signer])
    const tokens = opened.flatMap((one) => one.tokens)
    if (tokens.length > 0) await writeAnnouncements(folder, [{ publicKey: signer.key.publicKey, tokens }])
    // A signer with a non-TLS link address serves its API on the same port.
    const isRemote = allSigners[signer.index]?.url.protocol === 'wss:'
    const flags = [
      ...(isRemote ? [`--api ${apis[signer.index]}`] : []),
      `--access ${installed}/access.json --listed-peers-only`,
      ...(webCertificate === undefined ? [] : [`--web-certificate ${installed}/${WEB_CERTIFICATE}`]),
      ...(hasPassphrase ? [`--passphrase-file ${installed}/passphrase`] : []),
      ...(signer.index >= manifest.n ? ['--joins'] : []),
      ...(work.archive?.includes(signer.key.name) ? ['--archive'] : []),
      ...(work.keepsHistory ? [`--sink history:/var/lib/musig/${signer.name}/epochs`] : []),
      ...(await writeMachineFiles(folder, work, installed)),
    ]
    await writePrivateFile(join(folder, 'environment'), `MUSIG_SIGNER_FLAGS=${flags.join(' ')}\n`)
  }
  await writeTemplate(work, 'musig-signer@.service')
  await writeTemplate(work, 'deploy/install.sh')
}
