// The search dialog. It loads the index when it first opens, and searches in the browser.
const MAX_RESULTS = 30;
const MAX_RESULTS_PER_PAGE = 2;
const EXCERPT_LENGTH = 180;

const { base } = document.documentElement.dataset;
const dialog = document.querySelector('dialog');
const input = dialog.querySelector('input');
const notice = dialog.querySelector('[role=status]');
const results = dialog.querySelector('.results');

function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children);
  return node;
}

function loadScript(name) {
  return new Promise((onload, onerror) => {
    document.head.append(Object.assign(element('script'), { src: `${base}assets/${name}`, onload, onerror }));
  });
}

async function loadIndex() {
  notice.textContent = 'Loading the index…';
  try {
    await loadScript('minisearch.js');
    await loadScript('search-index.js');
    showResults();
  } catch {
    notice.textContent = 'The search index could not be loaded. Reload the page to try again.';
  }
}

function openSearch() {
  dialog.showModal();
  input.select();
}

/** Prefers sections that have every word. If there are none, it allows typing mistakes and missing words. */
function search(query) {
  const options = {
    prefix: (term) => term.length > 2,
    boost: { heading: 3, title: 1.5 },
    boostDocument: (_id, _term, { weight }) => weight,
  };
  const exact = window.searchIndex.search(query, { ...options, combineWith: 'AND' });
  const hits = exact.length > 0 ? exact : window.searchIndex.search(query, { ...options, fuzzy: 0.2 });
  const counts = new Map();
  return hits.filter(({ url }) => {
    const [page] = url.split('#');
    counts.set(page, (counts.get(page) ?? 0) + 1);
    return counts.get(page) <= MAX_RESULTS_PER_PAGE;
  });
}

function excerptOf({ text, terms }) {
  const words = terms.toSorted((a, b) => b.length - a.length).map((term) => term.replace(/\W/g, '\\$&'));
  const pattern = new RegExp(`\\b(${words.join('|')})\\b`, 'i');
  const start = text.lastIndexOf(' ', text.search(pattern) - EXCERPT_LENGTH / 3) + 1;
  const end = start + EXCERPT_LENGTH;
  const excerpt = `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`;
  return excerpt.split(pattern).map((part, index) => (index % 2 ? element('mark', part) : part));
}

function linkTo(hit) {
  const title = element('strong', hit.heading === hit.title ? hit.title : `${hit.title} › ${hit.heading}`);
  const link = element('a', element('small', hit.section ?? ''), title, element('span', ...excerptOf(hit)));
  link.href = base + hit.url;
  return link;
}

function showResults() {
  if (!window.searchIndex) return;
  const query = input.value.trim();
  const hits = search(query).slice(0, MAX_RESULTS);
  notice.textContent = query && hits.length === 0 ? `No results for "${query}".` : '';
  results.replaceChildren(...hits.map(linkTo));
  results.scrollTop = 0;
}

document.querySelector('.open-search').addEventListener('click', openSearch);
document.addEventListener('keydown', (event) => {
  const isShortcut = event.key === '/' || (event.key === 'k' && (event.ctrlKey || event.metaKey));
  if (dialog.open || !isShortcut) return;
  event.preventDefault();
  openSearch();
});
input.addEventListener('focus', loadIndex, { once: true });
input.addEventListener('input', showResults);
dialog.addEventListener('click', ({ target }) => {
  if (target === dialog || target.closest('a')) dialog.close();
});
dialog.addEventListener('keydown', (event) => {
  const stops = [input, ...results.children];
  const move = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (move) stops[stops.indexOf(event.target) + move]?.focus();
  else if (event.key === 'Enter' && event.target === input) stops[1]?.click();
  else if (event.key === 'Escape') dialog.close();
  else return;
  event.preventDefault();
});
