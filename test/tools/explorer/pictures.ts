/** With `MUSIG_TEST_PICTURES=DIR`, tests in a browser save pictures of their pages there. */
import { join } from 'node:path'
import type { Page } from 'playwright-core'

/** A phone and a laptop. */
export const WIDTHS = [390, 1280]

export async function savePictures(page: Page, name: string): Promise<void> {
  const folder = process.env['MUSIG_TEST_PICTURES']
  const size = page.viewportSize()
  if (folder === undefined || size === null) return
  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 800 })
    // Some parts are laid out again for the new size.
    await page.evaluate('new Promise(requestAnimationFrame).then(() => new Promise(requestAnimationFrame))')
    await page.screenshot({ path: join(folder, `${name}-${width}.png`), fullPage: true })
  }
  await page.setViewportSize(size)
}
