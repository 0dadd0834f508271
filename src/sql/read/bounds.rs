//! [`Bounds`]: what a query's conditions say about partitions, offsets and timestamps.

use std::ops::RangeInclusive;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use klamm_record::RecordView;

type Range = RangeInclusive<i64>;
const ALL: Range = i64::MIN..=i64::MAX;

/// They may admit more than the conditions, which are applied again.
#[derive(Clone, Debug, PartialEq)]
pub struct Bounds {
    /// The indexes of the partitions.
    pub partitions: Range,
    /// The offsets, in any of those partitions.
    pub offsets: Range,
    /// In microseconds.
    pub times: Range,
}

impl Bounds {
    /// The bounds that follow if all conditions hold.
    pub fn of(conditions: &[Expr]) -> Bounds {
        let range = |column| {
            conditions
                .iter()
                .map(|it| range_of(it, column))
                .fold(ALL, intersection)
        };
        Bounds {
            partitions: range("_partition"),
            offsets: range("_offset"),
            times: range("_timestamp"),
        }
    }

    /// Whether later records of its partition may still be admitted.
    #[inline]
    pub fn are_ahead_of(&self, record: &RecordView<'_>) -> bool {
        record.offset.0 < *self.offsets.start()
            || record.timestamp.0.saturating_mul(1000) < *self.times.start()
    }

    /// Whether the record is within all three ranges.
    #[inline]
    pub fn admit(&self, record: &RecordView<'_>, partition: i32) -> bool {
        self.partitions.contains(&partition.into())
            && self.offsets.contains(&record.offset.0)
            && self
                .times
                .contains(&record.timestamp.0.saturating_mul(1000))
    }
}

fn range_of(condition: &Expr, column: &str) -> Range {
    let is_column = |expr: &Expr| {
        let inner = match expr {
            Expr::Cast(cast)
                if column == "_timestamp" && keeps_instants(cast.field.data_type()) =>
            {
                &cast.expr
            }
            other => other,
        };
        inner.try_as_col().is_some_and(|it| it.name == column)
    };
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And => intersection(range_of(left, column), range_of(right, column)),
            Operator::Or => hull(range_of(left, column), range_of(right, column)),
            _ if is_column(left) => compared(*op, right),
            _ if is_column(right) => op.swap().map_or(ALL, |op| compared(op, left)),
            _ => ALL,
        },
        Expr::InList(list) if !list.negated && is_column(&list.expr) => list
            .list
            .iter()
            .map(|it| compared(Operator::Eq, it))
            .reduce(hull)
            .unwrap_or(ALL),
        _ => ALL,
    }
}

fn keeps_instants(kind: &DataType) -> bool {
    use datafusion::arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
    matches!(kind, DataType::Timestamp(Microsecond | Nanosecond, zone) if matches!(zone.as_deref(), None | Some("+00:00" | "UTC")))
}

fn compared(operator: Operator, with: &Expr) -> Range {
    let (floor, ceiling) = match with.as_literal() {
        Some(&(ScalarValue::Int64(Some(it)) | ScalarValue::TimestampMicrosecond(Some(it), _))) => {
            (it, it)
        }
        Some(&ScalarValue::TimestampNanosecond(Some(it), _)) => {
            (it.div_euclid(1000), it.saturating_add(999).div_euclid(1000))
        }
        _ => return ALL,
    };
    match operator {
        Operator::Eq => floor..=ceiling,
        Operator::Gt => floor.saturating_add(1)..=i64::MAX,
        Operator::GtEq => floor..=i64::MAX,
        Operator::Lt => i64::MIN..=ceiling.saturating_sub(1),
        Operator::LtEq => i64::MIN..=ceiling,
        _ => ALL,
    }
}

fn intersection(one: Range, other: Range) -> Range {
    *one.start().max(other.start())..=*one.end().min(other.end())
}

fn hull(one: Range, other: Range) -> Range {
    *one.start().min(other.start())..=*one.end().max(other.end())
}
