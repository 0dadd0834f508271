//! [`Kernel`]: a scalar function that is made of a name, types and a closure.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, new_empty_array};
use datafusion::arrow::datatypes::{ArrowPrimitiveType, DataType};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::{AS_DECIMAL, AS_FLOAT};

/// As a parameter it takes any type, and as the result it is the type of the first argument.
pub const ANY: DataType = DataType::Null;

type Compute = dyn Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync;

/// Kernels with the same name are equal.
pub struct Kernel {
    name: String,
    parameters: Vec<DataType>,
    result: DataType,
    compute: Box<Compute>,
    signature: Signature,
}

/// The arguments of one row, none of which is null.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub arrays: &'a [ArrayRef],
    pub index: usize,
}

impl<'a> Row<'a> {
    pub fn text(self, argument: usize) -> &'a str {
        self.arrays[argument].as_string::<i32>().value(self.index)
    }

    pub fn get<T: ArrowPrimitiveType>(self, argument: usize) -> T::Native {
        self.arrays[argument].as_primitive::<T>().value(self.index)
    }

    pub fn list(self, argument: usize) -> ArrayRef {
        self.arrays[argument].as_list::<i32>().value(self.index)
    }
}

/// Its arguments are cast to the parameters' types.
pub fn by_column(
    name: impl Into<String>,
    parameters: &[DataType],
    result: DataType,
    compute: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    ScalarUDF::from(Kernel {
        name: name.into(),
        parameters: parameters.into(),
        result,
        compute: Box::new(compute),
        signature: Signature::user_defined(Volatility::Immutable),
    })
}

/// Like [`by_column`]. The result is null where an argument is null.
pub fn by_row<T: Into<ScalarValue>>(
    name: impl Into<String>,
    parameters: &[DataType],
    result: DataType,
    compute: impl Fn(Row<'_>) -> Result<T> + Send + Sync + 'static,
) -> ScalarUDF {
    by_column(name, parameters, result.clone(), move |arrays| {
        let is_null = |index| {
            arrays
                .iter()
                .any(|array| array.is_null(index) || array.data_type().is_null())
        };
        let value = |index| match is_null(index) {
            true => ScalarValue::try_from(&result),
            false => compute(Row { arrays, index }).map(Into::into),
        };
        match arrays[0].len() {
            0 => Ok(new_empty_array(&result)),
            rows => ScalarValue::iter_to_array((0..rows).map(value).collect::<Result<Vec<_>>>()?),
        }
    })
}

impl ScalarUDFImpl for Kernel {
    fn name(&self) -> &str {
        &self.name
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        let names = Vec::from_iter(
            arguments
                .iter()
                .map(|argument| argument.schema_name().to_string()),
        );
        Ok(match names.first() {
            // These don't show in a column's name. No other kernel may do this, since a join would confuse it with the column.
            Some(first) if [AS_DECIMAL, AS_FLOAT].contains(&&*self.name) => first.clone(),
            _ => format!("{}({})", self.name, names.join(",")),
        })
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let is_chain = given.len() > 2 && self.parameters == [DataType::Float64, DataType::Float64];
        if given.len() != self.parameters.len() && !is_chain {
            return plan_err!("{} takes {} arguments", self.name, self.parameters.len());
        }
        let pairs = self.parameters.iter().cycle().zip(given);
        Ok(pairs
            .map(|(parameter, given)| or_given(parameter, given))
            .collect())
    }

    fn return_type(&self, given: &[DataType]) -> Result<DataType> {
        Ok(or_given(&self.result, &given[0]))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let computed = (self.compute)(&ColumnarValue::values_to_arrays(&call.args)?)?;
        match call
            .args
            .iter()
            .any(|argument| matches!(argument, ColumnarValue::Array(_)))
        {
            true => Ok(computed.into()),
            false => Ok(ScalarValue::try_from_array(&computed, 0)?.into()),
        }
    }
}

fn or_given(declared: &DataType, given: &DataType) -> DataType {
    if *declared == ANY { given } else { declared }.clone()
}

impl PartialEq for Kernel {
    fn eq(&self, other: &Kernel) -> bool {
        self.name == other.name
    }
}

impl Eq for Kernel {}

impl Hash for Kernel {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl Debug for Kernel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
