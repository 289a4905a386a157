// Refreshes a page periodically: fetches it again, and replaces the parts that are marked as live.

import { remembered, written } from './time.js'

export const bar = document.getElementById('fresh')
const every = remembered('every', '5')
const attention = 30_000 // after so many idle milliseconds, the pointer or the focus no longer pauses the refresh

let updated = Date.now()
let asked = updated
let touched = 0
let asking = false
let trouble = '' // 'lost' (no connection), 'out' (signed out) or empty

const parts = () => bar.dataset.on ? [...document.querySelectorAll('[data-live]')] : []

function edited(field) {
  if (field.type === 'checkbox') return field.checked !== field.defaultChecked
  if (field.options) return field.selectedIndex > 0 && !field.selectedOptions[0].defaultSelected
  return field.value !== field.defaultValue
}

// busy reports whether the user is pointing at, selecting or editing a part that a refresh would replace.
function busy(part) {
  const marked = getSelection()
  if (!marked.isCollapsed && marked.containsNode(part, true) || [...part.querySelectorAll('input, select, textarea')].some(edited)) return true
  return Date.now() - touched < attention && part.querySelector(':is(table, .stats, .chart, a, button):hover, :focus') !== null
}

function replace(part, now, dress) {
  const scrolled = [...part.querySelectorAll('.table')].map(table => table.scrollLeft)
  const focused = part.querySelector('a:focus')?.href
  part.replaceWith(now)
  dress(now)
  now.querySelectorAll('.table').forEach((table, i) => { table.scrollLeft = scrolled[i] ?? 0 })
  if (focused) [...now.querySelectorAll('a')].find(link => link.href === focused)?.focus({ preventScroll: true })
}

// refresh returns the new value of trouble. Refreshing never stops: the node may return, and the user may sign in in another tab.
async function refresh(dress) {
  const answer = await fetch(location.href, { headers: { 'Cmq-Live': '1' }, signal: AbortSignal.timeout(30_000) })
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html').getElementById('page')
  const outage = Boolean(page?.querySelector('#outage')) // its status is 503
  if (page && outage !== Boolean(document.getElementById('outage'))) { // the menu changes too
    if (busy(document.getElementById('page'))) return 'lost'
    location.reload()
    return ''
  }
  if (answer.status === 401) return 'out'
  if (page && [403, 404].includes(answer.status)) { // the subject of the page was deleted, or the permission was revoked
    replace(document.getElementById('page'), page, dress)
    return ''
  }
  if (!(answer.ok || outage) || !page) return 'lost'
  if (parts().some(busy)) return ''
  for (const part of [...parts(), ...document.querySelectorAll('[data-also-live]')]) {
    const now = page.ownerDocument.getElementById(part.getAttribute('id')) // in a form, a field named id hides the id property
    if (now) replace(part, now, dress)
  }
  updated = Date.now()
  return ''
}

function say() {
  const live = parts().length > 0
  let text = bar.dataset.now.replace('%s', Math.round((Date.now() - updated) / 1000))
  if (parts().some(busy)) text = `${bar.dataset.paused} · ${text}`
  if (trouble) text = bar.dataset.lost.replace('%s', written(updated, 'moment'))
  Object.assign(bar.querySelector('span'), { textContent: text, hidden: !live || trouble === 'out' })
  bar.querySelector('a').hidden = trouble !== 'out'
  bar.classList.toggle('lost', trouble !== '')
  bar.hidden = !live && !document.querySelector('time')
  every.hidden = !live
}

export function keepFresh(dress) {
  async function tick() {
    const due = every.value > 0 && Math.abs(Date.now() - asked) > every.value * 1000 - 500 // the clock may have been set back
    if (due && !asking && !document.hidden && parts().length > 0 && !parts().some(busy)) {
      asking = true
      trouble = await refresh(dress).catch(() => 'lost')
      asking = false
      asked = Date.now()
    }
    say()
  }
  for (const event of ['pointermove', 'pointerdown', 'keydown']) document.addEventListener(event, () => { touched = Date.now() })
  document.addEventListener('visibilitychange', tick)
  setInterval(tick, 1000)
  say()
}
