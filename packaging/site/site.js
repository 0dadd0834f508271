// Two corrections to mdBook's pages.

// Its search only knows the beginnings of words. With this, `insync` also finds `min.insync.replicas`.
const words = /** @type {any} */ (globalThis).elasticlunr.InvertedIndex.prototype;
const withPrefix = words.expandToken;

/** @type {(this: object, part: string, ...recursion: unknown[]) => string[]} */
words.expandToken = function (part, ...recursion) {
  if (recursion.length > 0) return withPrefix.call(this, part, ...recursion);
  /** @type {string[]} */
  const all = Object.keys(/** @type {any} */ (this).root)
    .filter((letter) => letter.length === 1)
    .flatMap((letter) => withPrefix.call(this, letter));
  return all.filter((word) => word.startsWith(part) || word.includes(`.${part}`) || word.includes(`_${part}`));
};

// A swipe that scrolls a table or an example must not open the navigation.
for (const scrolled of document.querySelectorAll('.table-wrapper, pre')) {
  scrolled.addEventListener('touchstart', (event) => event.stopPropagation(), { passive: true });
}
