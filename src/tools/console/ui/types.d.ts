// The types of the page. `openapi` is generated from docs/reference/openapi.json, so the page can only use what that describes.

type Paths = import('./openapi').paths;
type Schemas = import('./openapi').components['schemas'];

type ReadPath = { [P in keyof Paths]: Paths[P] extends { get: object } ? P : never }[keyof Paths];
type PostPath = { [P in keyof Paths]: Paths[P] extends { post: { requestBody: object } } ? P : never }[keyof Paths];
type Json<T> = T extends { content: { 'application/json': infer Body } } ? Body : never;
type Operation<P extends keyof Paths> = P extends ReadPath ? Paths[P]['get'] : Paths[P]['post'];
type Query<P extends ReadPath> = NonNullable<Paths[P]['get']['parameters']['query']>;
type Input<P extends PostPath> = Operation<P> extends { requestBody: infer Body } ? Json<Body> : never;
type Output<P extends keyof Paths> = Operation<P> extends { responses: { 200: infer Answer } } ? Json<Answer> : never;

/** Attributes by name. `onclick` and the like are listeners, `style` has properties, and `key` identifies a row. */
type Props = Record<string, unknown>;
interface Tag { name: string; props: Props; children: (Tag | string)[] }
type Child = Tag | string | number | false | null | undefined | Child[];

/** The latest answer to a request that is repeated while the page shows it. */
interface Watched<T> { data?: T; error?: import('./api.js').ApiError; updated: number; isStale: boolean }

interface Page { title: string[]; section: string; content: Child; drawer?: Child }

interface Column<Row> {
  title: string;
  cell: (row: Row) => Child;
  /** `number` aligns it right, `wide` gives it the spare room, and `extra` hides it on narrow screens. */
  kind?: string;
  /** The value of the parameter `sort` for which the heading links. */
  sort?: string;
}

interface Field {
  name: string;
  label: string;
  kind?: 'text' | 'password' | 'area' | 'check';
  options?: string[];
  value?: string;
  placeholder?: string;
  hint?: string;
  required?: boolean;
  autocomplete?: string;
  /** It has a row of its own. */
  isWide?: boolean;
  /** It is shown only on request, or once it has had an error. */
  isFolded?: boolean;
  error?: string;
}

/** A checked box has the value `on`. */
type Values = Record<string, string>;

interface Change<P extends PostPath> {
  title: string;
  path: P;
  fields?: Field[];
  input: (values: Values) => Input<P>;
  submit: string;
  warning?: string;
  /** The name that must be typed. */
  confirm?: string;
  preview?: (answer: Output<P>) => Child;
  done?: (values: Values) => void;
}

interface Series { name: string; values: (number | null)[]; format?: (value: number) => string }
