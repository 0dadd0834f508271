//! [`KeptValues`]: a group's values for one call. Each has an entry with how often it occurs, sorted so that a minimum or maximum
//! comes first.

use klamm_sql_data::Value;
use klamm_sql_functions::{Accumulator, Call, Function, Total, interpolate, invert};
use klamm_sql_language::Dialect;
use klamm_streams::MapScope;
use serde::de::IgnoredAny;

use super::change::NAME_BYTES;
use super::{Operator, Result};

/// No record could hold a larger result.
const COLLECTED_BYTES_MAX: usize = 16 << 20;

type Entry = (i64, Value<'static>);

pub struct KeptValues<'a> {
    pub index: u32,
    pub call: &'a Call,
    pub dialect: Dialect,
}

impl KeptValues<'_> {
    /// A negative number takes the value out.
    pub fn add(
        &self,
        state: &mut Accumulator,
        value: Value<'static>,
        times: i64,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result {
        let name = self.name_of(&value);
        let before = scope.get::<(i64, IgnoredAny)>(&name)?.map_or(0, |it| it.0);
        let count = before + times;
        scope.set(&name, (count > 0).then_some(&(count, &value)))?;
        match (&self.call.function, &mut state.1) {
            (_, Total::Rank(last, smaller)) if value < *last => {
                *smaller += times;
                state.0 += times;
            }
            (Function::Percentile(_) | Function::Collect { .. }, _) => state.0 += times,
            (_, Total::Extreme(extreme)) if count == 0 && extreme.compare(&value).is_eq() => {
                let next = scope
                    .range::<Entry>(&name, &self.end())?
                    .next()
                    .transpose()?;
                *state = Accumulator(
                    state.0 - 1,
                    next.map_or(Total::None, |(_, (_, it))| Total::Extreme(it)),
                );
            }
            (function, _) if before == 0 || count == 0 => {
                state.add(function, value, times.signum())
            }
            _ => {}
        }
        Ok(())
    }

    /// `None` after an overflow.
    pub fn result(
        &self,
        state: &mut Accumulator,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result<Option<Value<'static>>> {
        match &self.call.function {
            Function::Percentile(fraction) if state.0 > 0 => {
                let rank = fraction * (state.0 - 1) as f64;
                let lower = self.value_at(rank.floor() as i64, state, scope)?;
                let upper = self.value_at(rank.ceil() as i64, state, scope)?;
                Ok(Some(interpolate(lower, upper, rank.fract())))
            }
            Function::Collect {
                is_distinct,
                separator,
            } if state.0 > 0 => {
                Ok(self
                    .collect(*is_distinct, scope)?
                    .map(|values| match separator {
                        Some(separator) => Value::text(
                            Vec::from_iter(values.iter().filter_map(Value::as_text))
                                .join(separator),
                        ),
                        None => Value::List(values),
                    }))
            }
            _ => Ok(state.result(self.call)),
        }
    }

    /// It searches from the last result, which a change of one value moves by at most one.
    fn value_at(
        &self,
        rank: i64,
        state: &mut Accumulator,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result<Value<'static>> {
        let (mut name, mut smaller) = match &state.1 {
            Total::Rank(last, smaller) => (self.name_of(last), *smaller),
            _ => (self.start().into(), 0),
        };
        if smaller > rank {
            for entry in scope.reverse_range::<Entry>(&self.start(), &name)? {
                let (earlier, (count, _)) = entry?;
                (name, smaller) = (earlier, smaller - count);
                if smaller <= rank {
                    break;
                }
            }
        }
        for entry in scope.range::<Entry>(&name, &self.end())? {
            let (_, (count, value)) = entry?;
            if rank < smaller + count {
                state.1 = Total::Rank(value.clone(), smaller);
                return Ok(value);
            }
            smaller += count;
        }
        unreachable!("the rank is below the number of values")
    }

    fn collect(
        &self,
        is_distinct: bool,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result<Option<Vec<Value<'static>>>> {
        let (mut values, mut bytes) = (Vec::new(), 0);
        for entry in scope.range::<Entry>(&self.start(), &self.end())? {
            let (_, (count, argument)) = entry?;
            let (value, count) = (
                self.call.without_sort_key(&argument),
                if is_distinct { 1 } else { count as usize },
            );
            bytes += count * value.size();
            if bytes > COLLECTED_BYTES_MAX {
                return Ok(None);
            }
            values.extend(std::iter::repeat_n(value, count));
        }
        Ok(Some(values))
    }

    fn start(&self) -> [u8; 4] {
        self.index.to_be_bytes()
    }

    fn end(&self) -> [u8; 4] {
        (self.index + 1).to_be_bytes()
    }

    fn name_of(&self, value: &Value<'_>) -> Vec<u8> {
        let mut name = Vec::with_capacity(NAME_BYTES);
        name.extend(self.start());
        match self.dialect {
            Dialect::First => value.write_sortable(&mut name),
            Dialect::Second | Dialect::Current => value.write_comparable(&mut name),
        }
        if self.call.function == Function::Max {
            invert(&mut name[self.start().len()..]);
        }
        name
    }
}
