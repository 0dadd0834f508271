//! Arithmetic on integers that fails instead of wrapping around.

use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use datafusion::physical_expr_common::datum::apply;

const CHECKED: [(Operator, &str); 3] = [
    (Operator::Plus, "add"),
    (Operator::Minus, "subtract"),
    (Operator::Multiply, "multiply"),
];

/// The function that replaces an operator, if that operator can overflow.
pub fn checked_function(operator: Operator) -> Option<ScalarUDF> {
    let (_, name) = CHECKED.iter().find(|(replaced, _)| *replaced == operator)?;
    Some(ScalarUDF::from(Checked {
        operator,
        name,
        signature: Signature::any(2, Volatility::Immutable),
    }))
}

/// The operator that a function of this name has replaced.
pub fn checked_operator(name: &str) -> Option<Operator> {
    CHECKED.iter().find(|it| it.1 == name).map(|it| it.0)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Checked {
    operator: Operator,
    name: &'static str,
    signature: Signature,
}

impl ScalarUDFImpl for Checked {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, kinds: &[DataType]) -> Result<DataType> {
        Ok(kinds[0].clone())
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> Result<FieldRef> {
        let is_nullable = call.arg_fields.iter().any(|it| it.is_nullable());
        Ok(Field::new(
            self.name,
            call.arg_fields[0].data_type().clone(),
            is_nullable,
        )
        .into())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let kernel = match self.operator {
            Operator::Plus => numeric::add,
            Operator::Minus => numeric::sub,
            _ => numeric::mul,
        };
        apply(&call.args[0], &call.args[1], kernel)
    }
}
