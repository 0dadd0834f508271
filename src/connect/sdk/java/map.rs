//! The order of a `java.util.HashMap`.

use std::borrow::Cow;
use std::mem::take;

use super::to_text;
use crate::Value;

/// The size of a new map's table, which doubles when it is three quarters full.
const DEFAULT_CAPACITY: usize = 16;

/// Reorders entries as a `HashMap` lists them after they were put into it one by one. A repeated key keeps its last value.
///
/// Java's order may differ if a bucket has more than eight keys, or if keys are neither strings, booleans nor numbers.
pub fn hash_map_order(entries: &mut Vec<(Value, Value)>) {
    hash_map_order_with_capacity(entries, DEFAULT_CAPACITY);
}

/// Like [`hash_map_order`], for `new HashMap<>(capacity)`.
pub fn hash_map_order_with_capacity(entries: &mut Vec<(Value, Value)>, capacity: usize) {
    if entries.len() < 2 {
        return;
    }
    let hashes = entries.iter().map(|(key, _)| hash_code(key));
    let mut order: Vec<(u32, usize)> = hashes.map(|hash| hash ^ (hash >> 16)).zip(0..).collect();
    order.sort_unstable();
    if order.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        merge_repeated(entries, &mut order);
    }
    let buckets = (order.len() * 4).div_ceil(3).max(capacity);
    let mask = buckets.next_power_of_two() as u32 - 1;
    order.iter_mut().for_each(|(hash, _)| *hash &= mask);
    order.sort_unstable();
    let ordered = order.iter().map(|&(_, index)| take(&mut entries[index]));
    *entries = ordered.collect();
}

/// Leaves the first entry of each key in `order`, and gives it the last value.
fn merge_repeated(entries: &mut [(Value, Value)], order: &mut Vec<(u32, usize)>) {
    order.sort_by_cached_key(|&(_, index)| {
        let key = &entries[index].0;
        let text = key.as_str().map_or_else(|| to_text(key).into(), Cow::from);
        (text, key.description(), index)
    });
    order.dedup_by(|(_, later), (_, first)| {
        let is_repeated = entries[*first].0 == entries[*later].0;
        if is_repeated {
            entries.swap(*first, *later);
        }
        is_repeated
    });
}

fn hash_code(key: &Value) -> u32 {
    let fold = |bits: u64| (bits ^ (bits >> 32)) as u32;
    let add = |hash: u32, unit: u32| hash.wrapping_mul(31).wrapping_add(unit);
    match *key {
        Value::String(ref text) if text.is_ascii() => text.bytes().map(u32::from).fold(0, add),
        Value::String(ref text) => text.encode_utf16().map(u32::from).fold(0, add),
        Value::Boolean(true) => 1231,
        Value::Boolean(false) => 1237,
        Value::Int8(number) => number as u32,
        Value::Int16(number) => number as u32,
        Value::Int32(number) | Value::Time(number) => number as u32,
        Value::Int64(number) | Value::Timestamp(number) => fold(number as u64),
        Value::Date(days) => fold((i64::from(days) * super::text::DAY_MS) as u64),
        Value::Float32(number) => number.to_bits(),
        Value::Float64(number) => fold(number.to_bits()),
        _ => 0,
    }
}
