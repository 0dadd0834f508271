//! [`Kind`]: what PostgreSQL's type of an expression tells beyond Arrow's.
//!
//! For example, `sum(bigint)` is a `numeric` in PostgreSQL, so it divides with a fraction. Here it stays a 64-bit integer, which
//! is faster and is what programs expect in a result. Its kind remembers the difference.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Expr;
use klamm_sql_data::{Field, TimeKind};
use klamm_sql_functions::{AS_FLOAT, Precision};

/// Where two kinds of numbers or of times meet, the later kind wins. A list has the kind of its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Other,
    /// `smallint` or `integer`.
    Integer,
    Bigint,
    Numeric,
    /// A `numeric` that an aggregate has computed from doubles. Whatever reads it removes its rounding error first.
    Total,
    /// `real` or `double precision`.
    Float,
    /// `date` or `timestamp`.
    Local,
    /// `timestamptz`.
    Instant,
}

impl Kind {
    pub fn of_type(data_type: &DataType) -> Kind {
        match data_type {
            DataType::List(item) => Kind::of_type(item.data_type()),
            DataType::Int64 | DataType::UInt64 => Kind::Bigint,
            DataType::Date32 => Kind::Local,
            DataType::Timestamp(..) => Kind::Instant,
            _ if data_type.is_integer() => Kind::Integer,
            _ if data_type.is_floating() => Kind::Float,
            _ if data_type.is_numeric() => Kind::Numeric,
            _ => Kind::Other,
        }
    }

    /// `None` if its type says everything.
    pub fn of_field(field: &Field) -> Option<Kind> {
        match field.time_kind {
            Some(TimeKind::Local) => Some(Kind::Local),
            _ => field.is_widened.then_some(Kind::Bigint),
        }
    }

    /// `operands` are the kinds of the values that the result is computed from or chosen among.
    pub fn of(expr: &Expr, data_type: &DataType, operands: &[Kind]) -> Kind {
        let by_type = Kind::of_type(data_type);
        let related = operands
            .iter()
            .copied()
            .filter(|kind| kind.family() == by_type.family());
        let widest = related.max();
        let first = operands
            .first()
            .copied()
            .filter(|kind| kind.family() == by_type.family());
        let of_aggregate = |name: &str| match (name, first?) {
            ("sum", Kind::Integer) => Some(Kind::Bigint),
            ("sum" | "avg" | "var" | "var_pop" | "stddev" | "stddev_pop", kind) => {
                Some(kind.max(Kind::Numeric))
            }
            (
                "min" | "max" | "array_agg" | "first_value" | "last_value" | "nth_value" | "lag"
                | "lead",
                kind,
            ) => Some(kind),
            _ => None,
        };
        let found = match expr {
            Expr::Literal(ScalarValue::Int64(Some(number)), _)
                if i32::try_from(*number).is_ok() =>
            {
                Some(Kind::Integer)
            }
            Expr::Literal(ScalarValue::Float64(_) | ScalarValue::UInt64(_), _) => {
                Some(Kind::Numeric)
            }
            // A literal that has got the type of another operand leaves the kind to that.
            Expr::Cast(_) if operands == [Kind::Other] && by_type == Kind::Instant => {
                Some(Kind::Local)
            }
            Expr::Cast(_) | Expr::TryCast(_) => first.filter(|_| by_type == Kind::Instant),
            // The difference of two dates.
            Expr::BinaryExpr(_) if widest.is_none() && by_type == Kind::Bigint => {
                Some(Kind::Integer)
            }
            Expr::Alias(_) => operands.first().copied(),
            Expr::BinaryExpr(_) | Expr::Negative(_) | Expr::Case(_) | Expr::Unnest(_) => widest,
            Expr::AggregateFunction(call) => of_aggregate(call.func.name()),
            Expr::WindowFunction(call) => of_aggregate(call.fun.name()),
            Expr::ScalarFunction(call) => match (call.name(), operands.len()) {
                ("check_timestamp" | "check_timestamptz", _) if data_type.is_numeric() => first,
                ("check_timestamp" | "check_time" | "utc_to_local", _) => Some(Kind::Local),
                ("check_timestamptz" | "local_to_utc", _) => Some(Kind::Instant),
                (AS_FLOAT, _) => Some(Kind::Float),
                ("date_part", _) => Some(Kind::Numeric),
                ("regexp_count" | "regexp_instr", _) => Some(Kind::Integer),
                ("round" | "trunc", 2) => first.map(|kind| kind.max(Kind::Numeric)),
                ("log", 2) => widest.map(|kind| kind.max(Kind::Numeric)),
                // An integer becomes a `double precision` in these.
                (
                    "round" | "trunc" | "floor" | "ceil" | "signum" | "sqrt" | "exp" | "ln" | "log"
                    | "log10" | "power",
                    _,
                ) => Some(
                    widest
                        .filter(|kind| *kind == Kind::Numeric)
                        .unwrap_or(Kind::Float),
                ),
                ("array_element" | "array_slice" | "most_frequent", _) => first,
                (
                    "abs" | "coalesce" | "nullif" | "nvl" | "greatest" | "least" | "make_array"
                    | "gcd" | "lcm",
                    _,
                ) => widest,
                _ => widest.filter(|_| by_type == Kind::Instant),
            },
            _ => None,
        };
        found.unwrap_or(by_type)
    }

    /// The widest kind that this one can meet.
    fn family(self) -> Kind {
        match self {
            Kind::Other => Kind::Other,
            Kind::Local | Kind::Instant => Kind::Instant,
            _ => Kind::Float,
        }
    }

    pub fn precision(self) -> Precision {
        match self {
            Kind::Float => Precision::Float,
            _ => Precision::Numeric,
        }
    }
}
