//! `percentile_cont` with exact interpolation. DataFusion's rounds down to millionths of the distance between two values.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::sort;
use datafusion::arrow::datatypes::{DataType, FieldRef, i256};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};
use klamm_sql_data::{Float, Value, array_of, value_at};

/// A double has no finer fractions near 1.
const STEPS: i64 = 1 << f64::MANTISSA_DIGITS;

/// The value at this fraction of the way. A decimal is rounded to the nearest, and down in a tie, as in `median`.
pub fn interpolate(lower: Value<'static>, upper: Value<'static>, fraction: f64) -> Value<'static> {
    match (&lower, &upper) {
        _ if lower == upper => lower,
        (Value::Float(Float(lower)), Value::Float(Float(upper))) => {
            Value::float(lower + (upper - lower) * fraction)
        }
        (Value::Decimal(lower), Value::Decimal(upper)) => {
            let [lower, upper] = [*lower, *upper].map(i256::from_i128);
            let [steps, half, all] =
                [(fraction * STEPS as f64) as i64, STEPS / 2 - 1, STEPS].map(i256::from);
            Value::Decimal((lower + ((upper - lower) * steps + half) / all).as_i128())
        }
        _ => unreachable!("the plan has cast them to decimals or doubles"),
    }
}

/// Wraps DataFusion's function, which still collects the values.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct ExactPercentile(pub Arc<AggregateUDF>);

impl AggregateUDFImpl for ExactPercentile {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn aliases(&self) -> &[String] {
        self.0.aliases()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, kinds: &[DataType]) -> Result<DataType> {
        self.0.return_type(kinds)
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.0.state_fields(call)
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match call.return_type() {
            DataType::Float64 | DataType::Decimal128(..) => Ok(Box::new(Interpolator {
                is_descending: call.order_bys.iter().any(|it| it.options.descending),
                values: self.0.accumulator(call)?,
            })),
            _ => self.0.accumulator(call),
        }
    }
}

#[derive(Debug)]
struct Interpolator {
    values: Box<dyn Accumulator>,
    is_descending: bool,
}

impl Accumulator for Interpolator {
    fn evaluate(&mut self) -> Result<ScalarValue> {
        // Reading the state empties it, but a frame is evaluated for each row.
        let state = self
            .state()?
            .iter()
            .map(ScalarValue::to_array)
            .collect::<Result<Vec<_>>>()?;
        let values = sort(state[0].as_list::<i32>().values(), None)?;
        let (Some(last), Some(fraction)) = (
            values.len().checked_sub(1),
            value_at(&state[1], 0)?.as_float(),
        ) else {
            return values.data_type().try_into();
        };
        self.merge_batch(&state)?;
        let rank = last as f64
            * if self.is_descending {
                1.0 - fraction
            } else {
                fraction
            };
        let [lower, upper] = [rank.floor(), rank.ceil()].map(|it| value_at(&values, it as usize));
        let result = interpolate(lower?, upper?, rank.fract());
        ScalarValue::try_from_array(&array_of(values.data_type(), &[&result])?, 0)
    }

    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.values.update_batch(arguments)
    }

    fn supports_retract_batch(&self) -> bool {
        self.values.supports_retract_batch()
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.values.retract_batch(arguments)
    }

    fn size(&self) -> usize {
        self.values.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.values.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.values.merge_batch(states)
    }
}
