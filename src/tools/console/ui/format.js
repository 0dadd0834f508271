// Numbers, sizes and times as people read them. Intl.NumberFormat would delay the first page while it loads its locales.

export const UNKNOWN = '–';

/** An integer with all its digits. The API sends large ones as strings. @param {string | number | null | undefined} value */
export function integer(value) {
  return value === null || value === undefined ? UNKNOWN : String(BigInt(value)).replace(/\B(?=(\d{3})+$)/g, ',');
}

/** With about three digits, such as 0.4, 27 or 1.25M. @param {number} value */
export function rounded(value) {
  if (!Number.isFinite(value)) return UNKNOWN;
  if (Math.abs(value) < 10) return String(Math.round(value * 10) / 10);
  if (value < 10_000) return integer(Math.round(value));
  const short = Number(value.toPrecision(3));
  const power = Math.min(4, Math.floor(Math.log10(short) / 3));
  return `${short / 1000 ** power}${'KMBT'[power - 1]}`;
}

/** @param {number | null | undefined} bytes */
export function size(bytes) {
  if (bytes === null || bytes === undefined) return UNKNOWN;
  const power = Math.max(0, Math.min(4, Math.floor(Math.log2(bytes) / 10)));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power && value < 100 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @param {number | null | undefined} bytes */
export function sizeRate(bytes) {
  return bytes === null || bytes === undefined ? UNKNOWN : `${size(bytes)}/s`;
}

/** @param {number} value */
export function rate(value) {
  return `${rounded(value)}/s`;
}

/** @param {number | null | undefined} seconds */
export function duration(seconds) {
  if (seconds === null || seconds === undefined) return UNKNOWN;
  if (seconds < 120) return `${rounded(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min`;
  return `${Math.floor(seconds / 86_400)} d ${Math.floor(seconds / 3600) % 24} h`;
}

/** @param {number} microseconds */
export function latency(microseconds) {
  if (microseconds < 1000) return `${Math.round(microseconds)} µs`;
  return microseconds < 1e6 ? `${rounded(microseconds / 1000)} ms` : `${(microseconds / 1e6).toFixed(2)} s`;
}

/** The local time of day. @param {number} ms */
export function clock(ms) {
  return new Date(ms).toTimeString().slice(0, 8);
}

/** A record's timestamp in local time. One that is no date stays a number. @param {string} ms */
export function timestamp(ms) {
  const date = new Date(Number(ms));
  if (!(date.getTime() >= 0 && date.getFullYear() <= 9999)) return ms;
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, -1).replace('T', ' ');
}

/** Makes a local time, as the pages show it, one that the API takes. Any other text stays as it is. @param {string} text */
export function withTimeZone(text) {
  const [, day, time = '00:00'] = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:[\d:.]+))?$/.exec(text.trim()) ?? [];
  const date = new Date(`${day}T${time}`);
  // February 30 would become a day in March.
  return day && timestamp(String(date.getTime())).startsWith(day) ? date.toISOString() : text;
}

/** @param {number | string} count @param {string} noun */
export function counted(count, noun) {
  return `${integer(count)} ${noun}${Number(count) === 1 ? '' : 's'}`;
}

/** Shows line breaks and tabs where a text has only one line. @param {string} text */
export function line(text) {
  return text.replaceAll('\n', '\\n').replaceAll('\t', '\\t');
}

/** A setting's value with a unit, if that is exact. @param {string} name @param {string} value */
export function withUnit(name, value) {
  if (value === '-1' && name.includes('retention.')) return 'forever';
  if (!/^[1-9]\d{0,14}$/.test(value)) return value;
  const times = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 };
  const sizes = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10 };
  const units = Object.entries(name.endsWith('.ms') ? times : name.endsWith('.bytes') ? sizes : {});
  const [unit, factor] = units.find(([, it]) => Number(value) % it === 0) ?? ['', 1];
  return `${Number(value) / factor}${unit}`;
}
