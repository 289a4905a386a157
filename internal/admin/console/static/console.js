// The entry module of every page. Pages work without it, except for the live refresh.

import './chart.js'
import './keyboard.js'
import { bar, keepFresh } from './live.js'
import { showTimes } from './time.js'

// copy falls back to copying the selection, because pages without TLS have no navigator.clipboard. If the page shows control characters
// as escapes, the block has the exact text in Base64.
async function copy(text) {
  const exact = text.parentNode.dataset.exact
  const bytes = exact && Uint8Array.from(atob(exact), (c) => c.charCodeAt(0))
  const content = exact ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes) : text.textContent
  if (navigator.clipboard) return navigator.clipboard.writeText(content)
  getSelection().selectAllChildren(text)
  document.addEventListener('copy', (event) => {
    event.clipboardData.setData('text/plain', content)
    event.preventDefault()
  }, { once: true })
  document.execCommand('copy')
  getSelection().removeAllRanges()
}

// dress adds the features that need JavaScript to a part of the page.
function dress(part) {
  showTimes(part)
  for (const box of part.querySelectorAll('[data-all]')) box.hidden = false
  for (const block of part.querySelectorAll('pre.copy')) {
    const text = document.createElement('span')
    const button = Object.assign(document.createElement('button'), { type: 'button', textContent: bar.dataset.copy })
    button.addEventListener('click', async () => {
      await copy(text)
      button.textContent = bar.dataset.copied
      setTimeout(() => { button.textContent = bar.dataset.copy }, 1500)
    })
    text.append(...block.childNodes)
    block.append(text, button)
  }
}

// checkJSON validates a message body that looks like JSON, and shows the result below it.
function checkJSON(body) {
  const said = body.nextElementSibling
  said.textContent = ''
  if (!/^\s*[[{]/.test(body.value)) return
  try {
    JSON.parse(body.value)
    said.textContent = body.dataset.json
  } catch (error) {
    said.textContent = body.dataset.noJson
    if (document.documentElement.lang === 'en') said.textContent += ` (${error.message})` // browsers write this text in English
  }
}

document.addEventListener('input', ({ target }) => {
  if (target.matches('[data-json]')) checkJSON(target)
  const limit = target.files && target.form.querySelector('[data-largest]')
  if (limit) target.setCustomValidity(target.files[0]?.size > Number(limit.dataset.largest) ? limit.textContent : '')
  if (target.matches('[role=search] [type=checkbox]')) target.form.requestSubmit()
  if (target.matches('[data-all]')) {
    for (const box of target.closest('table').querySelectorAll('tbody [type=checkbox]:enabled')) box.checked = target.checked
  }
})

// Changing language or colours reloads the page. The user's input is preserved, except passwords.
const fields = () => [...document.querySelectorAll('main :is(textarea, input:not([type]), [type=search])')]
document.querySelector('.looks')?.addEventListener('submit', () => {
  const typed = (field) => !bar.dataset.on || field.value !== field.defaultValue
  sessionStorage.setItem('draft', JSON.stringify(fields().map((field) => typed(field) ? [field.name, field.value] : [])))
})
const draft = JSON.parse(sessionStorage.getItem('draft')) ?? []
sessionStorage.removeItem('draft')
fields().forEach((field, i) => {
  if (draft[i]?.[0] === field.name) field.value = draft[i][1]
})

// The node cannot see the TLS of a proxy that sends no X-Forwarded-Proto.
if (location.protocol === 'https:') document.querySelector('[data-unencrypted]')?.remove()

// On a phone, tabs scroll sideways.
for (const open of document.querySelectorAll('.tabs > [aria-current=page]')) {
  open.parentNode.scrollLeft = open.offsetLeft - (open.parentNode.clientWidth - open.clientWidth) / 2
}

// Show the outcome of a form only once, not again when the URL is reloaded or shared.
const address = new URL(location)
for (const name of ['done', 'warnings', 'repeated'].filter((name) => address.searchParams.has(name))) {
  address.searchParams.delete(name)
  history.replaceState(null, '', address)
}

dress(document)
keepFresh(dress)
