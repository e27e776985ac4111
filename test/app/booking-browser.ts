/** What a customer does on the page of the template `app`. */
import type { Locator, Page } from 'playwright-core'

/** The provider's forms ask for a font from the internet. */
export const ONLY_LOOPBACK = '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1'
export const CONFIRMED = 'Your booking is confirmed.'

export async function enterPassword(page: Page, name: string): Promise<void> {
  await page.locator('[name=login]').fill(name)
  await page.locator('[name=password]').fill('any')
  await page.getByRole('button', { name: 'Sign-in' }).click()
  const consent = page.getByRole('button', { name: 'Continue' })
  await consent.or(page.getByRole('heading', { name: 'Library of things' })).waitFor()
  if (await consent.isVisible()) await consent.click()
}

export async function signInAt(page: Page, origin: string, name: string): Promise<void> {
  await page.goto(origin)
  await page.getByRole('link', { name: 'Sign in' }).click()
  await enterPassword(page, name)
  await page.locator('#account').waitFor()
}

export const cardOn = (page: Page, name: string): Locator => page.getByRole('region', { name })
export const itemOn = (page: Page, hasText: string): Locator => cardOn(page, 'Catalogue').locator('li', { hasText })
export const bookingOn = (page: Page, hasText = ''): Locator => cardOn(page, 'Your bookings').locator('li', { hasText })
