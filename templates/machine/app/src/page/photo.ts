/** Checks a photo in the page, because no operation sees the content of a sealed file. */
import { CustomerError } from './problems.js'

export const PHOTO_TYPES = ['image/jpeg', 'image/png', 'image/webp']
/** The limit of a sealed file. */
const MAX_BYTES = 16 * 2 ** 20

/** A browser takes a file's type from its name, so only decoding shows whether it is a picture. */
export async function checkPhoto(file: File): Promise<void> {
  if (file.size > MAX_BYTES) throw new CustomerError('Choose a photo of at most 16 MiB.')
  const picture = PHOTO_TYPES.includes(file.type) && (await createImageBitmap(file).catch(() => undefined))
  if (!picture) throw new CustomerError('Choose a photo in the format JPEG, PNG or WebP.')
  picture.close()
}
