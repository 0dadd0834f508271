//! Visits a syntax tree with one compiled copy of its traversal.
//!
//! sqlparser's traversal has a function for each type in its tree, and all of them are generic over the visitor. So every visitor and
//! closure would get its own copy. Here they are all called through one trait object.

#![expect(clippy::disallowed_methods, reason = "this is the one traversal")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, Ident, ObjectName, OrderBy, OrderByExpr, Query, Select, Statement,
    TableFactor, ValueWithSpan, Visit, VisitMut, Visitor, VisitorMut,
};

/// Shows the visitor each node, until the visitor breaks.
pub fn visit<V: Visitor>(syntax: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut keeper = BreakKeeper {
        visitor,
        outcome: ControlFlow::Continue(()),
    };
    _ = syntax.visit(&mut Erased::<dyn Visitor<Break = ()>>(&mut keeper));
    keeper.outcome
}

/// Like [`visit`], for a visitor that changes nodes.
pub fn visit_mut<V: VisitorMut>(
    syntax: &mut impl VisitMut,
    visitor: &mut V,
) -> ControlFlow<V::Break> {
    let mut keeper = BreakKeeper {
        visitor,
        outcome: ControlFlow::Continue(()),
    };
    _ = syntax.visit(&mut Erased::<dyn VisitorMut<Break = ()>>(&mut keeper));
    keeper.outcome
}

/// Calls the function with each expression. Outer expressions come first.
pub fn visit_expressions<B>(
    syntax: &impl Visit,
    function: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit(syntax, &mut Expressions(function))
}

/// Lets the function change each expression. Inner expressions come first.
pub fn visit_expressions_mut<B>(
    syntax: &mut impl VisitMut,
    function: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit_mut(syntax, &mut Expressions(function))
}

/// Calls the function with the name of each table.
pub fn visit_relations<B>(
    syntax: &impl Visit,
    function: impl FnMut(&ObjectName) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit(syntax, &mut Relations(function))
}

/// Lets the function change the name of each table.
pub fn visit_relations_mut<B>(
    syntax: &mut impl VisitMut,
    function: impl FnMut(&mut ObjectName) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit_mut(syntax, &mut Relations(function))
}

struct Expressions<F>(F);

impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for Expressions<F> {
    type Break = B;

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for Expressions<F> {
    type Break = B;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

struct Relations<F>(F);

impl<B, F: FnMut(&ObjectName) -> ControlFlow<B>> Visitor for Relations<F> {
    type Break = B;

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<B> {
        self.0(name)
    }
}

impl<B, F: FnMut(&mut ObjectName) -> ControlFlow<B>> VisitorMut for Relations<F> {
    type Break = B;

    fn post_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<B> {
        self.0(name)
    }
}

/// The only visitor that the traversal is compiled for.
struct Erased<'a, V: ?Sized>(&'a mut V);

/// Keeps the value with which a visitor breaks, so that the traversal needn't know its type.
struct BreakKeeper<'a, V, B> {
    visitor: &'a mut V,
    outcome: ControlFlow<B>,
}

impl<V, B> BreakKeeper<'_, V, B> {
    fn keep(&mut self, outcome: ControlFlow<B>) -> ControlFlow<()> {
        outcome.map_break(|reason| self.outcome = ControlFlow::Break(reason))
    }
}

/// Passes on each of a trait's hooks. Clippy notices a hook that a later sqlparser adds.
macro_rules! pass_on {
    (@trait $visitor:ident { $($hook:ident: $node:ty,)* }) => {
        #[warn(clippy::missing_trait_methods)]
        impl<V: $visitor<Break = ()> + ?Sized> $visitor for Erased<'_, V> {
            type Break = ();

            $(fn $hook(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*
        }

        impl<V: $visitor> $visitor for BreakKeeper<'_, V, V::Break> {
            type Break = ();

            $(fn $hook(&mut self, node: $node) -> ControlFlow<()> {
                let outcome = self.visitor.$hook(node);
                self.keep(outcome)
            })*
        }
    };
    ($($node:ty: $before:ident, $after:ident;)*) => {
        pass_on!(@trait Visitor { $($before: &$node, $after: &$node,)* });
        pass_on!(@trait VisitorMut { $($before: &mut $node, $after: &mut $node,)* });
    };
}

pass_on! {
    Expr: pre_visit_expr, post_visit_expr;
    GroupByExpr: pre_visit_group_by, post_visit_group_by;
    Ident: pre_visit_ident, post_visit_ident;
    ObjectName: pre_visit_relation, post_visit_relation;
    OrderBy: pre_visit_order_by, post_visit_order_by;
    OrderByExpr: pre_visit_order_by_expr, post_visit_order_by_expr;
    Query: pre_visit_query, post_visit_query;
    Select: pre_visit_select, post_visit_select;
    Statement: pre_visit_statement, post_visit_statement;
    TableFactor: pre_visit_table_factor, post_visit_table_factor;
    ValueWithSpan: pre_visit_value, post_visit_value;
}
