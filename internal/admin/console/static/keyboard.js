// Keyboard shortcuts: slash focuses the search, the arrow keys move through a table, space selects a row, and Escape backs out.

function walk(from, by) {
  const row = from.closest('tbody tr')
  if (!row && (by < 0 || !from.matches('main [type=search]'))) return false // elsewhere the arrow keys scroll
  const rows = [...(row?.parentNode ?? document).querySelectorAll('main tbody tr:has(a)')]
  const next = rows[rows.indexOf(row) + by]
  next?.querySelector('a').focus()
  return Boolean(next)
}

// Each handler returns whether it has handled the key.
const keys = {
  '/'(target) {
    if (target.matches('input:not([type=checkbox]), textarea, select')) return false
    const search = document.querySelector('main [type=search]') ?? document.querySelector('[type=search]')
    if (search?.checkVisibility() === false) search.closest('[popover]')?.showPopover() // the menu is collapsed
    search?.focus()
    return Boolean(search)
  },
  ArrowDown: target => walk(target, 1),
  ArrowUp: target => walk(target, -1),
  ' '(target) {
    const box = target.closest('a')?.closest('tbody tr')?.querySelector('[type=checkbox]')
    box?.click()
    return Boolean(box)
  },
  Escape(target) {
    if (document.querySelector(':popover-open')) return false // the browser closes the menu
    document.querySelector('[data-cancel]')?.click()
    for (const box of document.querySelectorAll('.pick :checked')) box.checked = false
    target.closest('details')?.removeAttribute('open')
    target.blur()
    return false
  },
}

document.addEventListener('keydown', (event) => {
  if (!event.ctrlKey && !event.metaKey && !event.altKey && !event.isComposing && keys[event.key]?.(event.target)) event.preventDefault()
})
