//! Groups operators as PostgreSQL does. The parser would read `2 * 3 ^ 2` as `(2 * 3) ^ 2`, and `a || b + 1` as `(a || b) + 1`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, BinaryOperator, Expr, Value};

use crate::visit_expressions_mut;

pub fn correct(statement: &mut ast::Statement) {
    _ = visit_expressions_mut(statement, |expr| {
        *expr = match std::mem::replace(expr, Expr::value(Value::Null)) {
            Expr::BinaryOp { left, op, right } if level(&op).is_some() => combine(left, op, right),
            other => other,
        };
        ControlFlow::<()>::Continue(())
    });
}

/// Both operands are grouped correctly already. An operand in parentheses has a node of its own, and so stays whole.
fn combine(left: Box<Expr>, op: BinaryOperator, right: Box<Expr>) -> Expr {
    let level_of = |operand: &Expr| match operand {
        Expr::BinaryOp { op, .. } => level(op).unwrap_or(u8::MAX),
        _ => u8::MAX,
    };
    let own = level(&op).unwrap_or_default();
    let (splits_left, splits_right) = (level_of(&left) < own, level_of(&right) <= own);
    match (*left, *right) {
        (
            left,
            Expr::BinaryOp {
                left: middle,
                op: next,
                right,
            },
        ) if splits_right => combine(combine(left.into(), op, middle).into(), next, right),
        (
            Expr::BinaryOp {
                left,
                op: previous,
                right: middle,
            },
            right,
        ) if splits_left => Expr::BinaryOp {
            left,
            op: previous,
            right: combine(middle, op, right.into()).into(),
        },
        (left, right) => Expr::BinaryOp {
            left: left.into(),
            op,
            right: right.into(),
        },
    }
}

/// Higher levels bind more tightly. `None` for the logical operators, about which the parser is right.
fn level(op: &BinaryOperator) -> Option<u8> {
    use BinaryOperator::*;
    Some(match op {
        And | Or | Xor => return None,
        Eq | NotEq | Lt | LtEq | Gt | GtEq | Spaceship => 0,
        Plus | Minus => 2,
        Multiply | Divide | Modulo | DuckIntegerDivide | MyIntegerDivide => 3,
        BitwiseXor => 4,
        _ => 1,
    })
}
