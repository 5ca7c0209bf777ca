// Lists the sections that contain all words of the query. A word matches wherever a word of the text begins with it, and its
// punctuation counts, so that flags and keys such as `--max-loss` are found as they are typed.
'use strict';

/** @typedef {{url: string, audience: string, page: string, heading: string, text: string}} Section */
/** @type {Section[]} */
// @ts-expect-error: search_index.js, which the build writes, defines it.
const sections = kSections;
const kResultsMax = 50;
const kExcerptCharacters = 240;
const input = /** @type {HTMLInputElement} */ (document.getElementById('query'));
const summary = /** @type {HTMLElement} */ (document.getElementById('summary'));
const results = /** @type {HTMLElement} */ (document.getElementById('results'));

/** @param {string[]} words @returns {RegExp} */
function anyOf(words) {
  const escaped = words.map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  return new RegExp(`(?<![a-z0-9])(${escaped.join('|')})`, 'gi');
}

/**
 * Titles count most, and repetitions count less in a long section. The result is 0 if a word is missing.
 * @param {Section} section @param {RegExp[]} words @param {RegExp} phrase @returns {number}
 */
function score(section, words, phrase) {
  let sum = 0;
  for (const word of words) {
    const count = section.text.match(word)?.length ?? 0;
    const inText = (3 * count) / (count + 1 + section.text.length / 2000);
    const weight = inText + (section.heading.match(word) ? 3 : 0) + (section.page.match(word) ? 2 : 0);
    if (weight === 0) return 0;
    sum += weight;
  }
  if (`${section.heading} ${section.text}`.match(phrase)) sum *= 2;
  return section.audience === 'Users' ? 1.5 * sum : sum;
}

/** @param {Section} section @param {RegExp} words @param {RegExp} phrase @returns {HTMLElement} */
function result(section, words, phrase) {
  const link = document.createElement('a');
  link.href = section.url;
  link.textContent = section.heading === section.page ? section.page : `${section.page}: ${section.heading}`;
  const audience = document.createElement('small');
  audience.textContent = section.audience;

  const match = section.text.search(section.text.match(phrase) ? phrase : words);
  const start = section.text.lastIndexOf(' ', Math.max(0, match - kExcerptCharacters / 4)) + 1;
  const end = start + kExcerptCharacters;
  const text = `${start > 0 ? '... ' : ''}${section.text.slice(start, end)}${end < section.text.length ? ' ...' : ''}`;
  const excerpt = document.createElement('p');
  for (const [index, part] of text.split(words).entries()) {
    excerpt.append(index % 2 ? Object.assign(document.createElement('mark'), { textContent: part }) : part);
  }

  const item = document.createElement('li');
  item.append(link, ' ', audience, excerpt);
  return item;
}

/** @returns {void} */
function search() {
  const words = input.value.split(/\s+/).filter(Boolean);
  const patterns = words.map((word) => anyOf([word]));
  const phrase = anyOf([words.join(' ')]);
  const found = sections
    .map((section) => ({ section, score: score(section, patterns, phrase) }))
    .filter((entry) => entry.score > 0)
    .sort((a, b) => b.score - a.score);
  results.replaceChildren(...found.slice(0, kResultsMax).map((entry) => result(entry.section, anyOf(words), phrase)));
  const shown = found.length > kResultsMax ? ` The best ${kResultsMax} are shown.` : '';
  summary.textContent = words.length ? `Sections with all of these words: ${found.length}.${shown}` : 'Type a word, flag or key.';
}

input.value = new URLSearchParams(location.search).get('q') ?? '';
input.addEventListener('input', () => {
  search();
  // The browser's Back button then returns to these results.
  history.replaceState(null, '', `?${new URLSearchParams({ q: input.value })}`);
});
input.focus();
search();
