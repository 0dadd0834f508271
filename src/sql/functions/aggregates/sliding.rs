//! Exact aggregates of floats over a moving frame. In DataFusion's, a large value leaves its rounding error in all later rows.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType::Float64, Float64Type};
use datafusion::common::{Result, ScalarValue, not_impl_err};
use datafusion::logical_expr::{self as logical, AggregateUDF, Volatility, create_udaf};
use klamm_sql_data::Value;

use super::accumulator::{Accumulator, Call, Function};

/// The replacement for the function of this name, if it needs one.
pub fn exact_function(name: &str) -> Option<AggregateUDF> {
    let call = Call {
        function: Function::of_floats(name)?,
        keeps_values: false,
        order: None,
    };
    Some(create_udaf(
        name,
        vec![Float64],
        Float64.into(),
        Volatility::Immutable,
        Arc::new(move |_| Ok(Box::new(Sliding(call.clone(), Accumulator::default())))),
        Arc::default(),
    ))
}

#[derive(Debug)]
struct Sliding(Call, Accumulator);

impl Sliding {
    fn add(&mut self, arguments: &[ArrayRef], sign: i64) -> Result<()> {
        for number in arguments[0].as_primitive::<Float64Type>().iter().flatten() {
            self.1.add(&self.0.function, Value::float(number), sign);
        }
        Ok(())
    }
}

impl logical::Accumulator for Sliding {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.add(arguments, 1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.add(arguments, -1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(self.1.result(&self.0).and_then(|it| it.as_float()).into())
    }

    fn size(&self) -> usize {
        self.1.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        not_impl_err!("a frame is never split")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        not_impl_err!("a frame is never split")
    }
}
