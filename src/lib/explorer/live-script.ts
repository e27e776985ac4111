/**
 * The script of the explorer’s pages. Every two seconds, or up to ten under load, it fetches a live
 * page again and replaces the main part, while the page is visible and has no selected or typed
 * text. Focus and scroll positions are kept. It also has certificates verified, shows votes as they
 * came in, and fills the command of a form with what is typed.
 *
 * The secret for changes comes after the # of the address that the command opens, which browsers
 * never send to a server. It is kept in the storage of that tab; without it a page has no forms.
 */
export const LIVE_SCRIPT = `
const say = (text) => { document.querySelector('[role=status]').textContent = text }

const verify = (place) => {
  const worker = new Worker('/certificate-worker.js')
  const end = (text, tone) => { place.textContent = text; place.className = tone; worker.terminate() }
  worker.onmessage = ({ data }) => end(data.text, data.valid ? 'good' : 'bad')
  worker.onerror = () => end('Certificate: this browser could not check it.', 'warn')
  worker.postMessage(place.dataset.certificate)
  place.textContent = 'Certificate: being checked in this browser …'
}
const replay = (tree) => {
  const all = [...tree.querySelectorAll('[data-voted]')]
  const votes = all.filter((vote) => vote.dataset.voted !== '')
  const more = all.length - votes.length
  if (votes.length === 0) return
  const last = Math.ceil(Math.max(...votes.map((vote) => Number(vote.dataset.voted))))
  const label = document.createElement('label')
  const slider = document.createElement('input')
  const told = document.createElement('output')
  Object.assign(slider, { type: 'range', min: 0, max: last, value: last })
  const show = () => {
    const isThere = (vote) => Number(vote.dataset.voted) <= Number(slider.value)
    for (const vote of votes) vote.classList.toggle('to-come', !isThere(vote))
    told.textContent = slider.value + ' ms: ' + votes.filter(isThere).length + ' of ' + votes.length + ' votes given' +
      (more > 0 ? '; when ' + more + ' more came is not known' : '')
  }
  label.className = 'votes'
  label.append('Votes as they came in', slider, told)
  slider.addEventListener('input', show)
  show()
  tree.append(label)
}
const enliven = (main) => {
  main.querySelectorAll('[data-certificate]').forEach(verify)
  main.querySelectorAll('figure').forEach(replay)
}

const isInUse = (main) =>
  document.hidden || getSelection().toString() !== '' ||
  main.querySelector(':is(input, select):focus, input[placeholder]:not(:placeholder-shown), details[open]') !== null
// Returns what has the focus in the next page. A form with the focus moves there as it is.
const keepFocus = (main, next) => {
  const focused = document.activeElement
  if (!main.contains(focused)) return undefined
  const twinOf = (part, name) =>
    next.querySelector(part.localName + '[' + name + '="' + CSS.escape(part.getAttribute(name)) + '"]')
  if (focused.hasAttribute('href')) return twinOf(focused, 'href')
  if (focused.form) {
    twinOf(focused.form, 'action')?.replaceWith(focused.form)
    return focused
  }
  const [before, after] = [main, next].map((page) => [...page.querySelectorAll('summary, [tabindex]')])
  return after[before.indexOf(focused)]
}
let hasEnded = false
const look = async () => {
  const main = document.querySelector('main')
  if (!main.hasAttribute('data-live') || isInUse(main)) return
  let next
  try {
    const answer = await fetch(location.href)
    next = new DOMParser().parseFromString(await answer.text(), 'text/html').querySelector('main')
  } catch {
    hasEnded = true
    return say('The explorer has ended: start it again with musig explorer.')
  }
  if (hasEnded) say('')
  hasEnded = false
  if (isInUse(main)) return
  const focusAgain = keepFocus(main, next)
  const scrolled = [...main.querySelectorAll('.wide')].map((part) => part.scrollLeft)
  main.replaceWith(next)
  enliven(next)
  next.querySelectorAll('.wide').forEach((part, i) => { part.scrollLeft = scrolled[i] ?? 0 })
  focusAgain?.focus({ preventScroll: true })
}
// A busy cluster is asked for a thirtieth of the time at most.
const lookAgain = async () => {
  const began = performance.now()
  await look()
  setTimeout(lookAgain, Math.min(10_000, Math.max(2_000, 30 * (performance.now() - began))))
}
setTimeout(lookAgain, 2_000)
enliven(document)

if (location.hash.startsWith('#secret=')) {
  sessionStorage.setItem('secret', location.hash.slice(8))
  history.replaceState(null, '', location.pathname)
}
const secret = sessionStorage.getItem('secret')
document.documentElement.toggleAttribute('data-able', secret !== null)

const quoted = (value) => /^[\\w.,:/-]+$/.test(value) ? value : "'" + value.replaceAll("'", "'\\\\''") + "'"
document.addEventListener('input', ({ target: { form } }) => {
  const command = form?.querySelector('[data-command]')
  if (!command) return
  const typed = new FormData(form)
  command.textContent = command.dataset.command.replace(/\\b[A-Z]{2,}\\b/g, (name) => {
    const value = typed.get(name.toLowerCase())
    return value ? quoted(value) : name
  })
})
document.addEventListener('submit', async (event) => {
  const form = event.target
  if (!form.matches('.act')) return
  event.preventDefault()
  say('Under way …')
  const answer = await fetch(form.action, {
    method: 'POST',
    headers: { authorization: 'Bearer ' + secret, 'content-type': 'application/json' },
    body: JSON.stringify(Object.fromEntries(new FormData(form))),
  }).catch(() => undefined)
  const told = await answer?.json()
  if (!answer?.ok) return say(told?.error.message ?? 'The explorer does not answer.')
  if (told.path === location.pathname) { say('Done.'); form.reset(); document.activeElement?.blur(); look() }
  else location.assign(told.path)
})
`
