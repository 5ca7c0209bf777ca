// The search reads a leading hyphen as "without this word", so a flag would find nothing.
document.addEventListener('input', ({ target }) => {
  if (target instanceof HTMLInputElement && target.name === 'query') target.value = target.value.replace(/(^|\s)--(?=\w)/g, '$1');
});
