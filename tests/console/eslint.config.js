// For the page, which run.sh copies to ui/, and for its tests.

import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser }, rules: { eqeqeq: 'error', 'no-implicit-globals': 'error', 'prefer-const': 'error' } },
  { ignores: ['ui/**'], languageOptions: { globals: globals.node } },
];
