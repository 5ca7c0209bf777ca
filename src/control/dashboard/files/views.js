// Navigation. A phone shows one view at a time; a wide screen shows them all, and the links scroll.

export function showViews() {
  const links = [...document.querySelectorAll(/** @type {'a'} */ ('nav a'))];
  for (const link of links) link.hidden = document.querySelector(`${link.hash}:not([hidden])`) === null;
  const offered = links.filter((link) => !link.hidden);
  const current = offered.find((link) => link.hash === location.hash) ?? offered[0];
  for (const link of links) link.setAttribute('aria-current', String(link === current));
  for (const section of document.querySelectorAll('section'))
    section.classList.toggle('elsewhere', `#${section.dataset.with ?? section.id}` !== current.hash);
}

addEventListener('hashchange', () => {
  showViews();
  document.getElementById(location.hash.slice(1))?.scrollIntoView();
});
