//! Exact aggregates of floats. In DataFusion's, rounding errors add up, and in a moving frame a large value leaves its error in all
//! later rows.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType::Binary, DataType::Float64, Float64Type};
use datafusion::common::{DataFusionError, Result, ScalarValue, internal_datafusion_err};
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
        Arc::new(move |_| Ok(Box::new(Exact(call.clone(), Accumulator::default())))),
        vec![Binary].into(),
    ))
}

#[derive(Debug)]
struct Exact(Call, Accumulator);

impl Exact {
    fn add(&mut self, arguments: &[ArrayRef], sign: i64) -> Result<()> {
        for number in arguments[0].as_primitive::<Float64Type>().iter().flatten() {
            self.1.add(&self.0.function, Value::float(number), sign);
        }
        Ok(())
    }
}

impl logical::Accumulator for Exact {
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
        let mut bytes = Vec::new();
        postcard::to_extend(&self.1, &mut bytes).map_err(invalid_state)?;
        Ok(vec![ScalarValue::Binary(Some(bytes))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for bytes in states[0].as_binary::<i32>().iter().flatten() {
            self.1.merge(
                &self.0.function,
                postcard::from_bytes(bytes).map_err(invalid_state)?,
            );
        }
        Ok(())
    }
}

fn invalid_state(error: impl std::fmt::Display) -> DataFusionError {
    internal_datafusion_err!("a partial sum: {error}")
}
